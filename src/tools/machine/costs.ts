/**
 * Measures how long each command of a user's state machine takes to apply, on a private copy of the state machine.
 *
 * The commands take turns, instead of being measured one after the other, for two reasons:
 * - Many commands are refused unless other commands have created some state.
 * - The state grows during the measurement, so whichever command came last would look too slow.
 */
import { formatShare } from '../../base/format.ts';
import { median } from '../../base/statistics.ts';
import type { Table } from '../../ops/web/report-page.ts';
import type { UserMachine } from './calls.ts';
import type { MachineErrors } from './errors.ts';

export interface MachineCosts {
  /** The share of calls that the state machine refused during the benchmark's loads, from 0 to 1. */
  readonly refusedShare: number;
  /** What has thrown during the benchmark's loads. */
  readonly errors?: MachineErrors;
  /** One element for each command. The first is an empty command, which shows the fixed cost of a call. */
  readonly commands: readonly {
    name: string;
    calls: number;
    refused: number;
    /** The number of calls that threw an error, which is a bug and not a refusal. */
    threw: number;
    /** The median time to apply a call, counting only calls that took effect. Null if none did. */
    applyMicros: number | null;
    /** The reason for the last refusal. */
    why: string;
  }[];
}

const MEASURE_MILLIS = 2000;
const ROUNDS_AT_ONCE = 16;
/** The measurement stops after this many bytes of commands, because the copy may keep them all in memory. */
const MAX_BYTES = 8 * 2 ** 20;

/** Applies commands to a fresh copy of the state machine for about two seconds, and returns their costs. */
export async function measureCommands(machine: UserMachine): Promise<MachineCosts['commands']> {
  await using copy = machine.copy();
  await copy.description;
  const rows = [{ name: '(empty)' }, ...machine.commands].map(({ name }) => ({
    name,
    why: '',
    threw: 0,
    micros: [] as number[],
  }));
  const next = machine.mix();
  const end = performance.now() + MEASURE_MILLIS;
  let index = 0;
  let bytes = 0;
  let calls = 0;
  while (performance.now() < end && bytes < MAX_BYTES) {
    const entries = Array.from({ length: ROUNDS_AT_ONCE * rows.length }, (_, at) => {
      const call = at % rows.length === 0 ? null : next();
      const command = call && new Uint8Array(call.command.bytesOf(call.input));
      bytes += command?.length ?? 0;
      return { index: ++index, term: 1, timestampMillis: Date.now(), command };
    });
    const { applied } = await copy.run({ entries });
    // On a worker, a typed machine's events are flushed to data blobs. Nothing flushes them in this copy, so they pile
    // up until the machine reports an overload. Stop measuring at that point.
    if (calls > 0 && applied.some((it) => it.isOverloaded)) break;
    calls += ROUNDS_AT_ONCE;
    for (const [at, { ending, micros, text, isDeliberate, isOverloaded }] of applied.entries())
      if (ending === 'returned') rows[at % rows.length]!.micros.push(micros);
      else if (ending === 'failed' && !isDeliberate && !isOverloaded) rows[at % rows.length]!.threw += 1;
      else rows[at % rows.length]!.why = text;
  }
  return rows.map(({ name, micros, why, threw }) => {
    // Ignore the first half of the calls, during which the JIT compiler warms up.
    const warm = micros.slice(micros.length / 2);
    return { name, why, calls, threw, refused: calls - threw - micros.length, applyMicros: median(warm) ?? null };
  });
}

export const costTable = ({ commands, refusedShare }: MachineCosts): Table => ({
  title: 'What each command costs',
  note: `Median time to apply a call that takes effect, in a log entry of its own. Under load, ${formatShare(refusedShare)} of all calls were refused.`,
  head: ['command', 'µs', 'beyond empty', 'refused', 'threw'],
  rows: commands.map(({ name, calls, refused, threw, applyMicros: micros }) => {
    const beyond = (base: number): string => (micros === null ? '' : (micros - base).toFixed(1));
    return [
      name,
      beyond(0),
      beyond(commands[0]?.applyMicros ?? 0),
      formatShare(refused / calls),
      threw > 0 ? formatShare(threw / calls) : '',
    ];
  }),
});

/** True if the state machine has refused so large a share of the calls (0 to 1) that a load says little of real use. */
const isMostlyRefused = (refusedShare: number): boolean => refusedShare > 0.5;

/** Returns a warning if most calls were refused, because the benchmark then says little about real use. */
export function refusalsOf({ commands, refusedShare }: MachineCosts): string[] {
  const futile = commands.filter(({ calls, refused }) => isMostlyRefused(refused / calls));
  const names = futile.map(({ name, why }) => `${name} (it ${why})`);
  const which = names.length > 0 ? `calls of ${names.join(', ')}` : isMostlyRefused(refusedShare) && 'calls';
  return which ? [`Most ${which} were refused, so the rates say little of real use. --calls sets the inputs.`] : [];
}
