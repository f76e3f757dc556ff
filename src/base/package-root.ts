/** Locates the files that ship beside the compiled code, such as the manual and the starter project. */
import { join } from 'node:path';

/** The directory with this package's package.json. A bundled program has none, so only the tools may use this. */
export const PACKAGE_ROOT: string = join(import.meta.dirname, '..', '..', '..');
