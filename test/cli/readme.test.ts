/** The programs in README.md, compiled against the package as it is installed and run as they stand there. */

import assert from 'node:assert/strict';
import { once } from 'node:events';
import { join } from 'node:path';
import { after, before, describe, test } from 'node:test';
import { reservePortBlock } from '../../src/tools/cluster/ports.ts';
import { compile, programsIn, runProgram } from './document-programs.ts';
import { firstLine, start, temporary } from './program.ts';

const NAMES = ['first', 'counter', 'client', 'worker', 'orders'];

describe('the README', { timeout: 120_000 }, () => {
  const folder = temporary();
  let port = 0;
  const run = (name: string): Promise<string> => runProgram(folder.path, name);
  after(() => folder.remove());

  before(async () => {
    port = await reservePortBlock();
    const programs = programsIn('README.md');
    assert.equal(programs.length, NAMES.length);
    await compile(folder.path, port, Object.fromEntries(NAMES.map((name, position) => [name, programs[position]!])));
  });

  test('a cluster on its state machine serves its client and its worker', async () => {
    const machine = ['--machine', join(folder.path, 'counter.js')];
    const dev = start('dev', '--dir', join(folder.path, 'counter'), '--base-port', String(port), ...machine);
    try {
      await firstLine(dev);
      assert.match(await run('client'), /^entry \d+ made it 5, and now it is 8$/m);
      assert.match(await run('worker'), /^the total is 13$/m);
    } finally {
      dev.kill('SIGTERM');
      await once(dev, 'close');
    }
  });

  test('its orders are handled once, also by the next process', async () => {
    assert.equal(await run('orders'), '1: order 1\n2: order 2\n3: order 3\n');
    assert.equal(await run('orders'), '4: order 1\n5: order 2\n6: order 3\n');
  });
});
