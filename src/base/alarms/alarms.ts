/**
 * An alarm says that something is wrong now, what that costs, and what an operator can do about it.
 *
 * Much fails in a server where no caller could be told: a background job, a file that is read again, a port that is full.
 * A line in the log is not enough for that, because nobody may read it in time, and because it does not say when the problem
 * has ended. So each server keeps one list of alarms, in which the server and its services raise and clear them. The status of
 * the server carries that list. The health checker (`ops/operator/health`) joins the lists of all servers, and adds the alarms that no
 * single server can see, such as a lost quorum. `status`, `check`, the dashboard and the metrics show the result.
 *
 * The list is bounded however many alarms are raised, and it logs each alarm once when it is raised and once when it is cleared.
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
 * Something that can go wrong: the part of an alarm that is the same each time it is raised.
 * @example const kind = { code: 'failing-mail', severity: 'warning', costs: 'mail waits', remedy: 'start the relay' };
 */
export interface AlarmKind {
  /** A stable name, which stays the same when the problem gets worse. It is a label of the metric `scriptorium_alarms`. */
  readonly code: string;
  /** How serious the problem is. While an alarm is `bad`, `scriptorium status` fails. */
  readonly severity: Severity;
  /** What follows from the problem, as a clause without a full stop. */
  readonly costs: string;
  /** What an operator should do, as a clause without a full stop. */
  readonly remedy: string;
  /**
   * Whether the subject of the alarm is the `server` that raises it, or the whole `cluster`. Alarms about the cluster are
   * ignored if they come from a deposed leader that still believes that it leads.
   * @defaultValue `server`
   */
  readonly scope?: 'cluster' | 'server';
}

/** Something that is wrong now. Statuses, `node.alarms`, `status --json` and `check --json` all have alarms in this shape. */
export interface Alarm extends Omit<AlarmKind, 'scope'> {
  /** What the alarm is about, such as `the cluster`, `worker w1`, `disk of scribe a` or `w1 → scribe a`. */
  readonly subject: string;
  /** What is wrong, and how much. Bug reports include it, so it must not quote users' data. */
  readonly message: string;
  /** The text of an error. Bug reports leave it out, so it may quote users' data. */
  readonly detail?: string | undefined;
  /**
   * When the alarm was raised, in milliseconds since 1970 on the clock of the server that raised it. Null for an alarm that
   * the health checker has derived from one look at the statuses, which does not show when the problem began.
   */
  readonly sinceMillis: number | null;
  /** The server in whose row the dashboard shows the alarm, such as `scribe a`. The health checker sets it. */
  readonly server?: string;
  /** What that row shows as the state of the server, in a word or two. The health checker sets it. */
  readonly state?: string;
}

/** The circumstances in which an alarm is raised. */
export interface AlarmOptions {
  /**
   * Tells apart several alarms of one kind, for example by the name of a job.
   * @defaultValue the empty string
   */
  readonly key?: string;
  /** An error or a text, which becomes `Alarm.detail`. */
  readonly cause?: unknown;
  /**
   * For an event that no later success cancels: the alarm ends so many milliseconds after it was last raised.
   * @defaultValue it lasts until `clear`, or until the service that has raised it ends
   */
  readonly forMillis?: number;
}

/** The subject of an alarm that is about no single server. */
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
/** The most kinds that `Alarms.kinds` remembers. Each is a series of a metric. */
const MAX_KNOWN_KINDS = 256;

interface Raised {
  readonly alarm: Alarm;
  isOver(): boolean;
}

/** What a list shares with the views that `until` makes of it. */
interface Shared {
  /** By code, and then by key. */
  readonly raised: Map<string, Map<string, Raised>>;
  /** By code. */
  readonly knownKinds: Map<string, AlarmKind>;
  /** The subject of the alarms that are not about the cluster. */
  server: string;
}

/**
 * The list of a server's alarms. A service gets it as `worker.alarms`. A method that is given a malformed kind or an empty
 * message throws BAD_OPTION.
 * @example worker.alarms.raise(FAILING_JOB, 'mail cannot be sent', { key: 'mail', cause: new Error('no relay') });
 */
export class Alarms {
  readonly #log: Logger;
  readonly #clock: Pick<Clock, 'now' | 'wallMillis'>;
  #shared: Shared = { raised: new Map(), knownKinds: new Map(), server: 'this process' };
  #hasEnded = (): boolean => false;

  constructor(log: Logger, clock: Pick<Clock, 'now' | 'wallMillis'> = systemClock) {
    this.#log = log;
    this.#clock = clock;
  }

