/** README.md works from top to bottom in one folder, and prints what it says. */
import assert from 'node:assert/strict';
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { test } from 'node:test';
import type { MachineClient } from 'scriptorium/machine';
import type Seats from '../../examples/seats/seats.ts';
import { reservePortBlock } from '../../src/net/free-ports.ts';
import { ROOT } from '../harness/root.ts';
import { temporaryDirectory } from '../harness/temporary.ts';
import { linkPackage, stepsIn, walkThrough } from './document-programs.ts';

test('README.md does what it says', async () => {
  const folder = temporaryDirectory();
  linkPackage(folder);
  // The lines with npm build and install, which e2e/install.test.ts tries with the tutorial.
  await walkThrough('README.md', folder, await reservePortBlock(), (script) => script.replace(/^npm .*$/gm, ''));
});

// The reservation service of examples/seats is the one that the tutorial builds and runs.

/** Without the comment in its first line. */
const sourceOf = (name: string): string => readFileSync(join(ROOT, 'examples/seats', name), 'utf8').replace(/.*\n/, '');

test('the machine and the server of the tutorial need no cast', () => {
  const code = (sourceOf('seats.ts') + sourceOf('server.ts')).replace(/\/\/ .*|\/\*.*?\*\//g, '');
  assert.doesNotMatch(code, /\b(as|any)\b|[\w)\]]!(?!=)/);
});

test('the tutorial has these files', () => {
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
