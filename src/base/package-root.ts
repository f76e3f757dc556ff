/** Locates the files that ship beside the compiled code, such as the manual and the starter project. */
import { join } from 'node:path';

/**
 * The directory with this package's package.json. Only the command line and the tools may use it, because an application
 * may bundle the library into a file elsewhere.
 */
export const PACKAGE_ROOT: string = join(import.meta.dirname, '..', '..', '..');
