/** Runs the commands of README.md from top to bottom in one folder, and compares the tutorial with examples/seats. */
import assert from 'node:assert/strict';
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { test } from 'node:test';
import type { MachineClient } from 'scriptorium/machine';
import type Seats from '../../examples/seats/seats.ts';
import { reservePortBlock } from '../../src/net/free-ports.ts';
import { ROOT } from '../harness/root.ts';
import { temporaryDirectory } from '../harness/temporary.ts';
import { fileOn } from '../manual/snippets.ts';
import { linkPackage, stepsIn, walkThrough } from './document-programs.ts';

test('the commands of README.md print what it says', async () => {
  const folder = temporaryDirectory();
  linkPackage(folder);
  // The npm commands only build and install, so they are left out. e2e/install.test.ts tests the installation.
  await walkThrough('README.md', folder, await reservePortBlock(), (script) => script.replace(/^npm .*$/gm, ''));
});

test('the store of `new --store` is the store of the guide', () => {
  const written = readFileSync(join(ROOT, 'examples/log-starter/durable-map.ts'), 'utf8');
  assert.equal(written.replace(/.*\n/, '// durable-map.ts\n'), fileOn('guides/replicated-log.md', 'durable-map.ts'));
});

// The reservation service of examples/seats is the one that the tutorial builds and runs.

/** Returns a file of examples/seats without the comment in its first line, which the tutorial does not show. */
const sourceOf = (name: string): string => readFileSync(join(ROOT, 'examples/seats', name), 'utf8').replace(/.*\n/, '');

test('the machine and the server of the tutorial need no cast', () => {
  const code = (sourceOf('seats.ts') + sourceOf('server.ts')).replace(/\/\/ .*|\/\*.*?\*\//g, '');
  assert.doesNotMatch(code, /(?<!import \* )\b(as|any)\b|[\w)\]]!(?!=)/);
});

test('the files of the tutorial equal those of examples/seats', () => {
  const saved = stepsIn('docs/tutorial.md').filter(({ file }) => file?.endsWith('.ts'));
  assert.deepEqual(
    saved.map(({ text }) => text),
    ['seats.ts', 'seats.test.ts', 'server.ts', 'version-2/seats.ts'].map(sourceOf),
  );
});

/** Never called: the build fails if one of these mistakes compiles. */
void (async ({ commands, queries }: MachineClient<typeof Seats>) => {
  // @ts-expect-error A seat is a string.
  await commands.hold({ seat: 1, user: 'ada' });
  // @ts-expect-error The user is missing.
  await commands.buy({ seat: 'A1' });
  // @ts-expect-error Only a timer runs it.
  await commands.expire('A1');
  // @ts-expect-error Version 1 has no prices.
  return (await queries.view()).A1?.price;
});
