/**
 * Type-checks the code on each page of the manual against the package, and runs its programs.
 * `PAGES=guides/shards,tutorial` restricts the test to the pages whose paths begin so.
 */
import assert from 'node:assert/strict';
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { test } from 'node:test';
import { reservePortBlock } from '../../src/net/free-ports.ts';
import { ALL_LIBRARIES, compile, movePorts, runNode } from '../cli/document-programs.ts';
import { ROOT } from '../harness/root.ts';
import { MANUAL } from './pages.ts';
import { projectOf } from './snippets.ts';

const basePort = await reservePortBlock();

async function check(markdown: string): Promise<void> {
  const { files, programs } = projectOf(movePorts(markdown, basePort));
  const folder = await compile(Object.fromEntries(files), { libraries: ALL_LIBRARIES });
  for (const name of programs) {
    const printed = await runNode(folder, join('dist', name.replace(/ts$/, 'js')));
    const promised = [...files.get(name)!.matchAll(/\/\/ → (.*)$/gm)].map(([, line]) => line!);
    const kept = printed.filter((line) => promised.includes(line));
    assert.deepEqual(kept, promised, `${name} has printed:\n${printed.join('\n')}`);
  }
}

const chosen = (process.env.PAGES ?? '').split(',');
for (const [page, markdown] of [...MANUAL, ['../README.md', readFileSync(join(ROOT, 'README.md'), 'utf8')] as const])
  if (chosen.some((start) => page.startsWith(start)) && projectOf(markdown).files.size > 0)
    test(`the code of ${page} compiles, and prints what the page says`, () => check(markdown));

for (const [mistake, code, message] of [
  ['a wrong type', "const count: number = 'one';", /TS2322/],
  ['a program that throws', "throw new Error('broken');", /broken/],
  ['another output', 'console.log(1); // → 2', /has printed:\n1/],
] as const)
  test(`the check finds ${mistake}`, { skip: 'PAGES' in process.env }, () =>
    assert.rejects(check(`\`\`\`ts\n${code}\n\`\`\``), message),
  );
