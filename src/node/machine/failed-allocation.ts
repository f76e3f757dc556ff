/**
 * An error that a command throws is that command's result (R33), because every worker gets the same error. A failed
 * allocation is the exception: it depends on the free memory of one host. If it became a result, that worker would go
 * on with another state than the others. So it ends the state machine's thread, as a full heap does, and the worker
 * rebuilds the state.
 */
import { types } from 'node:util';
import { withCauses } from '../../base/causes.ts';

/**
 * The messages with which V8 and Node.js refuse memory outside the heap. Only a whole message counts, so that an error
 * which merely quotes a client's input cannot end the thread.
 */
const MESSAGES = new RegExp(
  `^(${[
    'Array buffer allocation failed',
    'Failed to allocate memory',
    'Data cannot be cloned, out of memory\\.',
    '(Shared)?ArrayBuffer\\.prototype\\.\\w+: Out of memory',
    'WebAssembly\\.\\w+\\(\\): (could not allocate memory|Out of memory: .*)',
  ].join('|')})$`,
);

/** Returns `thrown` or one of its causes if that is a failed allocation, and otherwise null. */
export function failedAllocationIn(thrown: unknown): Error | null {
  try {
    for (const error of withCauses(thrown)) {
      if (!(types.isNativeError(error) || error instanceof DOMException)) return null;
      const { name, code, message } = error as NodeJS.ErrnoException;
      const isFromRuntime = ['RangeError', 'DataCloneError'].includes(name) || code === 'ERR_MEMORY_ALLOCATION_FAILED';
      if (isFromRuntime && MESSAGES.test(message)) return error;
    }
  } catch {
    // A getter of the thrown value has thrown, so the value is not an error of V8 or Node.js.
  }
  return null;
}

/** Throws the failed allocation behind `thrown`, if any. Call this first in each `catch` that affects the state. */
export function rethrowFailedAllocation(thrown: unknown): void {
  const failure = failedAllocationIn(thrown);
  if (failure !== null) throw failure;
}
