/** Tells a typed state machine by its file, without running it. */
import { pathToFileURL } from 'node:url';
import { bundleModule } from '../../../node/machine/bundle.ts';
import { isTyped } from '../../../node/machine/programs/typed-bundle.ts';

/** False also if the module cannot be bundled; the worker that loads it says why. */
export const isTypedModule = (path: string): Promise<boolean> =>
  bundleModule(pathToFileURL(path)).then(
    ({ text }) => isTyped(text),
    () => false,
  );
