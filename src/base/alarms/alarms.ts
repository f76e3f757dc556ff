/**
 * What is wrong in one server. Whatever fails where no caller can mend it reports here, and never to the log alone: the status
 * carries the list, and each alarm becomes a finding of `status`, `check`, the dashboard, the metrics and the alerts.
 */
import { inspect } from 'node:util';
import { announceChange } from '../changes.ts';
import { type Clock, systemClock } from '../clock.ts';
import type { Logger } from '../log.ts';
import { checkArgument, integer, nested, oneOf, optionsCheck, required, TEXT } from '../options.ts';

/**
 * `bad`: something does not work, or a promise is at risk, so no further server should be stopped. `warning`: it works, but
 * it costs something, or will soon fail.
 */
export type Severity = 'bad' | 'warning';

/**
 * Something that can go wrong.
 * @example const kind = { code: 'failing-mail', severity: 'warning', costs: 'mail waits', remedy: 'start the relay' };
 */
export interface AlarmKind {
  /** A fixed name, which stays when the alarm gets worse. It is a label of the metric `scriptorium_findings`. */
  readonly code: string;
  /** How `check` ranks it. */
  readonly severity: Severity;
  /** What follows from it, as a clause without a full stop. */
  readonly costs: string;
  /** What an operator should do, as a clause without a full stop. */
  readonly remedy: string;
  /**
   * What it is about. A worker that has not yet noticed the end of its leadership is not heard about the `cluster`.
   * @defaultValue `worker`: the server that reports it
   */
  readonly scope?: 'cluster' | 'worker';
}

/** Something that is wrong now. */
export interface Alarm extends AlarmKind {
  /** What is wrong, and how much. Bug reports have it, so it must not quote users' data. */
  readonly what: string;
  /** The text of an error. Bug reports leave it out, so it may quote users' data. */
  readonly detail?: string | undefined;
}

/** The circumstances of an alarm. */
export interface AlarmOptions {
  /**
   * Tells apart the alarms of one kind, such as by the name of a job.
   * @defaultValue the empty string
   */
  readonly key?: string;
  /**
   * An error or a text, which becomes `Alarm.detail`.
   * @defaultValue none
   */
  readonly cause?: unknown;
  /**
   * For an event that no later success disproves: the alarm ends so many milliseconds after its last report.
   * @defaultValue it lasts until `clear`, or until whoever has reported it ends
   */
  readonly forMillis?: number;
}

const KIND = nested(
  optionsCheck<AlarmKind>({
    code: required(TEXT),
    severity: required(oneOf('warning', 'bad')),
    costs: required(TEXT),
    remedy: required(TEXT),
    scope: oneOf('cluster', 'worker'),
  }),
);

/** These keep a status small, and one kind from crowding out the others. */
const MAX_OF_KIND = 16;
const MAX_KINDS = 64;
const MAX_CHARACTERS = 1000;

interface Reported {
  readonly alarm: Alarm;
  isOver(): boolean;
}

/**
 * The list of a server's alarms. A service gets it as `worker.alarms`. It logs when an alarm begins, and when it is cleared.
 * @example const codes = worker.alarms.list().map(({ code }) => code);
 * @throws BAD_OPTION from `raise`, for a malformed kind.
 */
export class Alarms {
  readonly #log: Logger;
  readonly #clock: Pick<Clock, 'now'>;
  /** By code, and then by key. */
  #reported = new Map<string, Map<string, Reported>>();
  #hasEnded = (): boolean => false;

  constructor(log: Logger, clock: Pick<Clock, 'now'> = systemClock) {
    this.#log = log;
    this.#clock = clock;
  }

  /** The same list, for work that ends with `signal`. Its alarms end then too, but for those with `forMillis`. */
  until(signal: AbortSignal): Alarms {
    const view = new Alarms(this.#log, this.#clock);
    view.#reported = this.#reported;
    view.#hasEnded = () => signal.aborted || this.#hasEnded();
    return view;
  }

  /** Begins an alarm, or updates the one with this code and key. Beyond 16 keys of a code, further ones are dropped. */
  raise(kind: AlarmKind, what: string, { key = '', cause, forMillis }: AlarmOptions = {}): void {
    checkArgument('kind', kind, KIND);
    checkArgument('what', what, TEXT);
    if (forMillis !== undefined) checkArgument('forMillis', forMillis, integer(1));
    if (this.#hasEnded()) return;
    this.#dropEnded();
    const ofKind = this.#reported.get(kind.code) ?? new Map<string, Reported>();
    const isNew = !ofKind.has(key);
    if (isNew && (ofKind.size === 0 ? this.#reported.size >= MAX_KINDS : ofKind.size >= MAX_OF_KIND)) return;
    const alarm = { ...kind, what: shown(what), ...(cause != null && { detail: shown(cause) }) };
    const endsAt = this.#clock.now() + (forMillis ?? 0);
    const isOver = forMillis === undefined ? this.#hasEnded : () => this.#clock.now() >= endsAt;
    this.#reported.set(kind.code, ofKind.set(key, { alarm, isOver }));
    if (isNew) announceChange();
    if (isNew)
      this.#log[kind.severity === 'bad' ? 'error' : 'warn']({ alarm: kind.code, error: alarm.detail }, alarm.what);
  }

  /** Ends an alarm, if there is one. It is cheap enough to be called after each success. */
  clear({ code }: AlarmKind, key = ''): void {
    const ofKind = this.#reported.get(code);
    const reported = ofKind?.get(key);
    if (reported === undefined || this.#hasEnded()) return;
    ofKind?.delete(key);
    announceChange();
    if (!reported.isOver()) this.#log.info({ alarm: code, was: reported.alarm.what }, 'an alarm has ended');
  }

  /** Ends like `work`, whose failure it reports, and whose success clears that. `what` is also the key. */
  async attempt<Result>(kind: AlarmKind, what: string, work: () => Promise<Result>): Promise<Result> {
    try {
      const result = await work();
      this.clear(kind, what);
      return result;
    } catch (cause) {
      this.raise(kind, what, { key: what, cause });
      throw cause;
    }
  }

  /** What is wrong now in the whole server, or only that of one kind. */
  list(kind?: AlarmKind): readonly Alarm[] {
    this.#dropEnded();
    return [...this.#reported]
      .filter(([code]) => kind === undefined || code === kind.code)
      .flatMap(([, ofKind]) => Array.from(ofKind.values(), ({ alarm }) => alarm));
  }

  #dropEnded(): void {
    for (const [code, ofKind] of this.#reported) {
      for (const [key, { isOver }] of ofKind) if (isOver()) ofKind.delete(key);
      if (ofKind.size === 0) this.#reported.delete(code);
    }
  }
}

/** An error or a text as one line of bounded length. */
export function shown(cause: unknown): string {
  const text = typeof cause === 'string' ? cause : cause instanceof Error ? String(cause.message) : inspect(cause);
  return text.slice(0, MAX_CHARACTERS).replaceAll(/\p{Cc}/gu, ' ');
}
