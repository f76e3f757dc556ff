/** README.md works from top to bottom in one folder, and prints what it says. */
import { symlinkSync } from 'node:fs';
import { join } from 'node:path';
import { test } from 'node:test';
import { reservePortBlock } from '../../src/net/free-ports.ts';
import { linkDependencies, linkPackage, walkThrough } from './document-programs.ts';
import { temporary } from './program.ts';

test('README.md does what it says', async (context) => {
  const folder = temporary();
  context.after(() => folder.remove());
  linkPackage(folder.path);
  linkDependencies(folder.path, ['hono', '@hono/node-server', 'zod', 'typescript', '@types/node']);
  symlinkSync('../typescript/bin/tsc', join(folder.path, 'node_modules', '.bin', 'tsc'));
  // The lines with npm build and install, which e2e/install.test.ts tries with the tutorial.
  await walkThrough('README.md', folder.path, await reservePortBlock(), (script) => script.replace(/^npm .*$/gm, ''));
});
