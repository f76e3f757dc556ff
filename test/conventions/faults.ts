/** Finds the faults of docs/internals/rules.md that tests cover, by the labels in the tests' names. */
import { readdirSync, readFileSync } from 'node:fs';
import { join } from 'node:path';

/** Matches a call that names a test. The name is one string literal, or several adjacent literals in a C++ test. */
const NAMED = /\b(?:test|it|TEST)\(\s*((?:(?:'(?:[^'\\]|\\.)*'|"(?:[^"\\]|\\.)*"|`[^`]*`)\s*)+)/g;

/** Returns the names of the tests in one file. The name of a transcript is its first line. */
export function namesIn(path: string): readonly string[] {
  if (/\.test\.ts$|_test\.cc$/.test(path))
    return [...readFileSync(path, 'utf8').matchAll(NAMED)].map(([, named]) => named as string);
  return path.endsWith('.txt') ? [readFileSync(path, 'utf8').split('\n', 1)[0] as string] : [];
}

/** Returns the fault labels (S08, P12, …) in the names of all tests below `folders`. */
export function faultsInTestNames(folders: readonly string[]): ReadonlySet<string> {
  const found = new Set<string>();
  for (const folder of folders) {
    for (const name of readdirSync(folder, { recursive: true, encoding: 'utf8' })) {
      if (name.startsWith('conventions')) continue; // These tests name labels without covering the faults.
      for (const named of namesIn(join(folder, name)))
        for (const [number] of named.matchAll(/\b[A-Z]\d\d\b/g)) found.add(number);
    }
  }
  return found;
}
