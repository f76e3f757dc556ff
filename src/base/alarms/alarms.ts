/**
 * An alarm says that something is wrong now, what that costs, and what an operator can do about it.
 *
 * Many failures in a server have no caller to report to: a background job fails, a changed file cannot be reloaded, a
 * port is full. A log line is not enough for these, because nobody may read it in time, and it does not say when the
 * problem has ended. So each server keeps one list of alarms, which the server and its services raise and clear. The
 * server's status includes that list. The health checker (src/ops/operator/health) merges the lists of all servers, and
 * adds alarms that no single server can detect, such as a lost quorum. The commands `status` and `check`, the dashboard
 * and the metrics show the result.
 *
 * The list has a bounded size. It logs each alarm once when it is raised and once when it is cleared. kinds.ts defines
 * the kinds of alarms that scribes and workers raise, and periodic-job.ts runs background work that raises an alarm
 * when it fails.
 */
import { inspect } from 'node:util';
import { announceChange } from '../changes.ts';
import { type Clock, systemClock } from '../clock.ts';
import type { Logger } from '../log.ts';
import { checkArgument, integer, nested, oneOf, optionsCheck, required, TEXT } from '../options.ts';
import { docsOfAlarm } from './codes.ts';

/**
 * How serious an alarm is. `bad`: something does not work or a guarantee is at risk, so do not stop any more servers.
 * `warning`: the cluster works, but is degraded or will soon fail.
 */
export type Severity = 'bad' | 'warning';

/**
 * Something that can go wrong: the part of an alarm that is the same each time it is raised.
 * @example const kind = { code: 'failing-mail', severity: 'warning', costs: 'mail waits', remedy: 'start the relay' };
 */
export interface AlarmKind {
  /**
   * The name of the kind. Two kinds with the same code count as one kind, even if their severities differ. The metric
   * `scriptorium_alarms` has the code as a label.
   */
  readonly code: string;
  /** How serious the problem is. While an alarm is `bad`, `scriptorium status` fails. */
  readonly severity: Severity;
  /** The consequence of the problem, as a clause without a full stop. */
  readonly costs: string;
  /** What an operator should do, as a clause without a full stop. */
  readonly remedy: string;
  /**
   * Whether the subject of the alarm is the `server` that raises it, or the whole `cluster`. The health checker ignores
   * alarms about the cluster if they come from a deposed leader that still believes that it leads.
   * @defaultValue `server`
   */
  readonly scope?: 'cluster' | 'server';
}

/**
 * Something that is wrong now. Alarms have this shape in statuses, in `node.alarms`, and in the output of
 * `status --json` and `check --json`.
 */
export interface Alarm extends Omit<AlarmKind, 'scope'> {
  /** What the alarm is about, such as `the cluster`, `worker w1`, `disk of scribe a` or `w1 → scribe a`. */
  readonly subject: string;
  /** What is wrong, with numbers if there are any. Bug reports include this text, so it must not quote users' data. */
  readonly message: string;
  /** The text of an error. Bug reports leave it out, so it may quote users' data. */
  readonly detail?: string | undefined;
  /**
   * The entry of the manual with the cause and the remedy, such as `docs/reference/alarms.md#no-quorum`.
   * `scriptorium explain no-quorum` prints the entry. An alarm with a service's own code has no entry.
   */
  readonly docs?: string;
  /**
   * When the alarm was raised, in milliseconds since 1970 on the clock of the server that raised it. Null for an alarm
   * that the health checker derives from the servers' statuses, because those do not show when the problem began.
   */
  readonly sinceMillis: number | null;
  /** The server in whose row the dashboard shows the alarm, such as `scribe a`. The health checker sets it. */
  readonly server?: string;
  /** The server's state as the dashboard shows it, in a word or two. The health checker sets it. */
  readonly state?: string;
  /** The shard of a named machine that the alarm is about, such as `seats/3`. The health checker sets it. */
  readonly shard?: string;
}

/** Options of `Alarms.raise` and `Alarms.update`. */
export interface AlarmOptions {
  /**
   * Distinguishes several alarms of one kind, for example by the name of a job.
   * @defaultValue the empty string
   */
  readonly key?: string;
  /** An error or a text, which becomes `Alarm.detail`. */
  readonly cause?: unknown;
  /**
   * Ends the alarm this many milliseconds after it was last raised. Use it for a one-off event, such as a crash, after
   * which nothing would call `clear`.
   * @defaultValue the alarm lasts until `clear`, or until the service that raised it ends
   */
  readonly forMillis?: number;
}

