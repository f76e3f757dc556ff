/**
 * Assertions state what must be true unless Scriptorium itself has a bug. They are always enabled. Data from a peer, a
 * client or a disk must never be able to make an assertion fail: validate such data, and refuse or ignore it.
 *
 * After a failed assertion, the state in memory cannot be trusted, so the server must stop. Throwing is not enough,
 * because a `catch` further up could treat the error as the failure of a single request and carry on. So each running
 * server registers a handler that keeps the server from sending anything more. `assert` calls these handlers before it
 * throws. CONTRIBUTING.md says what follows in each kind of thread.
 */

type FailureHandler = (error: Error) => void;

/** One handler for each server that runs in this thread. */
const failureHandlers = new Set<FailureHandler>();
/** Stands in for all of them during `withOwnFailures`. */
let ownHandler: FailureHandler | null = null;

/**
 * If `condition` is false, stops every server in this thread and throws an error named `InvariantError`. `invariant`
 * says what should have been true. Pass a constant string, because the argument is evaluated on every call.
 */
export function assert(condition: boolean, invariant: string): asserts condition {
  if (!condition) fail(invariant);
}

/**
 * Registers `handler` for the next failed assertion in this thread. It is called once, before the error is thrown, so
 * the failing code is still on the stack. Returns a function that removes the handler.
 */
export function onAssertionFailure(handler: FailureHandler): () => void {
  failureHandlers.add(handler);
  return () => void failureHandlers.delete(handler);
}

/**
 * Runs `work`, which touches no state of a server. A failed assertion in it calls `handler`, and stops no server.
 */
export function withOwnFailures<Result>(handler: FailureHandler, work: () => Result): Result {
  const outer = ownHandler;
  ownHandler = handler;
  try {
    return work();
  } finally {
    ownHandler = outer;
  }
}

function fail(invariant: string): never {
  const error = new Error(
    `internal check failed: "${invariant}". This is a bug in Scriptorium. A server stops here to protect its data; ` +
      'no acknowledged write is lost. Start it again, and report this message with its stack trace.',
  );
  error.name = 'InvariantError';
  const handlers = ownHandler === null ? [...failureHandlers] : [ownHandler];
  if (ownHandler === null) failureHandlers.clear();
  for (const handler of handlers) {
    try {
      handler(error);
    } catch {
      // A server with broken state may fail again while it stops. The other servers must still be stopped, and the
      // first error is the one to report.
    }
  }
  throw error;
}
