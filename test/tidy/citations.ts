/**
 * Lists in docs/ that say where something is tested: an item names files of test/ in backquotes, and after a file
 * perhaps part of a test's name in quotes. The file must be there, and have a test of that name.
 */
import { existsSync } from 'node:fs';
import { join } from 'node:path';
import { namesIn } from './faults.ts';

/** The list items below `heading`, each unwrapped to one line, up to the next heading like it. */
export function itemsUnder(text: string, heading: string): readonly string[] {
  const sections = text.replaceAll(/\n +/g, ' ').split(/^(?=## )/m);
  return sections.find((section) => section.startsWith(`${heading}\n`))?.match(/^- .*/gm) ?? [];
}

/** What is wrong with the citations of one item. */
export function brokenCitations(tests: string, item: string): readonly string[] {
  const cited = [...item.matchAll(/`([\w/.-]+\.(?:test\.ts|txt))`(?:\s+"([^"]*)")?/g)];
  if (cited.length === 0) return [`no test is named in: ${item}`];
  return cited.flatMap(([, file = '', name = '']) => {
    const path = join(tests, file);
    if (!existsSync(path)) return [`${file} is not there`];
    return namesIn(path).some((each) => each.includes(name)) ? [] : [`${file} has no test named "${name}"`];
  });
}
