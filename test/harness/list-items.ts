/** Reads the lists of a reference page, so that tests can compare them with the code. */
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { ROOT } from './root.ts';

/** Returns the items that begin with a name in backticks, each unwrapped to one line and with its heading. */
export function listItemsOf(page: string): { heading: string; item: string }[] {
  const text = readFileSync(join(ROOT, 'docs', 'reference', page), 'utf8').replaceAll(/\n +/g, ' ');
  return text.split(/^## /m).flatMap((section) => {
    const [heading = '', ...lines] = section.split('\n');
    return lines.filter((line) => line.startsWith('- `')).map((line) => ({ heading, item: line.slice(2) }));
  });
}
