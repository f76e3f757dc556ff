/** Finds the user's code in a stack. */
import { fileURLToPath } from 'node:url';

export interface Frame {
  /** `file:line`, without the directory, which differs between hosts. */
  readonly place: string;
  readonly isLibrary: boolean;
}

const FRAME = /^ {4}at (?:.*? \()?(?:file:\/\/)?(\/.*\/)([^/]+:\d+):\d+\)?$/gm;

/** The frames that are neither of Node.js nor of this package, the innermost first. */
export function framesOf({ stack }: Pick<Error, 'stack'>): Frame[] {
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
