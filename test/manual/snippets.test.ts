/**
 * Type-checks the code on each page of the manual against the package, and runs its programs.
 * `PAGES=guides/shards,tutorial` restricts the test to the pages whose paths begin so.
 */
import assert from 'node:assert/strict';
import { cpSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { test } from 'node:test';
import { reservePortBlock } from '../../src/net/free-ports.ts';
import { ALL_LIBRARIES, compile, createProject, movePorts, runNode } from '../cli/document-programs.ts';
import { ROOT } from '../harness/root.ts';
import { budget } from '../harness/tier.ts';
import { MANUAL } from './pages.ts';
import { projectOf } from './snippets.ts';

const basePort = await reservePortBlock();

/** Runs the programs of a page in a project of its own. Compiles them first, unless the folder `compiled` has them. */
async function check(markdown: string, compiled?: string): Promise<void> {
  const { files, programs } = projectOf(movePorts(markdown, basePort));
  const create = compiled === undefined ? compile : createProject;
  const folder = await create(Object.fromEntries(files), { libraries: ALL_LIBRARIES });
  if (compiled !== undefined) cpSync(compiled, join(folder, 'dist'), { recursive: true });
  for (const name of programs) {
    const printed = await runNode(folder, join('dist', name.replace(/ts$/, 'js')));
    const promised = [...files.get(name)!.matchAll(/\/\/ → (.*)$/gm)].map(([, line]) => line!);
    const kept = printed.filter((line) => promised.includes(line));
    assert.deepEqual(kept, promised, `${name} has printed:\n${printed.join('\n')}`);
  }
}

const chosen = (process.env.PAGES ?? '').split(',');
const pages = [...MANUAL, ['../README.md', readFileSync(join(ROOT, 'README.md'), 'utf8')] as const].filter(
  ([page, markdown]) => chosen.some((start) => page.startsWith(start)) && projectOf(markdown).files.size > 0,
);

/**
 * Compiles all pages in one project, because the compiler spends most of its time on the libraries' declarations.
 * Returns undefined after an error. Each page is then compiled alone, so that only the tests of the wrong pages fail.
 */
function compileTogether(): Promise<string | undefined> {
  const files = pages.flatMap(([, markdown], at) =>
    [...projectOf(movePorts(markdown, basePort)).files].map(([name, code]) => [`page-${at}/${name}`, code] as const),
  );
  return compile(Object.fromEntries(files), { libraries: ALL_LIBRARIES }).catch(() => undefined);
}

// A soak compiles each page alone, which shows that no page needs the global types of another page's libraries.
const together = budget(true, false) ? await compileTogether() : undefined;
for (const [at, [page, markdown]] of pages.entries())
  test(`the code of ${page} compiles, and prints what the page says`, () =>
    check(markdown, together && join(together, 'dist', `page-${at}`)));

for (const [mistake, code, message] of [
  ['a wrong type', "const count: number = 'one';", /TS2322/],
  ['a program that throws', "throw new Error('broken');", /broken/],
  ['another output', 'console.log(1); // → 2', /has printed:\n1/],
] as const)
  test(`the check finds ${mistake}`, { skip: 'PAGES' in process.env }, () =>
    assert.rejects(check(`\`\`\`ts\n${code}\n\`\`\``), message),
  );
