/** Runs a client and an embedded log under Bun and Deno. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { createCluster, withCluster } from '../harness/cluster.ts';
import { missing } from '../harness/missing.ts';
import { temporaryDirectory } from '../harness/temporary.ts';
import { outputOf, program, SMALL_CLUSTER } from './programs.ts';

const DENO = ['deno', 'run', '--no-lock', '--allow-net', '--allow-read', '--allow-env', '--allow-sys'];
const RUNTIMES = { Bun: ['bun'], Deno: [...DENO, '--allow-ffi', '--allow-write'] };
const needs = (command: string) => ({ skip: missing(command) });

for (const [name, run] of Object.entries(RUNTIMES)) {
  const client = (...args: string[]) => outputOf(...(name === 'Deno' ? DENO : run), program('client.mjs'), ...args);

  test(`a client under ${name} appends and reads records`, needs(run[0]!), () =>
    withCluster(SMALL_CLUSTER, async (cluster) => {
      assert.equal(await client((await cluster.leader()).address, 'log'), 'ok');
    }),
  );

  test(`a client under ${name} connects with TLS only to the cluster of its certificate`, needs(run[0]!), (context) =>
    withCluster({ ...SMALL_CLUSTER, tls: true }, async (cluster) => {
      const { address } = await cluster.leader();
      assert.equal(await client(address, 'log', await cluster.certify('client', 'own')), 'ok');
      const other = await createCluster({ scribes: 1, workers: 0, tls: true });
      context.after(() => other.end());
      const said = await client(address, 'log', await other.certify('client', 'foreign'));
      assert.match(said, /unknown authority/);
      assert.doesNotMatch(said, /refused: /, 'the client has read a message of a server that it does not trust');
    }),
  );

  test(`an embedded log under ${name} keeps its records`, needs(run[0]!), async () => {
    assert.match(await outputOf(...run, program('journal.mjs'), temporaryDirectory()), /^ok fdatasync /);
  });

  test(`startNode refuses to run a server under ${name}`, needs(run[0]!), async () => {
    assert.match(await outputOf(...run, program('scribe.mjs')), new RegExp(`^BAD_OPTION ${name} can be a client`));
  });
}

test('a journal under Deno names the permission that it lacks', needs('deno'), async () => {
  const said = await outputOf(...DENO, '--allow-write', program('journal.mjs'), temporaryDirectory());
  assert.match(said, /^NOT_BUILT .*--allow-ffi/);
});
