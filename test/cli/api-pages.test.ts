/**
 * The pages in docs/api: the blocks of a page are one program, which prints what the comments `// →` say; and everything
 * that an entry point of the package offers is on its page.
 */

import assert from 'node:assert/strict';
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { after, before, describe, test } from 'node:test';
import { reservePortBlock } from '../../src/tools/cluster/ports.ts';
import { compile, programsIn, ROOT, runProgram } from './document-programs.ts';
import { temporary } from './program.ts';

const PAGES = { machine: 'scriptorium/machine', journal: 'scriptorium/journal', scriptorium: 'scriptorium' } as const;
/** Methods that only a worker calls on its own clients. */
const INTERNAL = ['Client.passOn', 'Client.closeWhenIdle'];

const pathOf = (page: string): string => `docs/reference/api/${page}.md`;

/** What a page says that its program prints, a line each. */
const promised = (program: string): string[] => [...program.matchAll(/\/\/ → (.*)$/gm)].map(([, line]) => line!);

/** Exported values, and the public methods and accessors of exported classes as `Class.name`. */
function offered(module: object): string[] {
  return Object.entries(module).flatMap(([name, value]) => {
    if (typeof value !== 'function' || !Object.hasOwn(value, 'prototype')) return [name];
    const members = Object.getOwnPropertyNames(value.prototype).filter((member) => member !== 'constructor');
    return [name, ...members.map((member) => `${name}.${member}`)];
  });
}

describe('the API pages', { timeout: 120_000 }, () => {
  const folder = temporary();
  const programs = Object.fromEntries(Object.keys(PAGES).map((page) => [page, programsIn(pathOf(page)).join('\n')]));
  after(() => folder.remove());

  before(async () => {
    const [counter] = programsIn(pathOf('machine'));
    await compile(folder.path, await reservePortBlock(), { ...programs, counter: counter! });
  });

  for (const [page, entryPoint] of Object.entries(PAGES)) {
    test(`${page}.md prints what it says`, async () => {
      const lines = promised(programs[page]!);
      assert.ok(lines.length > 0);
      assert.deepEqual((await runProgram(folder.path, page)).trimEnd().split('\n'), lines);
    });

    test(`${page}.md names everything that ${entryPoint} offers`, async () => {
      const text = readFileSync(join(ROOT, pathOf(page)), 'utf8');
      const missing = offered(await import(entryPoint)).filter((name) => {
        const word = name.slice(name.indexOf('.') + 1);
        return !INTERNAL.includes(name) && !new RegExp(`\\b${word}\\b`).test(text);
      });
      assert.deepEqual(missing, []);
    });
  }
});
