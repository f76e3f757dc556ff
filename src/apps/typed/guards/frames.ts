/**
 * Parses stack traces for the determinism guards, which replace functions such as `Date.now` in a state machine. When a
 * guard is called, it creates an Error to get a stack trace. The trace shows whether the caller is the user's code or a
 * library, and which line the guard should name in its message.
 */
import { fileURLToPath } from 'node:url';

interface Frame {
  /** `file:line`, without the directory, which differs between hosts. */
  readonly place: string;
  readonly isLibrary: boolean;
}

const FRAME = /^ {4}at (?:.*? \()?(?:file:\/\/)?(\/.*\/)([^/]+:\d+):\d+\)?$/gm;

/** Yarn's Plug'n'Play lies in the user's project, but is part of the module loader. It reads the clock for its caches. */
const PLUG_AND_PLAY = /^\.pnp\.c?js:/;

/**
 * Returns the frames of the user's files and of libraries, innermost first. Node.js, its module loader and this package
 * are left out.
 */
function framesOf({ stack }: Pick<Error, 'stack'>): Frame[] {
  const own = new URL('../../../', import.meta.url);
  // With source maps, frames name the files in src/ instead of the compiled files in dist/src/, so match both.
  const ownDirectories = [own.pathname, fileURLToPath(own)].flatMap((path) => [
    path,
    path.replace(/dist\/src\/$/, 'src/'),
  ]);
  return [...String(stack).matchAll(FRAME)]
    .filter(([, directory = '']) => !ownDirectories.some((path) => directory.startsWith(path)))
    .filter(([, , place = '']) => !PLUG_AND_PLAY.test(place))
    .map(([, directory = '', place = '']) => ({ place, isLibrary: directory.includes('/node_modules/') }));
}

/** Returns `file:line` of the innermost frame in the user's files. Falls back to the innermost frame in a library. */
export function placeOf(error: Error): string | undefined {
  const frames = framesOf(error);
  return (frames.find(({ isLibrary }) => !isLibrary) ?? frames[0])?.place;
}

/** Classifies the direct caller of the guard that created `error`. 'host' means Node.js or this package. */
export function callerIn(error: Error): 'user' | 'library' | 'host' {
  const lines = String(error.stack).split('\n').slice(1);
  const line = lines.find((one) => !one.includes('/apps/typed/guards/') && !one.endsWith('(<anonymous>)'));
  const [caller] = framesOf({ stack: line ?? '' });
  return caller === undefined ? 'host' : caller.isLibrary ? 'library' : 'user';
}

/** Matches the frame of a function that loads a module: a helper of the bundler, or the module loader of Node.js. */
const IMPORT = /^ {4}at (?:__require|__init|.*node:internal\/modules\/)/m;

/**
 * Whether a call in the user's files led to `error`, directly or through libraries. If the error arose while a module
 * was loading, the frames of the files that import that module are ignored. Otherwise the user would be blamed for what
 * a library does while it loads.
 */
export const isCausedByUser = (error: Error): boolean =>
  framesOf({ stack: String(error.stack).split(IMPORT, 1).join() }).some(({ isLibrary }) => !isLibrary);

/** How many frames a stack trace keeps. V8's default of ten often ends inside a library, before the user's line. */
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
