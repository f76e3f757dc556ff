/** Reads the golden files of the burn-in and the power test. */
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { ROOT } from '../../harness/root.ts';

export const golden = (name: string, version = 1) =>
  JSON.parse(readFileSync(join(ROOT, 'test/golden/drive', `${name}-v${version}.json`), 'utf8'));

/** Returns the nested field names of a report, whose values differ from run to run. A list counts as its first item. */
export function fieldsOf(value: unknown): unknown {
  if (Array.isArray(value)) return fieldsOf(value[0]);
  if (typeof value !== 'object' || value === null) return null;
  return Object.fromEntries(Object.entries(value).map(([name, field]) => [name, fieldsOf(field)]));
}
