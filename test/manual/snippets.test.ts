/** Type-checks the code on every page of the manual against the package, and runs the programs of a share of the pages. */
import assert from 'node:assert/strict';
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { test } from 'node:test';
import { reservePortBlock } from '../../src/net/free-ports.ts';
import { ALL_LIBRARIES, compile, forTestHost, runNode } from '../cli/document-programs.ts';
import { ROOT } from '../harness/root.ts';
import { rotation } from '../harness/rotation.ts';
import { MANUAL } from './pages.ts';
import { projectOf } from './snippets.ts';

const basePort = await reservePortBlock();

/** Compiles and runs the programs of a page in a project of its own, which lacks the global types of other pages. */
async function check(markdown: string): Promise<void> {
  const { files, programs } = projectOf(forTestHost(markdown, basePort));
  const folder = await compile(Object.fromEntries(files), { libraries: ALL_LIBRARIES });
  for (const name of programs) {
    const printed = await runNode(folder, join('dist', name.replace(/ts$/, 'js')));
    const promised = [...files.get(name)!.matchAll(/\/\/ → (.*)$/gm)].map(([, line]) => line!);
    const kept = printed.filter((line) => promised.includes(line));
    assert.deepEqual(kept, promised, `${name} has printed:\n${printed.join('\n')}`);
  }
}

const pages = [...MANUAL, ['../README.md', readFileSync(join(ROOT, 'README.md'), 'utf8')] as const].filter(
  ([, markdown]) => projectOf(markdown).files.size > 0,
);

// One project has all pages, because the compiler spends most of its time on the libraries' declarations.
test('the code of every page compiles', async () => {
  const files = pages.flatMap(([page, markdown]) =>
    [...projectOf(markdown).files].map(([name, code]) => [`${page.replaceAll(/\W+/g, '-')}/${name}`, code] as const),
  );
  await compile(Object.fromEntries(files), { libraries: ALL_LIBRARIES });
});

for (const [page, markdown] of rotation.shareOf(pages, ([page]) => page))
  test(`the code of ${page} prints what the page says`, () => check(markdown));

for (const [mistake, code, message] of [
  ['a wrong type', "const count: number = 'one';", /TS2322/],
  ['a program that throws', "throw new Error('broken');", /broken/],
  ['another output', 'console.log(1); // → 2', /has printed:\n1/],
] as const)
  test(`the check finds ${mistake}`, () => assert.rejects(check(`\`\`\`ts\n${code}\n\`\`\``), message));
