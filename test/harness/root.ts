import { join } from 'node:path';

/** The root folder of the checkout. This file runs from dist/test/harness/. */
export const ROOT = join(import.meta.dirname, '..', '..', '..');