/** The subject of an alarm that concerns the whole cluster. */
export const CLUSTER = 'the cluster';

const KIND = nested(
  optionsCheck<AlarmKind>({
    code: required(TEXT),
    severity: required(oneOf('warning', 'bad')),
    costs: required(TEXT),
    remedy: required(TEXT),
    scope: oneOf('cluster', 'server'),
  }),
);

/** These limits keep a status small, and keep one kind from crowding out the others. */
const MAX_OF_KIND = 16;
const MAX_KINDS = 64;
const MAX_CHARACTERS = 1000;
/** The most alarms that one list can hold. */
export const MAX_ALARMS = MAX_KINDS * MAX_OF_KIND;
/**
 * The most kinds that `Alarms.kinds` remembers. It is bounded because each kind becomes a time series in the metrics.
 */
const MAX_KNOWN_KINDS = 256;

interface Raised {
  readonly alarm: Alarm;
  hasExpired(): boolean;
}

/** The data of one list of alarms. Several `Alarms` objects can share this data (see `Alarms.until`). */
interface Shared {
  /** The current alarms, by code and then by key. */
  readonly raised: Map<string, Map<string, Raised>>;
  /** Every kind that was ever raised or cleared, by code. */
  readonly knownKinds: Map<string, AlarmKind>;
  /** The server's name, such as `scribe a`. It is the subject of every alarm that is not about the cluster. */
  server: string;
}

/**
 * The list of a server's alarms. A service gets it as `worker.alarms`. A method that is given a malformed kind or an
 * empty message throws BAD_OPTION.
 * @example worker.alarms.raise(FAILING_JOB, 'mail cannot be sent', { key: 'mail', cause: new Error('no relay') });
 */
export class Alarms {
  readonly #log: Logger;
  readonly #clock: Pick<Clock, 'now' | 'wallMillis'>;
  #shared: Shared = { raised: new Map(), knownKinds: new Map(), server: 'this process' };
  #hasEnded = (): boolean => false;
  /** What this view puts before each key and before each message (see `within`). */
  #part = { key: '', titled: (message: string): string => message };

  constructor(log: Logger, clock: Pick<Clock, 'now' | 'wallMillis'> = systemClock) {
    this.#log = log;
    this.#clock = clock;
  }

  /**
   * @internal Sets the subject of later alarms, such as `scribe a`. The constructor cannot do this, because a scribe
   * learns its name only when it has read its disk.
   */
  nameServer(title: string): void {
    this.#shared.server = title;
  }

