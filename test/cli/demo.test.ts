/** Runs a short `scriptorium demo` as a process. It must end by itself, lose no write and leave no directory behind. */

import assert from 'node:assert/strict';
import { readdirSync } from 'node:fs';
import { test } from 'node:test';
import { reservePortBlock } from '../../src/net/free-ports.ts';
import { scriptorium } from '../../src/tools/cluster/command.ts';
import { temporaryDirectory } from '../harness/temporary.ts';

test('demo loses no write when it kills the leader, and removes its cluster', { timeout: 120_000 }, async () => {
  // The commands of other test files make directories with the same kind of name in the host's temporary directory.
  const parent = temporaryDirectory();
  Object.assign(process.env, { TMPDIR: parent });
  const { code, stdout, stderr } = await scriptorium(
    'demo',
    '--seconds',
    '4',
    '--base-port',
    String(await reservePortBlock()),
  );
  assert.equal(code, 0, stdout + stderr);
  assert.match(stderr, /kill -9 \d+ \(node \S+, the leader\)/);
  const countOf = (name: string): number =>
    Number(new RegExp(`^${name} +([\\d,]+)$`, 'm').exec(stdout)?.[1]?.replaceAll(',', ''));
  assert.ok(countOf('acknowledged') > 0);
  assert.equal(countOf('read back'), countOf('acknowledged'));
  const [, killed, leads] = /leader (\S+) killed, (\S+) leads/.exec(stdout)!;
  assert.notEqual(leads, killed);
  assert.deepEqual(
    readdirSync(parent).filter((name) => /^scriptorium-\w{6}$/.test(name)),
    [],
  );
});
