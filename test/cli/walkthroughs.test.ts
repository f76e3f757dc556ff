/** README.md works from top to bottom in one folder, and prints what it says. */
import { symlinkSync } from 'node:fs';
import { join } from 'node:path';
import { test } from 'node:test';
import { reservePortBlock } from '../../src/net/free-ports.ts';
import { temporaryDirectory } from '../harness/temporary.ts';
import { linkDependencies, linkPackage, walkThrough } from './document-programs.ts';

test('README.md does what it says', async () => {
  const folder = temporaryDirectory();
  linkPackage(folder);
  linkDependencies(folder, ['hono', '@hono/node-server', 'zod', 'typescript', '@types/node']);
  symlinkSync('../typescript/bin/tsc', join(folder, 'node_modules', '.bin', 'tsc'));
  // The lines with npm build and install, which e2e/install.test.ts tries with the tutorial.
  await walkThrough('README.md', folder, await reservePortBlock(), (script) => script.replace(/^npm .*$/gm, ''));
});