  /** @internal Sets the subject of later alarms, such as `scribe a`. A scribe learns its name only when it has read its disk. */
  nameServer(title: string): void {
    this.#shared.server = title;
  }

  /** A view of the same list, for work that ends with `signal`. Its alarms end then too, except those with `forMillis`. */
  until(signal: AbortSignal): Alarms {
    const view = new Alarms(this.#log, this.#clock);
    view.#shared = this.#shared;
    view.#hasEnded = () => signal.aborted || this.#hasEnded();
    return view;
  }

  /**
   * Raises an alarm. If one with this code and key is raised already, it gets the new texts and keeps its `sinceMillis`.
   * The list holds 64 codes with 16 keys each, and drops further alarms. Texts are cut after 1,000 characters.
   */
  raise(kind: AlarmKind, message: string, { key = '', cause, forMillis }: AlarmOptions = {}): void {
    checkArgument('kind', kind, KIND);
    checkArgument('message', message, TEXT);
    if (forMillis !== undefined) checkArgument('forMillis', forMillis, integer(1));
    if (this.#hasEnded()) return;
    this.#remember(kind);
    this.#dropEnded();
    const { raised, server } = this.#shared;
    const ofKind = raised.get(kind.code) ?? new Map<string, Raised>();
    const earlier = ofKind.get(key)?.alarm;
    const isFull = ofKind.size === 0 ? raised.size >= MAX_KINDS : ofKind.size >= MAX_OF_KIND;
    if (earlier === undefined && isFull) return;
    const alarm = boundedAlarm({
      ...kind,
      subject: kind.scope === 'cluster' ? CLUSTER : server,
      message,
      detail: cause == null ? undefined : shown(cause),
      sinceMillis: earlier?.sinceMillis ?? this.#clock.wallMillis(),
    });
    const endsAt = this.#clock.now() + (forMillis ?? 0);
    const isOver = forMillis === undefined ? this.#hasEnded : () => this.#clock.now() >= endsAt;
    raised.set(kind.code, ofKind.set(key, { alarm, isOver }));
    if (earlier !== undefined) return;
    announceChange();
    this.#log[alarm.severity === 'bad' ? 'error' : 'warn']({ alarm: alarm.code, error: alarm.detail }, alarm.message);
  }

  /** Clears the alarm with this code and key, if there is one. It is cheap enough to be called after each success. */
  clear(kind: AlarmKind, key = ''): void {
    if (this.#hasEnded()) return;
    this.#remember(kind);
    const ofKind = this.#shared.raised.get(kind.code);
    const raised = ofKind?.get(key);
    if (raised === undefined) return;
    ofKind?.delete(key);
    announceChange();
    if (!raised.isOver()) this.#log.info({ alarm: kind.code, was: raised.alarm.message }, 'an alarm has ended');
  }

  /** Raises the alarm if there is a `message`, and clears it if that is null. It suits a condition that is checked regularly. */
  update(kind: AlarmKind, message: string | null, options: AlarmOptions = {}): void {
    if (message === null) this.clear(kind, options.key);
    else this.raise(kind, message, options);
  }

  /** Runs `work` and ends as it does. A failure raises the alarm, and a success clears it. `message` is also the key. */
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

  /** The alarms that are raised now in the whole server, or only those of one kind. */
  list(kind?: AlarmKind): readonly Alarm[] {
    this.#dropEnded();
    return [...this.#shared.raised]
      .filter(([code]) => kind === undefined || code === kind.code)
      .flatMap(([, ofKind]) => Array.from(ofKind.values(), ({ alarm }) => alarm));
  }

  /** @internal The kinds that were ever raised or cleared here. The metric counts 0 for those that are not raised now. */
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
      for (const [key, { isOver }] of ofKind) if (isOver()) ofKind.delete(key);
      if (ofKind.size === 0) raised.delete(code);
    }
  }
}

/** A copy with only the fields that a server may set, in which each text is one line of bounded length. */
export const boundedAlarm = (alarm: Alarm): Alarm => ({
  code: shown(alarm.code),
  severity: alarm.severity,
  subject: shown(alarm.subject),
  message: shown(alarm.message),
  ...(alarm.detail !== undefined && { detail: shown(alarm.detail) }),
  costs: shown(alarm.costs),
  remedy: shown(alarm.remedy),
  sinceMillis: alarm.sinceMillis,
});

/** An error or a text as one line of bounded length. */
export function shown(cause: unknown): string {
  const text = typeof cause === 'string' ? cause : cause instanceof Error ? String(cause.message) : inspect(cause);
  return text.slice(0, MAX_CHARACTERS).replaceAll(/\p{Cc}/gu, ' ');
}
