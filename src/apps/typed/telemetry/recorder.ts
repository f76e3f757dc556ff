/**
 * Records what the commands and timers of a typed state machine do, for logs, metrics and traces. This is the main file
 * of the folder.
 *
 * A command runs many times: on every worker, after every restart, and in the copies of the state that test new
 * code. Its log lines and its counts must appear only once. Exactly one worker has appended a given entry, as leader,
 * and waits for its results. Only that run is *reported* (`Entry.isReported`), and in every other run the recorder does
 * nothing. If that worker dies before it has applied the entry, nobody reports the entry.
 *
 * Since workers differ in whether they record, recording must have no effect that a command could notice. It never
 * throws into a command, and it runs none of the user's code until the entry has been applied.
 *
 * - In the state machine's thread: this file records, and log-fields.ts copies the fields of a line. trace-contexts.ts
 *   has the only data of this folder that is the same on all workers.
 * - In the worker's thread: service.ts writes the lines, keeps the metrics, and adds times to the answers of traced
 *   calls. failure-log.ts limits the rate at which errors are logged.
 * - In the caller's thread: ../client/spans.ts makes the spans.
 */
import { types } from 'node:util';
import type { Logger } from '../../../base/log.ts';
import { idsOf } from '../../../base/traceparent.ts';
import { textOf } from '../../../node/machine/result-writer.ts';
import { type Call, type CallOutcome, OUTCOME, outcomeNameOf } from '../format/calls.ts';
import type { CheckedDefinition, CommandLog } from '../format/definition.ts';
import {
  type Failure,
  FIRST_TIMER_SLOT,
  type LogLine,
  microsOf,
  SLOTS_PER_NAME,
  type TelemetryReport,
  UNKNOWN_NAME,
} from '../format/telemetry.ts';
import { hostNanos, placeOf } from '../runtime/determinism.ts';
import type { Timer } from '../timers/queue.ts';
import type { Store } from '../values/index.ts';
import { describeError, FieldCopier, shortened } from './log-fields.ts';
import type { TraceContexts } from './trace-contexts.ts';

const MAX_LINES_PER_CALL = 1000;
/**
 * The limits for each second of the log's clock. Each level has its own, because the recorder does not know the level
 * of the logger, and debug lines that nobody reads must not displace errors.
 */
const MAX_LINES_PER_SECOND = 10_000;
const MAX_CHARACTERS_PER_SECOND = 4 * 1024 * 1024;
/** A report describes at most this many kinds of errors. Further errors are counted with the last kind. */
const MAX_FAILURE_KINDS = 64;

const nothing = (): void => {};
/** The `context.log` of a run that is never reported. */
export const SILENT_LOG: CommandLog = Object.freeze({ debug: nothing, info: nothing, warn: nothing, error: nothing });

/**
 * A log line or a thrown error, which waits here until its entry has been applied. `about` has the fields that describe
 * the call, such as its command and outcome, and is set when the call ends.
 */
type Noted = { about?: Record<string, unknown> } & (
  | (LogLine & { readonly copier: FieldCopier })
  | { readonly thrown: unknown }
);

export class Recorder {
  /** What commands get as `context.log`. */
  readonly log: CommandLog;
  /** If set, every entry is reported, and this function gets the lines in place of the report. For tests. */
  onLine: ((line: LogLine) => void) | null = null;
  readonly #traces: TraceContexts;
  readonly #store: () => Store;
  readonly #names: string;
  readonly #firstSlots: ReadonlyMap<string, number>;
  /**
   * How often each outcome of each command or timer has occurred in the running entry. A *slot* is the position of one
   * such counter in `#counts`. `#usedSlots` lists the slots whose count is not 0.
   */
  readonly #counts: Uint32Array;
  readonly #usedSlots: number[] = [];
  #report: TelemetryReport | null = null;
  /** The log index of the running entry if it is reported, and otherwise null. */
  #index: number | null = null;
  #noted: Noted[] = [];
  /** The position in `#noted` of the first item of the running call. */
  #firstOfCall = 0;
  /** True if `endCall` has work to do. An ordinary call costs no more than the test of this flag. */
  #isNotable = false;
  /** Lines of the running entry that were left out. */
  #lostLines = 0;
  #beganNanos = 0n;
  #second = 0;
  readonly #used = new Map<keyof Logger, { lines: number; characters: number }>();

