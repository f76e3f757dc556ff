/**
 * Checks the typed state machine of a stress run (machine.ts). Clients call that machine to set and cancel timers. The
 * machine numbers every call and every fired timer, and writes each as an event to a named log. Other clients, the
 * watchers, subscribe to the count of events. The checker compares the events with what the clients observe:
 * - A call takes effect at most once, even if it is repeated, and its answer is the number of its event.
 * - Each timer that is not cancelled or replaced fires exactly once, not early, and in the order of the due times.
 * - The count that a watcher sees never falls, and finally equals the number of events.
 *
 * A violation throws WrongAnswer.
 */
import { WrongAnswer } from '../../../../src/tools/stress/answers.ts';
import type { LoggedEvent } from './events.ts';

/** The answer to a call: the sequence number of its event, or `refused`. A refused call must have no event. */
export type Answer = number | 'refused';

interface Timer {
  readonly dueMillis: number;
  /** The sequence number of the event that set the timer. */
  readonly sequence: number;
}

export class TypedChecker {
  /** `acrossVersions` counts the timers that were set under one version of the machine and fired under a later one. */
  readonly counts = { events: 0, fired: 0, cancelled: 0, replaced: 0, versions: 0, acrossVersions: 0 };
  readonly #pending = new Map<string, Timer>();
  #lastFired: Timer = { dueMillis: 0, sequence: 0 };
  #version = { number: 0, firstSequence: 0 };
  /** The sequence number of each call's event, by idempotency key. The answer may arrive before or after the event. */
  readonly #logged = new Map<string, number>();
  readonly #answers = new Map<string, Answer>();
  /** The latest count that each watcher has received, or null if it has received none. */
  readonly #watched: (number | null)[];

  constructor(watchers: number) {
    this.#watched = Array.from({ length: watchers }, () => null);
  }

  /** True if no timer is pending and all watchers are up to date, so that only a new call can change anything. */
  get isSettled(): boolean {
    return this.#pending.size === 0 && this.#watched.every((count) => count === this.counts.events);
  }

  /** Checks the next event. Events must be passed in the order of the log. */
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

  /** Makes the final checks, once timers and watchers have settled. `count` is the state machine's count of events. */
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
