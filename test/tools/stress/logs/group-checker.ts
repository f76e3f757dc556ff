/**
 * Checks the guarantees of a consumer group, from what its consumers observe in a stress run. A violation throws
 * WrongAnswer. A job is one record of the group's log, and is identified by its index. Every job must end in exactly
 * one of two ways:
 * - its last delivery is acknowledged;
 * - it becomes a dead letter, after a handler has seen it.
 *
 * A job may be delivered more than `maxDeliveries` times, because a shared delivery that ends in silence does not count.
 * But it never fails more often than that, and it never becomes a dead letter through a shared silence.
 */
import { MAX_SILENCES } from '../../../../src/apps/logs/format/groups.ts';
import { WrongAnswer } from '../../../../src/tools/stress/answers.ts';

interface Delivery {
  readonly index: number;
  /** 1 for the first delivery of the job. */
  readonly deliveries: number;
}

interface Job {
  /** Maps the number of each delivery that a consumer has received to the logical time of its arrival. */
  readonly received: Map<number, number>;
  /** The numbers of the deliveries that came in a batch with other jobs, and that their consumer has not released. */
  readonly excusable: Set<number>;
  /** The numbers of the deliveries whose release the group has accepted. */
  readonly failed: Set<number>;
  /** How the job ended, with which delivery, and at which logical time. Null until the job is known to have ended. */
  end: { readonly how: 'acknowledged' | 'a dead letter'; readonly deliveries: number; readonly at: number } | null;
  /** True if a consumer has sent an acknowledgement whose outcome is unknown. */
  mayBeAcknowledged: boolean;
  /** True if a handler has got a delivery that `received` no longer lists. */
  wasGivenBack: boolean;
}

const hasEnded = (job: Job | undefined): boolean => job !== undefined && (job.end !== null || job.mayBeAcknowledged);

export class GroupChecker {
  readonly #maxDeliveries: number;
  readonly #jobs = new Map<number, Job>();
  /** The logical time: a counter of events. */
  #now = 0;
  /** The jobs up to this index have ended, and have been removed from `#jobs`. */
  #forgotten = 0;

  constructor(maxDeliveries: number) {
    this.#maxDeliveries = maxDeliveries;
  }

  /** Call this before a consumer asks for jobs. Then call the returned function with the jobs that it receives. */
  beginReceive(): (jobs: readonly Delivery[]) => void {
    const began = ++this.#now;
    return (jobs) => {
      // Within one call, the jobs that are delivered for the first time must be in index order. This does not hold
      // across calls: the group does not count a delivery that never reached a handler, so an old job can come back
      // later with `deliveries` equal to 1.
      let newest = 0;
      for (const { index, deliveries } of jobs) {
        this.#deliver(index, deliveries, began);
        if (jobs.length > 1) this.#job(index).excusable.add(deliveries);
        if (deliveries > 1) continue;
        if (index <= newest) fail(index, `out of order: it was first delivered after job ${newest}`);
        newest = index;
      }
    };
  }

  /** Records that `ConsumerGroup.work` has passed a job to its handler. It is unknown when `work` asked for the job. */
  handled({ index, deliveries }: Delivery): void {
    this.#deliver(index, deliveries, 0);
  }

  /** Records that a stop has cut a delivery short. The group does not count it, so its number may come again. */
  givenBack({ index, deliveries }: Delivery): void {
    const job = this.#job(index);
    job.received.delete(deliveries);
    job.wasGivenBack = true;
  }

  /** Call this before a consumer releases a job. Then call the returned function if the group accepts the release. */
  beginRelease({ index, deliveries }: Delivery): () => void {
    const { excusable, failed } = this.#job(index);
    excusable.delete(deliveries);
    return () => {
      if (failed.add(deliveries).size > this.#maxDeliveries)
        fail(index, `doubled: failure ${failed.size} of ${this.#maxDeliveries}`);
    };
  }

  /** Records an acknowledgement that the group has accepted. */
  acknowledged(delivery: Delivery): void {
    this.#end('acknowledged', delivery);
  }

  /** Records an acknowledgement whose outcome is unknown. */
  mayBeAcknowledged(index: number): void {
    this.#job(index).mayBeAcknowledged = true;
  }

  deadLetter({ index, deliveries }: Delivery): void {
    if (deliveries < this.#maxDeliveries) fail(index, `lost: a dead letter after ${deliveries} deliveries`);
    const { received, excusable, wasGivenBack } = this.#job(index);
    if (index > this.#forgotten && received.size === 0 && !wasGivenBack)
      fail(index, 'lost: a dead letter that no handler has seen');
    if (excusable.has(deliveries)) fail(index, 'lost: a dead letter for a silence that another job may have caused');
    this.#end('a dead letter', { index, deliveries });
  }

  /**
   * Forgets the jobs up to `index`, stopping at the first job that has not ended. Later events of a forgotten job are
   * not checked against its earlier events.
   */
  forget(index: number): void {
    while (this.#forgotten < index && hasEnded(this.#jobs.get(this.#forgotten + 1)))
      this.#jobs.delete(++this.#forgotten);
  }

  /**
   * Checks that all jobs up to `lastIndex` have ended. Call this when the group reports them as done, and all
   * acknowledgements and dead letters have been recorded.
   */
  finish(lastIndex: number): void {
    this.forget(lastIndex);
    if (this.#forgotten < lastIndex) fail(this.#forgotten + 1, 'lost: it is neither acknowledged nor a dead letter');
  }

  /**
   * Checks and records one delivery of a job.
   *
   * @param number Which delivery of the job this is, counted from 1.
   * @param began The logical time at which the consumer asked for jobs, or 0 if that is unknown.
   */
  #deliver(index: number, number: number, began: number): void {
    const { received, end } = this.#job(index);
    const most = this.#maxDeliveries * (MAX_SILENCES + 1);
    if (number > most) fail(index, `doubled: delivery ${number} of at most ${most}`);
    if (received.has(number)) fail(index, `doubled: two consumers got delivery ${number}`);
    if (end !== null && (end.at < began || end.deliveries < number))
      fail(index, `doubled: delivered after it was ${end.how}`);
    for (const [other, at] of received)
      if (other > number && at < began) fail(index, `out of order: delivery ${number} came after delivery ${other}`);
    received.set(number, ++this.#now);
  }

  #end(how: NonNullable<Job['end']>['how'], { index, deliveries }: Delivery): void {
    const job = this.#job(index);
    if (job.end !== null) fail(index, `doubled: it was ${job.end.how}, and is ${how} now`);
    if ([...job.received.keys()].some((other) => other > deliveries))
      fail(index, `doubled: delivery ${deliveries} was ${how}, although there is a later one`);
    job.end = { how, deliveries, at: ++this.#now };
  }

  #job(index: number): Job {
    const job = this.#jobs.get(index) ?? {
      received: new Map(),
      excusable: new Set(),
      failed: new Set(),
      end: null,
      mayBeAcknowledged: false,
      wasGivenBack: false,
    };
    if (index > this.#forgotten) this.#jobs.set(index, job);
    return job;
  }
}

function fail(index: number, what: string): never {
  throw new WrongAnswer(`job ${index}: ${what}`);
}
