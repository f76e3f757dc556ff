/**
 * Lets thousands of callers wait for one `AbortSignal`. Adding a listener to a signal takes time in proportion to the
 * listeners that it already has, and Node.js warns if there are many. So each signal gets a single listener here, which
 * calls a set of callbacks.
 */

const callbacksOf = new WeakMap<AbortSignal, Set<() => void>>();

/**
 * Calls `callback` when `signal` is aborted. If `signal` is already aborted, `callback` is never called. Returns a
 * function that unregisters `callback`.
 * @example const cancel = onAbort(signal, () => console.log('the caller is gone'));
 */
export function onAbort(signal: AbortSignal | undefined, callback: () => void): () => void {
  if (signal === undefined) return () => {};
  const callbacks = callbacksOf.get(signal) ?? listenTo(signal);
  callbacks.add(callback);
  return () => void callbacks.delete(callback);
}

function listenTo(signal: AbortSignal): Set<() => void> {
  const callbacks = new Set<() => void>();
  callbacksOf.set(signal, callbacks);
  signal.addEventListener('abort', () => {
    for (const callback of callbacks) callback();
  });
  return callbacks;
}
