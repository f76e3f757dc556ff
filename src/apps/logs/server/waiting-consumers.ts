/**
 * Holds the requests of consumers that wait at this worker for records of their consumer group. A consumer waits for an
 * offer, which says that records are available, and then reserves them with a replicated `receive` operation.
 *
 * Waking all consumers for each record would flood the replicated log with futile `receive` operations. So the worker
 * keeps a queue of waiting consumers for each group, and wakes only enough of them to take the available records.
 *
 * The worker never reserves records on a consumer's behalf, because the consumer may have disconnected, and the records
 * would then be blocked until their reservation expires.
 */

import { type Clock, systemClock } from '../../../base/clock.ts';
import type { Caller } from '../../../node/worker/service.ts';
import { OFFER, OFFER_QUERY, type Offer, type OfferQuery } from '../format/groups.ts';
import type { LogHost } from './host.ts';
import { MAX_WAITERS, type Waiters } from './waiters.ts';

const LONGEST_TIMER_MILLIS = 60_000;
/** If the woken consumers reserve nothing within this time, they are presumed gone, and others are woken. */
const TAKE_MILLIS = 250;

type Clocks = Pick<Clock, 'now' | 'setTimer'> & Pick<LogHost, 'loggedMillis'>;

type Outcome = { readonly offer: Offer | null } | { readonly error: unknown };

interface Consumer {
  /** The most records that this consumer will reserve. */
  readonly max: number;
  wake(outcome: Outcome): void;
}

export class WaitingConsumers {
  readonly #host: LogHost;
  readonly #waiters: Waiters;
  readonly #clock: Clocks;
  /** The queue of each group, by the name of the group's log and then by the group's id. */
  readonly #queues = new Map<string, Map<number, Queue>>();
  #lastWaiter = 0;

  constructor(host: LogHost, waiters: Waiters) {
    this.#host = host;
    this.#waiters = waiters;
    this.#clock = { ...systemClock, setTimer: host.setLoggedTimer, loggedMillis: host.loggedMillis };
  }

