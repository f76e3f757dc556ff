/**
 * Rolls back a migration. The "old code" is the code from before the migration. It starts from the state that was kept
 * at the migration, and replays the commands and timers that have taken effect since (see rollback/kept-states.ts). The
 * result is a report that gives each call a fate, such as replayed or lost (see format/rollback.ts).
 *
 * The replay changes only the user's state. Events, timers and idempotency keys stay as they are, because clients have
 * already seen them or rely on them.
 */

import { formatCounted } from '../../../base/format.ts';
import type { CodeChange } from '../../../node/machine/contract.ts';
import { Entry } from '../../../node/machine/entry.ts';
import { rethrowFailedAllocation } from '../../../node/machine/failed-allocation.ts';
import { type CallOutcome, OUTCOME } from '../format/calls.ts';
import type { CommandContext, Handler } from '../format/definition.ts';
import { isRefusal } from '../format/refusal.ts';
import {
  type ApprovedPlan,
  groupKey,
  type RollbackAnswer,
  type RollbackCall,
  type RollbackGroup,
} from '../format/rollback.ts';
import type { KeptStates, RollbackTarget } from '../rollback/kept-states.ts';
import { type Run, Trace } from '../rollback/trace.ts';
import { SILENT_LOG } from '../telemetry/recorder.ts';
import type { TimerTable } from '../timers/table.ts';
import { decodeValue, type Store } from '../values/index.ts';
import { within } from './determinism.ts';
import { outcomeOf, Rejection, returned, validated } from './outcomes.ts';
import type { ConfiguredDefinition } from './settings.ts';

const MAX_LISTED_BYTES = 1.5 * 1024 * 1024;
/** The most bytes that a call takes in the report, besides its name, key and input. */
const CALL_BYTES = 160;
const COMPARED = ['input', 'result', 'events', 'timers'] as const;

/**
 * The fate of one call. `why` never quotes an error, because the report must be the same on all workers, and error
 * texts vary with the version of Node.js.
 */
type Verdict = Pick<RollbackGroup, 'fate' | 'why'>;

/**
 * Removes from `kept` the state that has the same version as the old code, and returns it. Throws if there is none.
 * @param from - The version of the current state, for the error message.
 */
export function rollbackTargetOf(
  { version }: ConfiguredDefinition,
  from: number,
  kept: KeptStates,
  change?: CodeChange,
): RollbackTarget {
  const past = kept.take(version, () => change?.progressed());
  if (past !== null) return past;
  throw new Error(
    `the state has version ${from}, and this code has version ${version}, of which no state is kept; to go back, deploy it as version ${from + 1}, with a migration`,
  );
}

/**
 * Replays the recorded calls with the old code, and stores the report of the rollback.
 * @param definition - The old code.
 * @param from - The version of the state that is being abandoned.
 * @param past - The state from before the migration, which the replay changes, and the calls recorded since.
 * @param parts - `kept` receives the report. Pending `timers` that the old code cannot run are reported as `stranded`.
 */
export function rollBackState(
  definition: ConfiguredDefinition,
  from: number,
  past: RollbackTarget,
  { kept, timers }: { readonly kept: KeptStates; readonly timers: TimerTable },
  change?: CodeChange,
): void {
  const groups = new Map<string, RollbackGroup>();
  const tally = (name: string, verdict: Verdict, count = 1): void => {
    const key = groupKey({ name, ...verdict });
    groups.set(key, { name, ...verdict, count: (groups.get(key)?.count ?? 0) + count });
  };
  const calls: RollbackCall<Uint8Array>[] = [];
  // The report has room for few calls, so do not collect a million. `listed` prefers lost calls, so count them apart.
  const collectedBytes = { lost: 0, other: 0 };
  for (const run of past.runs) {
    change?.progressed();
    const { name, index, key, input } = run;
    const verdict = replay(definition, past.store, run);
    tally(name, verdict);
    const kind = verdict.fate === 'lost' ? 'lost' : 'other';
    if (verdict.fate !== 'replayed' && collectedBytes[kind] <= MAX_LISTED_BYTES) {
      calls.push({ name, ...verdict, index, key, input: new Uint8Array(input) });
      collectedBytes[kind] += listedBytesOf(run);
    }
    // A state from an even earlier migration may still be kept. Record the call for a later rollback to that state.
    if (verdict.fate !== 'lost') kept.record(run);
  }
  for (const [name, count] of past.unrecorded)
    tally(name, { fate: 'lost', why: 'it came after rollback.maxCalls was reached' }, count);
  for (const { command, input, dueMillis } of timers.pending()) {
    change?.progressed();
    try {
      within(new Entry(0, 0, dueMillis), () =>
        validated(handlerOf(definition, command, true), command, decodeValue(input)),
      );
    } catch (error) {
      rethrowFailedAllocation(error);
      tally(command, { fate: 'stranded', why: whyNot(error) });
    }
  }
  kept.recordRollback({ from, to: definition.version, groups: [...groups.values()], calls: listed(calls) });
}

