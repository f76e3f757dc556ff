/**
 * Edits the text of a TOML settings file for `tune --apply` and `tune --undo`. The text is edited line by line, so that
 * the user's comments and layout survive. Added lines are marked, and a replaced line stays as a comment, so that every
 * edit can be undone.
 */
import { isDeepStrictEqual } from 'node:util';
import { parse } from 'smol-toml';
import { badOption } from './options.ts';

/** The suffix of each line that `tune` has added. */
const ADDED = ' # set by tune --apply';
/** The prefix with which `tune` comments out a line that the user wrote. */
const REPLACED = '# before tune --apply: ';

const linesOf = (text: string): string[] => text.split(/(?<=\n)/);
const isAdded = (line: string): boolean => line.trimEnd().endsWith(ADDED);

/** Parses TOML into plain objects. Returns null if the text is not valid TOML. */
function tablesIn(text: string): Record<string, object> | null {
  try {
    return structuredClone(parse(text)) as Record<string, object>;
  } catch {
    return null;
  }
}

/**
 * Returns `text` with `key = value` set in `table`. The result is parsed again as a check: if an unusual layout makes
 * the edit change anything other than this value, BAD_OPTION is thrown.
 */
export function withTuned(text: string, table: string, key: string, value: number): string {
  const lines = linesOf(text === '' || text.endsWith('\n') ? text : `${text}\n`);
  const isHeader = (line: string): boolean => new RegExp(`^\\s*\\[\\s*${table}\\s*\\]`).test(line);
  if (!lines.some(isHeader)) lines.push(`[${table}]\n`);
  const first = lines.findIndex(isHeader) + 1;
  // Find the line that sets the key, or else the header of the next table.
  const found = lines.findIndex((line, at) => at >= first && new RegExp(`^\\s*(?:\\[|${key}\\s*=)`).test(line));
  const before = lines[found];
  const added = `${key} = ${value}${ADDED}\n`;
  if (before === undefined || before.trimStart().startsWith('[')) lines.splice(first, 0, added);
  else lines[found] = isAdded(before) ? added : `${REPLACED}${before}${added}`;
  const tables = tablesIn(text);
  const changed = lines.join('');
  if (isDeepStrictEqual(tablesIn(changed), { ...tables, [table]: { ...tables?.[table], [key]: value } }))
    return changed;
  throw badOption(
    `cannot set ${key} in settings.toml; write the table with the header [${table}] and one unquoted key per line`,
  );
}

/**
 * Returns `text` without the lines that `withTuned` has added. A line that was commented out is restored only if the
 * added line still follows it. If the added line is gone, the user has since chosen another value, which must stay.
 */
export const withoutTuned = (text: string): string =>
  linesOf(text)
    .map((line, at, all) =>
      line.startsWith(REPLACED) && isAdded(all[at + 1] ?? '') ? line.slice(REPLACED.length) : line,
    )
    .filter((line) => !isAdded(line))
    .join('');