  /**
   * Waits until the group has work for this consumer, and resolves with an encoded `Offer`. If `query.waitMillis`
   * passes first, resolves with an offer of no records.
   */
  async offer(query: OfferQuery, caller: Caller): Promise<Uint8Array> {
    const question = OFFER_QUERY.encode({ ...query, nowMillis: this.#clock.loggedMillis() });
    const answer = await this.#host.read(question, caller.timeoutMillis);
    const first = OFFER.decode(answer);
    if (first === null || query.waitMillis === 0) return answer;
    // `#waiters` suspends a request until it is told that a certain log has changed. Give it a made-up log name, which
    // only `wake` below reports as changed. The name contains a space, so no real log can have it.
    const waitName = `consumer ${++this.#lastWaiter}`;
    let outcome = null as Outcome | null;
    const wake = (given: Outcome): void => {
      outcome = given;
      this.#waiters.changed(waitName);
    };
    const consumer = { max: query.max, wake };
    const queue = this.#queueOf(query);
    queue.join(consumer);
    const wait = { logs: [waitName], millis: query.waitMillis, caller, attempt: async () => outcome !== null };
    await this.#waiters.until({ ...wait, isFinal: (isWoken) => isWoken }).finally(() => queue.leave(consumer));
    if (outcome === null) return OFFER.encode({ ...first, ready: 0, exhausted: [] });
    if ('error' in outcome) throw outcome.error;
    return OFFER.encode(outcome.offer);
  }

  /** True if no group has a queue. The method `changed` then does nothing, and need not be called. */
  get isIdle(): boolean {
    return this.#queues.size === 0;
  }

  changed(log: string): void {
    for (const queue of this.#queues.get(log)?.values() ?? []) queue.check();
  }

  #queueOf(query: OfferQuery): Queue {
    const { log, id } = query;
    const queues = this.#queues.get(log) ?? new Map<number, Queue>();
    const ask = async (nowMillis: number): Promise<Offer | null> =>
      OFFER.decode(await this.#host.readApplied(OFFER_QUERY.encode({ ...query, nowMillis })));
    const queue: Queue =
      queues.get(id) ??
      new Queue(ask, this.#clock, () => {
        if (queues.get(id) === queue && queues.delete(id) && queues.size === 0) this.#queues.delete(log);
      });
    this.#queues.set(log, queues.set(id, queue));
    return queue;
  }
}

/** The waiting consumers of one group. */
class Queue {
  readonly #ask: (nowMillis: number) => Promise<Offer | null>;
  readonly #clock: Clocks;
  readonly #ended: () => void;
  readonly #consumers: Consumer[] = [];
  /** Number of records that woken consumers are expected to reserve, and have not reserved yet. */
  #promised = 0;
  /** The time at which the queue stops expecting the woken consumers to reserve the `#promised` records. */
  #promisedUntil = 0;
  /**
   * The queue wakes enough consumers to reserve `#overbooking` × the number of available records. This factor doubles
   * whenever the woken consumers reserve nothing in time. That quickly reaches a consumer that is still connected,
   * even if many have disconnected.
   */
  #overbooking = 1;
  /** The group's running total of reserved records, as of the last offer. An increase shows that consumers respond. */
  #taken = 0;
  #isChecking = false;
  #isOutdated = false;
  #cancelTimer = (): void => {};

  constructor(ask: (nowMillis: number) => Promise<Offer | null>, clock: Clocks, ended: () => void) {
    this.#ask = ask;
    this.#clock = clock;
    this.#ended = ended;
  }

  join(consumer: Consumer): void {
    this.#consumers.push(consumer);
    this.check();
  }

  leave(consumer: Consumer): void {
    const position = this.#consumers.indexOf(consumer);
    if (position >= 0) this.#consumers.splice(position, 1);
    this.#endIfIdle();
  }

  /**
   * Fetches the group's offer and wakes consumers for it. If a fetch is already running, fetches again after it ends.
   */
  check(): void {
    this.#isOutdated = this.#isChecking;
    if (this.#isChecking) return;
    this.#isChecking = true;
    this.#ask(this.#clock.loggedMillis())
      .then((offer) => (offer?.trimmed === 0 && !offer.isOver ? this.#share(offer) : this.#wakeAll({ offer })))
      .catch((error: unknown) => this.#wakeAll({ error }))
      .finally(() => {
        this.#isChecking = false;
        if (this.#isOutdated) this.check();
      });
  }

  #wakeAll(outcome: Outcome): void {
    for (const { wake } of this.#consumers.splice(0)) wake(outcome);
    this.#promised = 0;
    this.#endIfIdle();
  }

  /** Wakes enough consumers to reserve the records of `offer`, and schedules the next check. */
  #share(offer: Offer): void {
    const now = this.#clock.now();
    // Exhausted records have used up `maxDeliveries`, and must be moved to the dead-letter log. One consumer is enough
    // to move them all, so together they count as one available record.
    const available = offer.ready + Math.min(1, offer.exhausted.length);
    if (offer.taken > this.#taken || available === 0) {
      this.#promised = available === 0 ? 0 : Math.max(0, this.#promised - (offer.taken - this.#taken));
      this.#taken = offer.taken;
      this.#overbooking = 1;
    } else if (this.#promised > 0 && now >= this.#promisedUntil) {
      this.#promised = 0;
      this.#overbooking = Math.min(2 * this.#overbooking, MAX_WAITERS);
    }
    const wasIdle = this.#promised === 0;
    let { exhausted } = offer;
    while (this.#promised < available * this.#overbooking && this.#consumers.length > 0) {
      // Wake the consumer that arrived last, because it is the most likely to be still connected.
      const { max, wake } = this.#consumers.pop() as Consumer;
      this.#promised += Math.max(1, Math.min(max, offer.ready));
      wake({ offer: { ...offer, exhausted } });
      // Normally only the first woken consumer is asked to move the exhausted records. But if earlier consumers have
      // failed to respond, every woken consumer is asked.
      if (this.#overbooking === 1) exhausted = [];
    }
    if (wasIdle) this.#promisedUntil = now + TAKE_MILLIS;
    const untilDue = offer.dueMillis === 0 ? LONGEST_TIMER_MILLIS : offer.dueMillis - this.#clock.loggedMillis();
    const untilGivenUp = this.#promised === 0 ? LONGEST_TIMER_MILLIS : this.#promisedUntil - now;
    this.#cancelTimer();
    this.#cancelTimer = this.#clock.setTimer(Math.max(1, Math.min(untilDue, untilGivenUp)), () => this.check());
    this.#endIfIdle();
  }

  /**
   * Removes the queue if no consumer is waiting and `#promised` is 0.
   *
   * The queue must stay while `#promised` is above 0, even without consumers, to prevent a busy loop. Suppose that this
   * worker's clock is ahead of the leader's. The worker then offers records that the leader does not yet consider due,
   * so the woken consumer gets no record, and waits again. A new queue would know nothing of the first offer, and would
   * wake the consumer again immediately.
   */
  #endIfIdle(): void {
    if (this.#consumers.length > 0 || this.#promised > 0) return;
    this.#cancelTimer();
    this.#ended();
  }
}