export const describeKept = ({ version }: ConfiguredDefinition, { kept, last }: KeptStates): CallOutcome =>
  outcomeOf(OUTCOME.returned, { version, kept, last } satisfies RollbackAnswer);

/**
 * Keeps an ordinary deploy from undoing what clients have done. Outdated code rolls back a newer state simply by
 * loading that state. This check runs in the deploy's dry run, and throws if such a rollback has affected any calls.
 * `fresh` is the rollback's report, or null if there was no rollback.
 */
export function checkNothingUndone({ fresh }: KeptStates): void {
  if (fresh === null || fresh.groups.length === 0) return;
  throw new Error(
    `the state has version ${fresh.from}, but this code has version ${fresh.to}, and commands have run since the migration; to go back, run \`scriptorium rollback ${fresh.to}\``,
  );
}

/**
 * Throws unless the rollback that has just run in a dry run matches the plan that the operator approved. Clients keep
 * calling after the plan was made, so the counts may have grown. But no new kind of loss or difference may appear.
 */
export function checkApprovedPlan({ fresh }: KeptStates, { from, to, groups }: ApprovedPlan): void {
  if (fresh?.from !== from || fresh.to !== to)
    throw new Error(`this code would not go back from version ${from} to ${to}; plan the rollback again`);
  const planned = new Set(groups.map(groupKey));
  const other = fresh.groups.find((group) => group.fate !== 'replayed' && !planned.has(groupKey(group)));
  if (other === undefined) return;
  throw new Error(
    `the plan lacks ${formatCounted(other.count, 'call')} of ${other.name} (${other.fate}: ${other.why}); plan the rollback again`,
  );
}

/** Runs one recorded call with the old code, and compares its checksums with those of the original run. */
function replay(definition: ConfiguredDefinition, store: Store, run: Run): Verdict {
  const entry = new Entry(run.index, 0, run.timestampMillis);
  entry.seed = run.seeds[0] ?? 0;
  const trace = new Trace(entry);
  // A replay skips `context.after` and `context.emit`. In the original run, they validated their arguments with
  // schemas, which may have drawn random numbers. The handler must draw the same numbers afterwards as it did then. So
  // `skip` sets the random seed to the value that the original run recorded at this point.
  const skip = (): void => {
    entry.seed = run.seeds[trace.seeds.length] ?? entry.seed;
  };
  const context: CommandContext = {
    settings: definition.context.settings,
    log: SILENT_LOG,
    now: run.timestampMillis,
    index: run.index,
    random: () => entry.random(),
    after: skip,
    cancel: () => run.cancelled[trace.cancelled.length] ?? false,
    emit: skip,
  };
  try {
    const handler = handlerOf(definition, run.name, run.isTimer);
    const { value } = within(entry, () => {
      const input = validated(handler, run.name, decodeValue(run.input));
      return store.transact((state) => {
        const result = trace.run(handler, state, input, context);
        return returned(run.isTimer && !(result instanceof Promise) ? undefined : result, Number.POSITIVE_INFINITY);
      });
    });
    const sums = trace.sums(value);
    const others = COMPARED.filter((part) => sums[part] !== run.sums[part]);
    if (others.length === 0) return { fate: 'replayed', why: '' };
    return { fate: 'differs', why: `the old code differs in its ${others.join(', ')}` };
  } catch (error) {
    rethrowFailedAllocation(error);
    return { fate: 'lost', why: whyNot(error) };
  }
}

function handlerOf({ commands, timers }: ConfiguredDefinition, name: string, isTimer: boolean): Handler {
  const handler = commands[name] ?? (isTimer ? timers[name] : undefined);
  if (handler === undefined) throw new Rejection(OUTCOME.unknown, name);
  return handler;
}

function whyNot(error: unknown): string {
  if (!(error instanceof Rejection)) return isRefusal(error) ? 'the old code refuses it' : 'the old code throws';
  return error.outcome.status === OUTCOME.unknown ? 'the old code lacks it' : 'the old schema refuses its input';
}

const listedBytesOf = ({ name, key, input }: Pick<Run, 'name' | 'key' | 'input'>): number =>
  CALL_BYTES + name.length + Buffer.byteLength(key) + input.length;

/** Selects the calls that the report lists: the lost calls first, and as many as fit into `MAX_LISTED_BYTES`. */
function listed(calls: readonly RollbackCall<Uint8Array>[]): RollbackCall<Uint8Array>[] {
  let bytes = 0;
  return calls
    .toSorted((one, other) => Number(other.fate === 'lost') - Number(one.fate === 'lost'))
    .filter((call) => {
      bytes += listedBytesOf(call);
      return bytes <= MAX_LISTED_BYTES;
    });
}
