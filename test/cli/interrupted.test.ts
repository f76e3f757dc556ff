/** Sends SIGINT to commands that create a temporary cluster, and checks that they still remove the cluster. */

import assert from 'node:assert/strict';
import { once } from 'node:events';
import { existsSync, readdirSync } from 'node:fs';
import { before, describe, test } from 'node:test';
import { reservePortBlock } from '../../src/net/free-ports.ts';
import { temporaryDirectory } from '../harness/temporary.ts';
import { interrupted, start } from './program.ts';

describe('a command that receives SIGINT', () => {
  const folder = temporaryDirectory();
  const ports: string[] = [];
  before(async () => {
    ports.push('--base-port', String(await reservePortBlock()));
  });

  const load = ['--queue-depth', '1,512', '--seconds', '60'];
  const bench = ['bench', '--dir', folder, '--scribe-count', '1', '--allow-buffered', ...load];

  test('bench reports what it has measured, and removes its cluster', async () => {
    const { code, stdout } = await interrupted(/^\d+ s {2}1 of 2, queue depth 1: /, ...bench, ...ports);
    assert.equal(code, 1);
    assert.match(stdout, /^queue depth 1 +[\d,]+ .*[\d.]+ [µm]?s/m);
    assert.doesNotMatch(stdout, /^queue depth 512/m);
    assert.deepEqual(readdirSync(folder), []);
  });

  test('bench prints no report if it has measured nothing yet', async () => {
    const { code, stdout, stderr } = await interrupted(/^0 s {2}1 of 2/, ...bench, ...ports);
    assert.match(stderr, /^scriptorium: ABORTED: stopped before (any|the) load was measured/m);
    assert.deepEqual([code, stdout], [1, '']);
    assert.deepEqual(readdirSync(folder), []);
  });

  test('demo removes its cluster and prints no result', async () => {
    const { code, stdout, stderr } = await interrupted(/^1\/60 s /, 'demo', '--seconds', '60', ...ports);
    const [, directory = ''] = /^a replicated log .* in (\/.*)$/m.exec(stderr) ?? [];
    assert.match(
      stderr,
      /^scriptorium: ABORTED: (the demonstration was interrupted|stopped before the load was measured)/m,
    );
    assert.deepEqual([code, stdout], [1, '']);
    assert.notEqual(directory, '');
    assert.equal(existsSync(directory), false);
  });
});

test('bench finishes after SIGHUP if its output is redirected', async () => {
  const folder = temporaryDirectory();
  const child = start(
    ...`bench --workload journal --queue-depth 8 --block-size 4k --seconds 1 --warmup-seconds 0 --dir ${folder}`.split(
      ' ',
    ),
  );
  child.stderr!.once('data', () => child.kill('SIGHUP'));
  const [[, signal], output] = await Promise.all([once(child, 'close'), child.stdout!.toArray()]);
  assert.equal(signal, null);
  assert.match(output.join(''), /^queue depth 8 +4 KiB/m);
  assert.deepEqual(readdirSync(folder), []);
});
