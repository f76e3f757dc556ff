/** Finds the files of this package from which threads start, also for a copy of it within an application's bundle. */
// Renamed, because bundles are often given a first line that imports the plain name.
import { createRequire as requireFrom } from 'node:module';
import { pathToFileURL } from 'node:url';
import { ScriptoriumError } from '../base/errors.ts';
import { VERSION } from '../base/version.ts';

/** `path` is relative to dist/src. Throws NOT_BUILT in a bundle unless the same version is installed where that can import it. */
export function installedFile(path: string): URL {
  // A bundle in CommonJS has no URL.
  const here = import.meta.url ?? __filename;
  if (here.endsWith('/embed/installed.js')) return new URL(`../${path}`, here);
  const require = requireFrom(here);
  let found = 'none';
  try {
    const manifest = require.resolve('scriptorium/package.json');
    found = require(manifest).version;
    if (found === VERSION) return new URL(`dist/src/${path}`, pathToFileURL(manifest));
  } catch {
    // It is not installed.
  }
  const why = `a bundle cannot hold the threads and the native journal of scriptorium ${VERSION}, and ${found} is installed beside ${here}`;
  throw new ScriptoriumError('NOT_BUILT', `${why}; install version ${VERSION} there`);
}
