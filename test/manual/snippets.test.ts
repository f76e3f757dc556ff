/** Type-checks the code on every page of the manual against the package, and runs the programs of a share of the pages. */
import assert from 'node:assert/strict';
import { cpSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { test } from 'node:test';
import { reservePortBlock } from '../../src/net/free-ports.ts';
import { ALL_LIBRARIES, compile, createProject, forTestHost, runNode } from '../cli/document-programs.ts';
import { ROOT } from '../harness/root.ts';
import { rotation } from '../harness/rotation.ts';
import { MANUAL } from './pages.ts';
import { projectOf } from './snippets.ts';

const basePort = await reservePortBlock();

/** Runs the programs of a page in a project of its own. Compiles them first, unless the folder `compiled` has them. */
async function check(markdown: string, compiled?: string): Promise<void> {
  const { files, programs } = projectOf(forTestHost(markdown, basePort));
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

const pages = [...MANUAL, ['README.md of the project', readFileSync(join(ROOT, 'README.md'), 'utf8')] as const]
  .filter(([, markdown]) => projectOf(markdown).files.size > 0)
  .map(([page, markdown]) => ({ page, markdown, folder: page.replaceAll(/\W+/g, '-') }));

// One project has all pages, because the compiler spends most of its time on the libraries' declarations.
const files = pages.flatMap(({ folder, markdown }) =>
  [...projectOf(forTestHost(markdown, basePort)).files].map(([name, code]) => [`${folder}/${name}`, code] as const),
);
const together = compile(Object.fromEntries(files), { libraries: ALL_LIBRARIES });

test('the code of every page compiles', async () => void (await together));

for (const { page, markdown, folder } of rotation.shareOf(pages, ({ page }) => page))
  test(`the code of ${page} prints what the page says`, async () =>
    check(markdown, join(await together, 'dist', folder)));

for (const [mistake, code, message] of [
  ['a wrong type', "const count: number = 'one';", /TS2322/],
  ['a program that throws', "throw new Error('broken');", /broken/],
  ['another output', 'console.log(1); // → 2', /has printed:\n1/],
] as const)
  test(`the check finds ${mistake}`, () => assert.rejects(check(`\`\`\`ts\n${code}\n\`\`\``), message));
