/** README.md and the tutorial work from top to bottom in one folder, and print what they say. */
import { symlinkSync } from 'node:fs';
import { join } from 'node:path';
import { test } from 'node:test';
import { reservePortBlock } from '../../src/net/free-ports.ts';
import { linkDependencies, linkPackage, walkThrough } from './document-programs.ts';
import { temporary } from './program.ts';

for (const document of ['README.md', 'docs/tutorial.md'])
  test(`${document} does what it says`, { timeout: 120_000 }, async (context) => {
    const folder = temporary();
    context.after(() => folder.remove());
    linkPackage(folder.path);
    linkDependencies(folder.path, ['hono', '@hono/node-server', 'zod', 'typescript', '@types/node']);
    symlinkSync('../typescript/bin/tsc', join(folder.path, 'node_modules', '.bin', 'tsc'));
    // The lines with npm build and install, which `npm run e2e -- install` tries.
    await walkThrough(document, folder.path, await reservePortBlock(), (script) => script.replace(/^npm .*$/gm, ''));
  });
