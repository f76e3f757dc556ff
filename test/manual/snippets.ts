/**
 * Turns the code blocks of a page of the manual into the files of a small project.
 * CONTRIBUTING.md explains the rules to authors, under "Code in the manual".
 */
import assert from 'node:assert/strict';
import { existsSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { ROOT } from '../harness/root.ts';
import { MANUAL } from './pages.ts';

const BLOCK = /^( *)```(?:ts|js)\n(?<shown>.*?)^\1```$|^<!-- hidden\n(?<hidden>.*?)^-->$/gms;
const FILE_NAME = /^ *\/\/ ([\w./-]+\.[cm]?[jt]s)\n/;
const RUN_ELSEWHERE = /^<!-- run by (\S+): (.+) -->$/gm;

export interface Project {
  /** The text of each file, by its path. */
  readonly files: ReadonlyMap<string, string>;
  /** The files to run, in the order of the page: all that no other file refers to, unless another test runs them. */
  readonly programs: readonly string[];
}

export function projectOf(markdown: string): Project {
  assert.doesNotMatch(markdown, /^ *```(typescript|javascript|[cm][jt]s|[jt]s.*[ {])/m, 'mark code as plain ts or js');
  const files = new Map<string, string>();
  let name = 'main.ts';
  for (const { groups } of markdown.matchAll(BLOCK)) {
    const code = groups!.shown ?? groups!.hidden!;
    name = FILE_NAME.exec(code)?.[1] ?? name;
    files.set(name, (files.get(name) ?? '') + code);
  }
  const elsewhere = [...markdown.matchAll(RUN_ELSEWHERE)].flatMap(([, test, names]) => {
    assert.ok(existsSync(join(ROOT, test!)), `the page names ${test}, but there is no such test`);
    return names!.split(' and ');
  });
  for (const name of elsewhere) assert.ok(files.has(name), `the page names ${name}, but has no such file`);
  const withoutEnding = (path: string): string => path.replace(/\.\w+$/, '');
  const imported = [...files].flatMap(([name, code]) =>
    [...code.matchAll(/'(\.\.?\/[^']+)'/g)].map(([, path]) => withoutEnding(join(dirname(name), path!))),
  );
  const isProgram = (name: string): boolean => !elsewhere.includes(name) && !imported.includes(withoutEnding(name));
  return { files, programs: [...files.keys()].filter(isProgram) };
}

/** Returns the code of one file of a page, such as `fileOn('tutorial.md', 'server.ts')`. */
export const fileOn = (page: string, name: string): string =>
  projectOf(MANUAL.get(page) ?? '').files.get(name) ?? assert.fail(`${page} has no file ${name}`);
