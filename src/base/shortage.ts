/**
 * A shortage is a lack of file descriptors, threads or memory mappings. An embedded node shares these with its
 * application, so a burst of connections can use them up for a moment. No shortage may be final (S28): work that nobody
 * waits for is retried until the shortage has passed, and a request fails by itself, with RESOURCE_EXHAUSTED.
 *
 * This file recognizes a shortage, retries work, and protects `import()`. docs/internals/process.md lists the calls
 * that can fail.
 */
import { closeSync, openSync } from 'node:fs';
import { setTimeout as pause } from 'node:timers/promises';
import { withCauses } from './causes.ts';
import { ScriptoriumError } from './errors.ts';

const FIRST_PAUSE_MILLIS = 100;
/** The pauses double, so this many of them last about three seconds. */
const MAX_PAUSES = 5;
/** How often `retry` repeats work whose error may or may not be caused by a shortage. */
const MAX_DOUBTS = 2;
/** A process that cannot open this many more files is short of descriptors. */
const FEW_DESCRIPTORS = 4;
/** Node.js reads the files of one import in parallel, so an import begins only with this many free descriptors. */
const DESCRIPTORS_FOR_IMPORT = 16;
/** A process that cannot allocate a buffer of this size is short of memory. The buffer's pages are never touched. */
const PROBE_BYTES = 256 * 1024 * 1024;

/** Messages are searched as well as codes, because an error loses its code on the way from another thread. */
const SHORTAGE = new RegExp(
  [
    /\b(EMFILE|ENFILE|ENOMEM|EAGAIN|ENOBUFS|RESOURCE_EXHAUSTED|ERR_WORKER_INIT_FAILED)\b/.source,
    '[Tt]oo many open files',
    'Array buffer allocation failed',
    'failed to map segment',
    'Unknown system error (12|23|24)\\b', // how `os.networkInterfaces` reports ENOMEM, ENFILE and EMFILE
  ].join('|'),
);
/** Node.js and node-gyp-build report a file that they cannot open as missing, and esbuild dies without a reason. */
const DISGUISED_SHORTAGE = /Cannot find (module|package)|No native build|The service (was stopped|is no longer)/;

/** An error whose message has these words is no shortage, whatever else it says. Unlike a class, words cross threads. */
export const NO_SHORTAGE = 'the process is not short of resources, so the cause is in this code';

/** An import has failed. Node.js remembers that failure for as long as the thread lives, so a retry is pointless. */
class ImportFailed extends Error {}

function mentions(pattern: RegExp, thrown: unknown): boolean {
  for (const error of withCauses(thrown)) {
    if (error instanceof ImportFailed) return false;
    const { code, message } = typeof error === 'string' ? { message: error } : Object(error);
    const texts = [code, message].filter((text) => typeof text === 'string');
    if (texts.some((text) => text.includes(NO_SHORTAGE))) return false;
    if (texts.some((text) => pattern.test(text))) return true;
  }
  return false;
}

/** True if `error`, or one of its causes, reports a shortage. `error` may also be the text of an error. */
export const isShortage = (error: unknown): boolean => mentions(SHORTAGE, error);

/** True if `error` reports a shortage, or is one of the errors that a shortage can cause under another name. */
const mayBeShortage = (error: unknown): boolean => isShortage(error) || mentions(DISGUISED_SHORTAGE, error);

/** Returns the RESOURCE_EXHAUSTED error for work that has changed nothing. `what` says what could not be done. */
export function exhausted(what: string, cause: unknown): ScriptoriumError {
  const why = cause instanceof Error ? cause.message : String(cause);
  const remedy = 'try again, and raise the limits of the process if this lasts';
  return new ScriptoriumError('RESOURCE_EXHAUSTED', `${what} for now (${why}); ${remedy}`, { cause });
}

/** Throws RESOURCE_EXHAUSTED if `cause` is a shortage. Call this before blaming an error on a file or an option. */
export function throwIfShortage(what: string, cause: unknown): void {
  if (isShortage(cause)) throw exhausted(what, cause);
}

