/**
 * Lets a caller end an iteration that is waiting. An async generator runs `return` and `throw` only after a pending
 * `next` has settled. So a stream that is destroyed while its log is quiet would stay until the next entry arrives.
 */
import { onAbort } from './abort.ts';

type Items<Item> = AsyncGenerator<Item, void, undefined>;

/**
 * Returns the generator that `itemsUntil` makes. Its `return` and `throw` first abort the signal `ended`, on which
 * the generator must end without an error.
 */
export function interruptible<Item>(itemsUntil: (ended: AbortSignal) => Items<Item>): Items<Item> {
  const ending = new AbortController();
  const items = itemsUntil(ending.signal);
  for (const name of ['return', 'throw'] as const) {
    const end: (argument: never) => unknown = items[name];
    const value = (argument: never): unknown => {
      ending.abort();
      return end.call(items, argument);
    };
    // An assignment would throw in a process whose built-in prototypes are frozen.
    Object.defineProperty(items, name, { value, writable: true, configurable: true });
  }
  return items;
}

/**
 * Yields what `itemsUntil` yields, and passes it a signal that is aborted with any of `signals`. An error after the
 * abort just ends the iteration. `AbortSignal.any` would leak memory in a signal that outlives many iterations.
 */
export async function* untilAborted<Item>(
  signals: readonly (AbortSignal | undefined)[],
  itemsUntil: (signal: AbortSignal) => AsyncIterable<Item>,
): Items<Item> {
  if (signals.some((signal) => signal?.aborted === true)) return;
  const any = new AbortController();
  const cancels = signals.map((signal) => onAbort(signal, () => any.abort()));
  try {
    yield* itemsUntil(any.signal);
  } catch (error) {
    if (!any.signal.aborted) throw error;
  } finally {
    for (const cancel of cancels) cancel();
  }
}
