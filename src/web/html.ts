/** What pages need that work offline: escaped text, and the uPlot library to put into them. */
import { readFileSync } from 'node:fs';
import { createRequire } from 'node:module';

const require = createRequire(import.meta.url);

/** A file of the uPlot library. */
export const vendored = (name: string): string => readFileSync(require.resolve(`uplot/dist/${name}`), 'utf8');

export const escaped = (text: string): string =>
  text.replaceAll('&', '&amp;').replaceAll('<', '&lt;').replaceAll('"', '&quot;');