  /**
   * Returns a view of the same list, for work that ends when `signal` is aborted. The abort ends the alarms that were
   * raised through the view. An alarm with `forMillis` is an exception, and lasts for its full time.
   */
  until(signal: AbortSignal): Alarms {
    const view = new Alarms(this.#log, this.#clock);
    view.#shared = this.#shared;
    view.#part = this.#part;
    view.#hasEnded = () => signal.aborted || this.#hasEnded();
    return view;
  }

  /**
   * @internal Returns a view of the same list for one part of the server, such as a shard. The view raises, clears and
   * lists only its own alarms, and begins each message with `title()`. The whole list includes these alarms.
   */
  within(part: string, title: () => string): Alarms {
    const view = new Alarms(this.#log, this.#clock);
    view.#shared = this.#shared;
    const titled = (message: string): string =>
      message.startsWith(`${title()} `) ? message : `${title()}: ${message}`;
    view.#part = { key: `${this.#part.key}${part}\0`, titled };
    view.#hasEnded = this.#hasEnded;
    return view;
  }

  /**
   * Raises an alarm. If an alarm with this code and key is already raised, it gets the new texts and keeps its
   * `sinceMillis`. The list holds at most 64 codes with 16 keys each, and ignores further alarms. Texts are truncated
   * to 1,000 characters.
   */
  raise(kind: AlarmKind, message: string, { key: ownKey = '', cause, forMillis }: AlarmOptions = {}): void {
    checkArgument('kind', kind, KIND);
    checkArgument('message', message, TEXT);
    if (forMillis !== undefined) checkArgument('forMillis', forMillis, integer(1));
    if (this.#hasEnded()) return;
    this.#remember(kind);
    this.#dropEnded();
    const { raised, server } = this.#shared;
    const key = this.#part.key + ownKey;
    const ofKind = raised.get(kind.code) ?? new Map<string, Raised>();
    const earlier = ofKind.get(key)?.alarm;
    const isFull = ofKind.size === 0 ? raised.size >= MAX_KINDS : ofKind.size >= MAX_OF_KIND;
    if (earlier === undefined && isFull) return;
    const alarm = boundedAlarm({
      ...kind,
      subject: kind.scope === 'cluster' ? CLUSTER : server,
      message: this.#part.titled(message),
      detail: cause == null ? undefined : shown(cause),
      sinceMillis: earlier?.sinceMillis ?? this.#clock.wallMillis(),
    });
    const endsAt = this.#clock.now() + (forMillis ?? 0);
    const hasExpired = forMillis === undefined ? this.#hasEnded : () => this.#clock.now() >= endsAt;
    raised.set(kind.code, ofKind.set(key, { alarm, hasExpired }));
    if (earlier !== undefined) return;
    announceChange();
    const fields = {
      alarm: alarm.code,
      ...(alarm.detail !== undefined && { error: alarm.detail }),
      ...docsOfAlarm(alarm.code),
    };
    this.#log[alarm.severity === 'bad' ? 'error' : 'warn'](fields, alarm.message);
  }

  /** Clears the alarm with this code and key, if there is one. It is cheap enough to be called after each success. */
  clear(kind: AlarmKind, key = ''): void {
    if (this.#hasEnded()) return;
    this.#remember(kind);
    const ofKind = this.#shared.raised.get(kind.code);
    const raised = ofKind?.get(this.#part.key + key);
    if (raised === undefined) return;
    ofKind?.delete(this.#part.key + key);
    announceChange();
    if (!raised.hasExpired()) this.#log.info({ alarm: kind.code, was: raised.alarm.message }, 'an alarm has ended');
  }

  /**
   * Raises the alarm with `message`, or clears it if `message` is null. Use it for a condition that is checked
   * regularly.
   */
  update(kind: AlarmKind, message: string | null, options: AlarmOptions = {}): void {
    if (message === null) this.clear(kind, options.key);
    else this.raise(kind, message, options);
  }

  /**
   * Runs `work`, and returns its result or rethrows its error. A failure raises the alarm, and a success clears it.
   * `message` also serves as the alarm's key.
   */
  async attempt<Result>(kind: AlarmKind, message: string, work: () => Promise<Result>): Promise<Result> {
    try {
      const result = await work();
      this.clear(kind, message);
      return result;
    } catch (cause) {
      this.raise(kind, message, { key: message, cause });
      throw cause;
    }
  }

  /** Returns the server's current alarms. With `kind`, returns only the alarms of that kind. */
  list(kind?: AlarmKind): readonly Alarm[] {
    this.#dropEnded();
    return [...this.#shared.raised]
      .filter(([code]) => kind === undefined || code === kind.code)
      .flatMap(([, ofKind]) => [...ofKind].filter(([key]) => key.startsWith(this.#part.key)))
      .map(([, { alarm }]) => alarm);
  }

  /** @internal The kinds that were ever raised or cleared here, so that the metric can report 0 for inactive kinds. */
  get kinds(): readonly AlarmKind[] {
    return [...this.#shared.knownKinds.values()];
  }

  #remember(kind: AlarmKind): void {
    const { knownKinds } = this.#shared;
    if (knownKinds.has(kind?.code)) return;
    checkArgument('kind', kind, KIND);
    if (knownKinds.size < MAX_KNOWN_KINDS) knownKinds.set(kind.code, kind);
  }

  #dropEnded(): void {
    const { raised } = this.#shared;
    for (const [code, ofKind] of raised) {
      for (const [key, { hasExpired }] of ofKind) if (hasExpired()) ofKind.delete(key);
      if (ofKind.size === 0) raised.delete(code);
    }
  }
}

/** Copies an alarm without the fields that only the health checker sets, and cuts each text to one short line. */
export const boundedAlarm = (alarm: Alarm): Alarm => ({
  code: shown(alarm.code),
  severity: alarm.severity,
  subject: shown(alarm.subject),
  message: shown(alarm.message),
  ...(alarm.detail !== undefined && { detail: shown(alarm.detail) }),
  costs: shown(alarm.costs),
  remedy: shown(alarm.remedy),
  ...docsOfAlarm(alarm.code),
  sinceMillis: alarm.sinceMillis,
});

/** Formats an error or a text as one line of at most MAX_CHARACTERS. */
export function shown(cause: unknown): string {
  const text = typeof cause === 'string' ? cause : cause instanceof Error ? String(cause.message) : inspect(cause);
  return text.slice(0, MAX_CHARACTERS).replaceAll(/\p{Cc}/gu, ' ');
}