  constructor({ commands, timers }: CheckedDefinition, traces: TraceContexts, store: () => Store) {
    this.#traces = traces;
    this.#store = store;
    const names = [UNKNOWN_NAME, ...Object.keys(commands), ...Object.keys(timers)];
    this.#names = names.join('\n');
    this.#firstSlots = new Map(names.map((name, position) => [name, position * SLOTS_PER_NAME]));
    this.#counts = new Uint32Array(names.length * SLOTS_PER_NAME);
    const at =
      (level: keyof Logger) =>
      (first: unknown, second?: unknown): void => {
        if (this.#index === null) return;
        try {
          this.#write(level, first, second);
        } catch {
          // The stack or the memory is exhausted. The other workers have not tried to copy the line, so the command
          // must not notice.
          this.#lostLines++;
        }
      };
    this.log = Object.freeze({ debug: at('debug'), info: at('info'), warn: at('warn'), error: at('error') });
  }

  beginEntry(index: number, timestampMillis: number, isReported: boolean): void {
    this.#index = isReported ? index : null;
    const second = Math.floor(timestampMillis / 1000);
    if (second !== this.#second) this.#used.clear();
    this.#second = second;
  }

  beginCall({ annotations }: Call): void {
    if (annotations?.trace === undefined || !this.#traces.enterCall(annotations.trace)) return;
    this.#isNotable = true;
    if (this.#index !== null) this.#beganNanos = hostNanos();
  }

  /** `position` is the call's position in its entry. */
  endCall(name: string, status: number, position: number): void {
    if (!this.#isNotable) return;
    const index = this.#index;
    if (index !== null && this.#traces.current !== null && this.onLine === null) {
      const micros = microsOf(Number(hostNanos() - this.#beganNanos) / 1e6);
      const report = this.#openReport();
      report.traced ??= [];
      if (report.traced.at(-1)?.index !== index) report.traced.push({ index, handlers: [] });
      report.traced.at(-1)!.handlers.push({ position, micros });
    }
    this.#end(name, status, false);
  }

  beginTimer({ sequence }: Timer): void {
    this.#traces.enterTimer(sequence);
  }

  endTimer({ command }: Timer, status: number): void {
    if (this.#index !== null) this.#count(this.#firstSlotOf(command) + FIRST_TIMER_SLOT + status);
    this.#end(command, status, true);
  }

  /** Notes what the running call has thrown. The error is logged only if the call ends with the status `failed`. */
  threw(thrown: unknown): void {
    if (this.#index === null) return;
    this.#noted.push({ thrown });
    this.#isNotable = true;
  }

  /** Counts the outcomes of the running entry's calls. */
  countCalls(calls: readonly Call[], outcomes: readonly CallOutcome[]): void {
    if (this.#index === null) return;
    let firstSlot = 0;
    for (let at = 0; at < calls.length; at++) {
      const { name } = calls[at]!;
      if (at === 0 || name !== calls[at - 1]!.name) firstSlot = this.#firstSlotOf(name);
      const { status } = outcomes[at]!;
      if (status !== OUTCOME.deferred && status !== OUTCOME.otherCode) this.#count(firstSlot + status);
    }
  }

  /** Call this outside the entry's scope (../guards/scope.ts), because it may run the getters of errors. */
  endEntry(): void {
    const index = this.#index;
    if (index === null) return;
    this.#index = null;
    for (const slot of this.#usedSlots) {
      this.#openReport().counts.push(index, slot, this.#counts[slot]!);
      this.#counts[slot] = 0;
    }
    this.#usedSlots.length = 0;
    if (this.#noted.length > 0 || this.#lostLines > 0) this.#publishNoted();
    if (this.onLine !== null) this.#report = null;
  }

  /** Returns what was recorded since the last call, or null if nothing was. */
  takeReport(): TelemetryReport | null {
    const report = this.#report;
    this.#report = null;
    return report;
  }

  #openReport(): TelemetryReport {
    this.#report ??= { names: this.#names, counts: [] };
    return this.#report;
  }

  #firstSlotOf(name: string): number {
    return this.#firstSlots.get(name) ?? 0;
  }

  #count(slot: number): void {
    if (this.#counts[slot]!++ === 0) this.#usedSlots.push(slot);
  }

  #write(level: keyof Logger, first: unknown, second: unknown): void {
    const used = this.#used.get(level) ?? { lines: 0, characters: 0 };
    const isTooFast = used.lines >= MAX_LINES_PER_SECOND || used.characters >= MAX_CHARACTERS_PER_SECOND;
    if ((isTooFast && this.onLine === null) || this.#noted.length - this.#firstOfCall >= MAX_LINES_PER_CALL) {
      this.#lostLines++;
      return;
    }
    const copier = new FieldCopier(this.#store());
    const isMessageFirst = typeof first === 'string';
    const text = copier.copy(isMessageFirst ? first : (second ?? ''));
    // `log.info('held', { seat })` is not pino's order, but dropping the fields would help nobody.
    const fields = copier.fieldsOf(isMessageFirst ? second : first);
    const message = typeof text === 'string' ? text : shortened(String(JSON.stringify(text)));
    this.#isNotable = true;
    this.#noted.push({ level, fields, message, copier });
    this.#used.set(level, { lines: used.lines + 1, characters: used.characters + copier.characters });
  }

  #end(command: string, status: number, isTimer: boolean): void {
    const { current } = this.#traces;
    this.#traces.leave();
    this.#isNotable = false;
    if (this.#firstOfCall === this.#noted.length) return;
    const about = {
      command,
      logIndex: this.#index,
      ...(isTimer && { isTimer }),
      ...(status !== OUTCOME.returned && { outcome: outcomeNameOf(status) }),
      ...(current !== null && idsOf(current)),
    };
    for (const noted of this.#noted.splice(this.#firstOfCall))
      if (status === OUTCOME.failed || !('thrown' in noted)) this.#noted.push({ ...noted, about });
    this.#firstOfCall = this.#noted.length;
  }

  #publishNoted(): void {
    const all = this.#noted;
    this.#noted = [];
    this.#firstOfCall = 0;
    const report = this.#openReport();
    if (this.#lostLines > 0) report.droppedLines = (report.droppedLines ?? 0) + this.#lostLines;
    this.#lostLines = 0;
    for (const noted of all) {
      if ('thrown' in noted) {
        report.failures ??= [];
        addFailure(report.failures, noted.thrown, noted.about ?? {});
        continue;
      }
      noted.copier.finish();
      const line = { level: noted.level, fields: { ...noted.about, ...noted.fields }, message: noted.message };
      report.lines ??= [];
      if (this.onLine === null) report.lines.push(line);
      else this.onLine(line);
    }
  }
}

function addFailure(failures: Failure[], thrown: unknown, about: Record<string, unknown>): void {
  const error = isError(thrown) ? thrown : { name: typeof thrown, message: textOf(thrown) };
  const { name, message, stack } = describeError(error);
  const place = placeOf({ stack } as Error);
  const what = `the ${about.isTimer === true ? 'timer' : 'command'} ${about.command}`;
  const kind = `${what} ${name} ${place}`;
  const known = failures.find((failure) => failure.kind === kind);
  if (known !== undefined) known.count++;
  else if (failures.length < MAX_FAILURE_KINDS)
    failures.push({
      kind,
      fields: { ...about, error: `${name}: ${message}`, ...(place !== undefined && { place, stack }) },
      message: `${what} threw an error, so its changes were undone`,
      count: 1,
    });
  else failures.at(-1)!.count++;
}

/** Whether a thrown value has a name, a message and a stack. A `DOMException` is not always a native error. */
function isError(thrown: unknown): thrown is Error {
  try {
    return types.isNativeError(thrown) || thrown instanceof Error;
  } catch {
    return false;
  }
}
