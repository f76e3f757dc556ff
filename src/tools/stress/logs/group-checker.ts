/**
 * Checks a consumer group by what its consumers are told. In the end each job is either acknowledged once, by the consumer
 * that got it last, or is a dead letter once, after a handler has seen it. Jobs are named by their index.
 */
import { WrongAnswer } from '../answers.ts';

interface Delivery {
  readonly index: number;
  /** 1 for the first delivery of the job. */
  readonly deliveries: number;
}

interface Job {
  /** The deliveries that consumers have got, with the time at which each came. */
  readonly received: Map<number, number>;
  /** The delivery that was acknowledged, or was the last of a dead letter; and when that became known. */
  end: { readonly how: 'acknowledged' | 'a dead letter'; readonly deliveries: number; readonly at: number } | null;
  /** A consumer has acknowledged it, and got no answer. */
  mayBeAcknowledged: boolean;
}

const hasEnded = (job: Job | undefined): boolean => job !== undefined && (job.end !== null || job.mayBeAcknowledged);

export class GroupChecker {
  readonly #maxDeliveries: number;
  readonly #jobs = new Map<number, Job>();
  /** Counts events, to tell which came before which. */
  #now = 0;
  #forgotten = 0;

  constructor(maxDeliveries: number) {
    this.#maxDeliveries = maxDeliveries;
  }

  /** Call before a consumer asks for jobs, and the result with what it gets. */
  beginReceive(): (jobs: readonly Delivery[]) => void {
    const began = ++this.#now;
    return (jobs) => {
      // Only within a batch: a job that was taken and reached no handler has its first delivery later.
      let newest = 0;
      for (const { index, deliveries } of jobs) {
        this.#deliver(index, deliveries, began);
        if (deliveries > 1) continue;
        if (index <= newest) fail(index, `out of order: it was first delivered after job ${newest}`);
        newest = index;
      }
    };
  }

  /** A handler of `work` has got a job. When that was asked for is not known. */
  handled({ index, deliveries }: Delivery): void {
    this.#deliver(index, deliveries, 0);
  }

  /** A consumer was told that its acknowledgement counts. */
  acknowledged(delivery: Delivery): void {
    this.#end('acknowledged', delivery);
  }

  /** A consumer was not told whether its acknowledgement counts. */
  mayBeAcknowledged(index: number): void {
    this.#job(index).mayBeAcknowledged = true;
  }

  deadLetter({ index, deliveries }: Delivery): void {
    if (deliveries < this.#maxDeliveries) fail(index, `lost: a dead letter after ${deliveries} deliveries`);
    if (index > this.#forgotten && this.#job(index).received.size === 0)
      fail(index, 'lost: a dead letter that no handler has seen');
    this.#end('a dead letter', { index, deliveries });
  }

  /** Frees the memory of jobs up to this one, as far as they have ended. What is said of them later is hardly checked. */
  forget(index: number): void {
    while (this.#forgotten < index && hasEnded(this.#jobs.get(this.#forgotten + 1)))
      this.#jobs.delete(++this.#forgotten);
  }

  /** The group says that it is done with all jobs up to this one, and all answers and dead letters are in. */
  finish(lastIndex: number): void {
    this.forget(lastIndex);
    if (this.#forgotten < lastIndex) fail(this.#forgotten + 1, 'lost: it is neither acknowledged nor a dead letter');
  }

  #deliver(index: number, number: number, began: number): void {
    const { received, end } = this.#job(index);
    if (number > this.#maxDeliveries) fail(index, `doubled: delivery ${number} of ${this.#maxDeliveries}`);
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
    const job = this.#jobs.get(index) ?? { received: new Map(), end: null, mayBeAcknowledged: false };
    if (index > this.#forgotten) this.#jobs.set(index, job);
    return job;
  }
}

function fail(index: number, what: string): never {
  throw new WrongAnswer(`job ${index}: ${what}`);
}
