/**
 * Codes of rules and faults (R1, S08, …): where they are cited, and what docs/internals/rules.md lists. A reader who meets one must find it there.
 */
import { readFileSync } from 'node:fs';

const CODE = /\b(?:R[1-9]\d?|[SPNCMO]\d\d)\b/g;
/** A section without the name of its document: a reader would look it up in the wrong one. */
const BARE_SECTION = /(?<!(?:Raft|thesis|RFC \d+) )§/;

export const codesIn = (text: string): readonly string[] => text.match(CODE) ?? [];

/** Code to what docs/internals/rules.md says of it: the list item of a rule, or the table row of a fault. */
export function listedCodes(path: string): ReadonlyMap<string, string> {
  const text = readFileSync(path, 'utf8').replaceAll(/\n +/g, ' ');
  return new Map(
    [...text.matchAll(/^(?:- \*\*|\| )([A-Z]\d+) (.*)/gm)].map(([, code = '', rest = '']) => [code, rest]),
  );
}

/** Lines of `text` that name a section and not its document. */
export const bareSections = (text: string): readonly string[] =>
  text.split('\n').filter((line) => BARE_SECTION.test(line));
