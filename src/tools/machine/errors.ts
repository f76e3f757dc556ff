/**
 * Tells the bugs of a user's state machine from its deliberate refusals, and counts the bugs for `bench` and `stress`.
 *
 * A typed machine refuses with a `Refusal`, or through its schema. A byte-level state machine refuses with its result, or
 * with an error that has a `code`. A timer cannot refuse, because no caller would learn of the refusal.
 */
import type { TimerStats } from '../../apps/typed/timers/status.ts';
import { isScriptoriumError } from '../../base/errors.ts';
import { formatCounted } from '../../base/format.ts';
import { codeOfThrown } from '../../wire/thrown-error.ts';

export interface MachineErrors {
  /** The number of calls whose command threw an error. */
  commands: number;
  /** The number of attempts to run a timer that threw. */
  timers: number;
  /** The first error that was seen, with the name of its command or timer. Empty if there was no error. */
  example: string;
}

export type TimerFailures = Pick<TimerStats, 'failed' | 'lastFailure'>;

/** Whether a byte-level state machine threw this error on purpose. Codes that begin with `ERR_` are those of Node.js. */
export function isDeliberate(thrown: unknown): boolean {
  const code = codeOfThrown(thrown);
  return code !== undefined && !String(code).startsWith('ERR_');
}

/** Whether the error that a caller got shows a bug in the state machine. */
export const isBug = (error: unknown): error is Error =>
  isScriptoriumError(error) && error.code === 'COMMAND_FAILED' && !isDeliberate(error.cause);

/** Counts the timers that have thrown since `before`. A running cluster may have had failures before the run. */
export function countTimers(
  errors: MachineErrors,
  before: TimerFailures | undefined,
  now: TimerFailures | undefined,
): void {
  const failed = (now?.failed ?? 0) - (before?.failed ?? 0);
  if (failed <= errors.timers) return;
  errors.timers = failed;
  errors.example ||= `the timer ${now?.lastFailure}`;
}

/** Says what has thrown. Returns null if nothing has. */
export function describeErrors({ commands, timers, example }: MachineErrors): string | null {
  const parts = [
    ...(commands > 0 ? [formatCounted(commands, 'command')] : []),
    ...(timers > 0 ? [formatCounted(timers, 'timer run')] : []),
  ];
  return parts.length === 0 ? null : `${parts.join(' and ')} threw an error; fix ${example}`;
}
