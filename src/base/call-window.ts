/** `CallWindow`, with which a program holds the queue depth that `scriptorium tune` has advised. */
import { Semaphore } from './concurrency.ts';
import { checkArgument, FUNCTION, integer, rule } from './options.ts';

const SOURCE = rule(
  'an iterable or an async iterable',
  (value) => typeof value === 'object' && value !== null && (Symbol.iterator in value || Symbol.asyncIterator in value),
);

/**
 * Limits how many calls are in flight. With too few, a log has nothing to batch. With too many, the calls only wait longer.
 * A window takes any function that returns a promise, such as an append to a log or a command of a state machine. The calls
 * begin in the order in which they were given. A call must not wait for another call in the same window, which may have no room.
 * @example
 * const window = new CallWindow(16);
 * await window.forEach([[Buffer.from('a')], [Buffer.from('b')]], (entries) => log.appendBatch(entries));
 */
export class CallWindow {
  readonly #room: Semaphore;

  /**
   * @param queueDepth - The most calls that may be in flight, at least 1.
   * @throws BAD_OPTION.
   */
  constructor(queueDepth: number) {
    checkArgument('queueDepth', queueDepth, integer(1));
    this.#room = new Semaphore(queueDepth);
  }

  /** How many calls wait for room. They wait in memory, so a service should refuse requests while there are many. */
  get waiting(): number {
    return this.#room.waiting;
  }

  /**
   * Makes `call` as soon as there is room, and settles as that call does. Use it where calls arrive one by one, as in a web
   * service.
   * @example const index = await new CallWindow(256).run(() => log.append(Buffer.from('order 1')));
   * @throws Any error of `call`; BAD_OPTION.
   */
  async run<Result>(call: () => Promise<Result>): Promise<Result> {
    checkArgument('call', call, FUNCTION);
    return await this.#room.run(1, call);
  }

  /**
   * Makes `call` for each item of `source`, and resolves when all calls have succeeded. It takes the next item only when the
   * call for the previous item has begun, so `source` may be larger than the memory. After a failure it begins no further
   * call, waits for the calls in flight, and rejects with the first error. One item may then have been taken without a call.
   * @example await new CallWindow(64).forEach(['a', 'b'], (text) => log.append(Buffer.from(text)));
   * @throws Any error of `call` or `source`; BAD_OPTION.
   */
  async forEach<Item>(
    source: Iterable<Item> | AsyncIterable<Item>,
    call: (item: Item) => Promise<unknown>,
  ): Promise<void> {
    checkArgument('source', source, SOURCE);
    checkArgument('call', call, FUNCTION);
    const errors: unknown[] = [];
    const running = new Set<Promise<void>>();
    // A failure ends this wait at once, even while the source has no item to give.
    await new Promise<void>((stop) => {
      const fail = (error: unknown): void => {
        errors.push(error);
        stop();
      };
      const begin = (item: Item): Promise<void> =>
        new Promise((hasBegun) => {
          const attempt = async (): Promise<void> => {
            hasBegun();
            if (errors.length === 0) await call(item);
          };
          const ended: Promise<void> = this.run(() => attempt().catch(fail)).then(() => void running.delete(ended));
          running.add(ended);
        });
      const produce = async (): Promise<void> => {
        for await (const item of source) {
          await begin(item);
          if (errors.length > 0) break;
        }
      };
      produce().then(stop, fail);
    });
    await Promise.all(running);
    if (errors.length > 0) throw errors[0];
  }
}