/** Returns the error that keeps the process from opening `count` more files, or null if there is no shortage. */
function lackOfDescriptors(count: number): unknown {
  const opened: number[] = [];
  try {
    while (opened.length < count) opened.push(openSync('/dev/null', 'r'));
    return null;
  } catch (error) {
    return isShortage(error) ? error : null;
  } finally {
    for (const descriptor of opened) closeSync(descriptor);
  }
}

/** True if the process is short of descriptors now. Unlike the text of an error, a user's code cannot fake this. */
export const isShortOfDescriptors = (): boolean => lackOfDescriptors(FEW_DESCRIPTORS) !== null;

/** True if the process now lacks the descriptors or the memory that loading a module may need. */
export function isShortOfResources(): boolean {
  try {
    Buffer.allocUnsafeSlow(PROBE_BYTES);
  } catch {
    return true;
  }
  return lackOfDescriptors(DESCRIPTORS_FOR_IMPORT) !== null;
}

const isCertain = (error: unknown): boolean => isShortage(error) || isShortOfDescriptors();

/** Returns a function that is given each error of one piece of work, and returns whether to try the work again. */
function limitDoubts(): (error: unknown) => boolean {
  let doubts = 0;
  return (error) => mayBeShortage(error) && (isCertain(error) || ++doubts <= MAX_DOUBTS);
}

const pauseMillis = (failures: number): number => FIRST_PAUSE_MILLIS * 2 ** (failures - 1);

/** Pauses between the attempts of `retry`, and gives up after about three seconds. */
async function briefly(error: unknown, failures: number): Promise<void> {
  if (failures > MAX_PAUSES) throw error;
  await pause(pauseMillis(failures));
}

/**
 * Calls `attempt` until it succeeds, or fails for another reason than a shortage.
 * @param wait - Called after each failure, with the number of failures so far. It pauses, or gives up by throwing.
 */
export async function retry<T>(attempt: () => Promise<T>, wait = briefly): Promise<T> {
  const mayPass = limitDoubts();
  for (let failures = 1; ; failures++) {
    try {
      return await attempt();
    } catch (error) {
      if (!mayPass(error)) throw error;
      await wait(error, failures);
    }
  }
}

/** Like `retry`, but blocks the thread. It is for work at the top level of a module, which runs only once. */
export function retrySync<T>(attempt: () => T): T {
  const mayPass = limitDoubts();
  for (let failures = 1; ; failures++) {
    try {
      return attempt();
    } catch (error) {
      if (!mayPass(error) || failures > MAX_PAUSES) throw error;
      // A file that is really missing must not delay every start of a program.
      if (isCertain(error)) Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, pauseMillis(failures));
    }
  }
}

/**
 * Returns a function that imports a module on its first call. Use it for every `import()` that may run long after the
 * process has started.
 *
 * If Node.js cannot open a module's file, every later import of that module fails too. So the import begins only when
 * enough descriptors are free. Until then the function rejects with RESOURCE_EXHAUSTED, and may be called again.
 */
export function lazily<Module>(load: () => Promise<Module>): () => Promise<Module> {
  let loading: Promise<Module> | null = null;
  const explain = (cause: unknown): never => {
    if (!isShortage(cause)) throw cause;
    const why = 'the process ran out of resources while it loaded a module, and Node.js never tries that module again';
    throw new ImportFailed(`${why}; restart the process`, { cause });
  };
  return async () => {
    if (loading === null) throwIfShortage('a module cannot be loaded', lackOfDescriptors(DESCRIPTORS_FOR_IMPORT));
    loading ??= load().catch(explain);
    return await loading;
  };
}

/** Returns the shortage behind a failure of `lazily`, or else `error`. A new thread can try the import again. */
export const causeOfImport = (error: unknown): unknown => (error instanceof ImportFailed ? error.cause : error);
