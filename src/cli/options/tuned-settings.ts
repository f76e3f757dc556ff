/**
 * Writes what `tune` has found into the text of a settings file, and takes it out again. It must never lose a line of the
 * user's: one that is replaced stays as a comment.
 */
import { isDeepStrictEqual } from 'node:util';
import { parse } from 'smol-toml';
import { badOption } from './options.ts';

const ADDED = ' # set by tune --apply';
const REPLACED = '# before tune --apply: ';

const linesOf = (text: string): string[] => text.split(/(?<=\n)/);
const isAdded = (line: string): boolean => line.trimEnd().endsWith(ADDED);

/** Null if it is not TOML. */
function tablesIn(text: string): Record<string, object> | null {
  try {
    return structuredClone(parse(text)) as Record<string, object>;
  } catch {
    return null;
  }
}

/** Throws BAD_OPTION if the text is so written that the result would differ in more than this value. */
export function withTuned(text: string, table: string, key: string, value: number): string {
  const lines = linesOf(text === '' || text.endsWith('\n') ? text : `${text}\n`);
  const isHeader = (line: string): boolean => new RegExp(`^\\s*\\[\\s*${table}\\s*\\]`).test(line);
  if (!lines.some(isHeader)) lines.push(`[${table}]\n`);
  const first = lines.findIndex(isHeader) + 1;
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
    `${key} cannot be set in settings.toml: write its table as [${table}], with one plain key in each line`,
  );
}

/** A replaced line comes back only if the line of `tune` still follows it. Otherwise the user has chosen a value since. */
export const withoutTuned = (text: string): string =>
  linesOf(text)
    .map((line, at, all) =>
      line.startsWith(REPLACED) && isAdded(all[at + 1] ?? '') ? line.slice(REPLACED.length) : line,
    )
    .filter((line) => !isAdded(line))
    .join('');
