/** Reads stack traces, to tell who has called and to name the user's line. */
import { fileURLToPath } from 'node:url';

interface Frame {
  /** `file:line`, without the directory, which differs between hosts. */
  readonly place: string;
  readonly isLibrary: boolean;
}

const FRAME = /^ {4}at (?:.*? \()?(?:file:\/\/)?(\/.*\/)([^/]+:\d+):\d+\)?$/gm;

/** The frames that are neither of Node.js nor of this package, the innermost first. */
function framesOf({ stack }: Pick<Error, 'stack'>): Frame[] {
  const own = new URL('../../../', import.meta.url);
  // With source maps, frames name the sources in place of the compiled files.
  const ownDirectories = [own.pathname, fileURLToPath(own)].flatMap((path) => [
    path,
    path.replace(/dist\/src\/$/, 'src/'),
  ]);
  return [...String(stack).matchAll(FRAME)]
    .filter(([, directory = '']) => !ownDirectories.some((path) => directory.startsWith(path)))
    .map(([, directory = '', place = '']) => ({ place, isLibrary: directory.includes('/node_modules/') }));
}

/** The innermost line of the user's own files, or else of a library. */
export function placeOf(error: Error): string | undefined {
  const frames = framesOf(error);
  return (frames.find(({ isLibrary }) => !isLibrary) ?? frames[0])?.place;
}

/** Who has called the guard that made `error`. The host is Node.js or this package. */
export function callerIn(error: Error): 'user' | 'library' | 'host' {
  const lines = String(error.stack).split('\n').slice(1);
  const line = lines.find((one) => !one.includes('/apps/typed/guards/') && !one.endsWith('(<anonymous>)'));
  const [caller] = framesOf({ stack: line ?? '' });
  return caller === undefined ? 'host' : caller.isLibrary ? 'library' : 'user';
}

/** The functions by which a bundle runs the top level of a module, and those of Node.js that do so. */
const IMPORT = /^ {4}at (?:__require|__init|.*node:internal\/modules\/)/m;

/** Whether a call in the user's files has led to `error`, also through libraries. An import is no such call. */
export const isCausedByUser = (error: Error): boolean =>
  framesOf({ stack: String(error.stack).split(IMPORT, 1).join() }).some(({ isLibrary }) => !isLibrary);

/** V8's ten frames often end within a library, before the line that has called it. */
export const MAX_FRAMES = 40;

export function tracedError(message?: string): Error {
  const { stackTraceLimit } = Error;
  Error.stackTraceLimit = MAX_FRAMES;
  try {
    return new Error(message);
  } finally {
    Error.stackTraceLimit = stackTraceLimit;
  }
}
