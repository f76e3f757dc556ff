/** Checks a typed state machine by the events in its log, and by what callers and watchers were told. Throws WrongAnswer. */
import { WrongAnswer } from '../answers.ts';
import type { LoggedEvent } from './events.ts';

/** The number of a call's event, or that it has none. */
export type Answer = number | 'refused';

interface Timer {
  readonly dueMillis: number;
  /** Of the event that has set it. */
  readonly sequence: number;
}

export class TypedChecker {
  readonly counts = { events: 0, fired: 0, cancelled: 0, replaced: 0, versions: 0, acrossVersions: 0 };
  readonly #pending = new Map<string, Timer>();
  #lastFired: Timer = { dueMillis: 0, sequence: 0 };
  #version = { number: 0, firstSequence: 0 };
  /** By call. An answer may come before its event, or after it. */
  readonly #logged = new Map<string, number>();
  readonly #answers = new Map<string, Answer>();
  readonly #watched: (number | null)[];

  constructor(watchers: number) {
    this.#watched = Array.from({ length: watchers }, () => null);
  }

  /** Whether nothing more is to come once the callers have ended. */
  get isSettled(): boolean {
    return this.#pending.size === 0 && this.#watched.every((count) => count === this.counts.events);
  }

  /** In the order of the log. */
  event(event: LoggedEvent): void {
    const { sequence, version } = event;
    if (sequence !== this.counts.events + 1) throw new WrongAnswer(`event ${sequence} follows ${this.counts.events}`);
    this.counts.events = sequence;
    if (version < this.#version.number)
      throw new WrongAnswer(`event ${sequence}: version ${version} ran after version ${this.#version.number}`);
    if (version > this.#version.number) {
      this.#version = { number: version, firstSequence: sequence };
      this.counts.versions += 1;
    }
    if (event.kind === 'fired') this.#fired(event);
    else this.#called(event);
  }

  answered(call: string, answer: Answer): void {
    const first = this.#answers.get(call) ?? answer;
    if (answer !== first) throw new WrongAnswer(`call ${call}: answered ${first}, and ${answer} when it was repeated`);
    this.#answers.set(call, answer);
    this.#compare(call);
  }

  watched(watcher: number, count: number): void {
    const before = this.#watched[watcher] ?? 0;
    if (!(count >= before)) throw new WrongAnswer(`watcher ${watcher} went back from ${before} to ${count}`);
    this.#watched[watcher] = count;
  }

  /** `count`: what the state machine says in the end, after it has had time for its timers and watchers. */
  finish(count: number): void {
    if (count !== this.counts.events) throw new WrongAnswer(`the log has ${this.counts.events} of ${count} events`);
    for (const timer of this.#pending.keys()) throw new WrongAnswer(`timer ${timer} has never fired`);
    for (const [call, answer] of this.#answers)
      if (answer !== 'refused' && !this.#logged.has(call)) throw new WrongAnswer(`call ${call}: answered, and lost`);
    for (const [watcher, last] of this.#watched.entries())
      if (last !== count) throw new WrongAnswer(`watcher ${watcher} has ended on ${last}, not on ${count}`);
  }

  #called(event: Exclude<LoggedEvent, { kind: 'fired' }>): void {
    const { call, timer, sequence, atMillis } = event;
    if (this.#logged.has(call)) throw new WrongAnswer(`call ${call} has taken effect twice`);
    this.#logged.set(call, sequence);
    this.#compare(call);
    const wasPending = this.#pending.delete(timer);
    if (wasPending) this.counts[event.kind === 'set' ? 'replaced' : 'cancelled'] += 1;
    if (event.kind === 'set') this.#pending.set(timer, { dueMillis: atMillis + event.millis, sequence });
    else if (event.wasPending !== wasPending)
      throw new WrongAnswer(`timer ${timer} was ${wasPending ? '' : 'not '}pending, but cancel said otherwise`);
  }

  #fired({ timer: name, atMillis }: LoggedEvent): void {
    const timer = this.#pending.get(name);
    const last = this.#lastFired;
    if (timer === undefined) throw new WrongAnswer(`timer ${name} has fired, though it was not pending`);
    if (atMillis < timer.dueMillis) throw new WrongAnswer(`timer ${name} fired ${timer.dueMillis - atMillis} ms early`);
    if ((timer.dueMillis - last.dueMillis || timer.sequence - last.sequence) < 0)
      throw new WrongAnswer(`timer ${name} has fired after a later one`);
    this.#pending.delete(name);
    this.#lastFired = timer;
    this.counts.fired += 1;
    if (timer.sequence < this.#version.firstSequence) this.counts.acrossVersions += 1;
  }

  #compare(call: string): void {
    const answer = this.#answers.get(call);
    const sequence = this.#logged.get(call);
    if (answer !== undefined && sequence !== undefined && answer !== sequence)
      throw new WrongAnswer(`call ${call}: answered ${answer}, but it is event ${sequence}`);
  }
}
