import { join } from 'node:path';

/** The checkout. Compiled tests run from dist/test/. */
export const ROOT = join(import.meta.dirname, '..', '..', '..');
