/**
 * Asks a scribe of the caller's zone, or else the one that is expected to answer first. If that one fails or takes long, the
 * next is asked.
 */
import { systemClock } from '../../base/clock.ts';
import { isScriptoriumError } from '../../base/errors.ts';
import { MAX_BLOCK_REQUESTS } from '../../wire/snapshot.ts';
import { type Failed, failure, type ObjectHolder } from './object-links.ts';

/** A second scribe is asked after this time, or after WAIT_FACTOR times as long as the fastest one takes. */
const MIN_WAIT_MILLIS = 250;
const WAIT_FACTOR = 3;
/** Scribes that answer within this time count as equally fast, so they share the work. */
export const FAST_MILLIS = 50;
/** A scribe that has failed counts as this slow, so it is asked last. */
const FAILED_MILLIS = 60_000;
/** A scribe that was slow or has failed gets another chance after this time. */
const FORGET_MILLIS = 10_000;

/** A scribe, and how fast it has been. */
export class Source<Holder> {
  readonly holder: Holder;
  #last = { millis: 0, at: 0 };
  /** When the unanswered requests were sent, oldest first. */
  readonly #asked: number[] = [];

  constructor(holder: Holder) {
    this.holder = holder;
  }

  /** How long its last answer took. */
  get millis(): number {
    const { millis, at } = this.#last;
    return this.#asked.length === 0 && systemClock.now() - at > FORGET_MILLIS ? 0 : millis;
  }

  get isBusy(): boolean {
    return this.#asked.length >= MAX_BLOCK_REQUESTS / 2;
  }

  /** How long an answer takes, by the last one and by those that are due. */
  get latencyMillis(): number {
    const now = systemClock.now();
    return Math.max(FAST_MILLIS, this.millis, now - (this.#asked[0] ?? now));
  }

  get expectedMillis(): number {
    return this.latencyMillis * (this.#asked.length + 1);
  }

  async time<T>(act: (holder: Holder) => Promise<T>): Promise<T> {
    const since = systemClock.now();
    this.#asked.push(since);
    try {
      const result = await act(this.holder);
      this.#last = { millis: systemClock.now() - since, at: systemClock.now() };
      return result;
    } catch (error) {
      // One damaged block says nothing about the next.
      if (!isScriptoriumError(error) || error.code !== 'CORRUPT')
        this.#last = { millis: FAILED_MILLIS, at: systemClock.now() };
      throw error;
    } finally {
      this.#asked.splice(this.#asked.indexOf(since), 1);
    }
  }
}

type Scribe = Pick<ObjectHolder, 'address' | 'isNear'>;

const isPreferred = ({ holder, latencyMillis }: Source<Scribe>): boolean =>
  holder.isNear?.() === true && latencyMillis < MIN_WAIT_MILLIS;

/** Resolves with the first success of `act`. Begins with `atOnce` sources, and tries each source once. */
export function fromAny<Holder extends Scribe, T>(
  sources: readonly Source<Holder>[],
  what: string,
  atOnce: number,
  act: (holder: Holder) => Promise<T>,
): Promise<T> {
  return new Promise((resolve, reject) => {
    const untried = new Set(sources);
    const failed: Failed[] = [];
    let cancel = (): void => {};
    const askNext = (): void => {
      cancel();
      if (failed.length === sources.length) reject(failure(`no scribe delivers ${what}`, failed, 'not-executed'));
      const isUnderWay = untried.size + failed.length < sources.length;
      const able = [...untried]
        .filter(({ isBusy }) => !isBusy || !isUnderWay)
        .sort((one, other) => one.expectedMillis - other.expectedMillis);
      const source = able.find(isPreferred) ?? able[0];
      if (source !== undefined) start(source);
      if (untried.size === 0) return;
      const fastest = Math.min(...sources.map(({ millis }) => millis));
      cancel = systemClock.setTimer(Math.max(MIN_WAIT_MILLIS, WAIT_FACTOR * fastest), askNext);
    };
    const start = (source: Source<Holder>): void => {
      untried.delete(source);
      source.time(act).then(
        (result) => {
          untried.clear();
          cancel();
          resolve(result);
        },
        (error: unknown) => {
          failed.push({ address: source.holder.address, error });
          askNext();
        },
      );
    };
    for (let count = 0; count < Math.max(1, atOnce); count++) askNext();
  });
}
