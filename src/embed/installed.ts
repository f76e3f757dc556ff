/**
 * Finds the files of the installed scriptorium package. An application's bundler may have copied this code into a
 * bundle, but threads can be started only from the package's own files.
 */
// The import is renamed to avoid a name clash: bundlers often prepend a line that also imports `createRequire`.
import { createRequire as requireFrom } from 'node:module';
import { pathToFileURL } from 'node:url';
import { ScriptoriumError } from '../base/errors.ts';
import { VERSION } from '../base/version.ts';

/**
 * Returns the URL of an installed file. `path` is relative to dist/src. If this code runs inside an application's
 * bundle, the same version of scriptorium must be installed where the bundle can import it. Otherwise this function
 * throws NOT_BUILT.
 */
export function installedFile(path: string): URL {
  // A CommonJS bundle has no `import.meta.url`.
  const here = import.meta.url ?? __filename;
  if (here.endsWith('/embed/installed.js')) return new URL(`../${path}`, here);
  const require = requireFrom(here);
  let found = 'none';
  try {
    const manifest = require.resolve('scriptorium/package.json');
    found = require(manifest).version;
    if (found === VERSION) return new URL(`dist/src/${path}`, pathToFileURL(manifest));
  } catch {
    // Scriptorium is not installed. The error below reports that.
  }
  const why =
    `scriptorium ${VERSION} cannot load its threads and its native journal from an application's bundle, ` +
    `and ${found} is installed beside ${here}`;
  throw new ScriptoriumError('NOT_BUILT', `${why}; install version ${VERSION} there`);
}
