/** Bun and Deno as clients, and with a journal. */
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

  test(`${name} is a client`, needs(run[0]!), () =>
    withCluster(SMALL_CLUSTER, async (cluster) => {
      assert.equal(await client((await cluster.leader()).address, 'log'), 'ok');
    }),
  );

  test(`${name} is a client with certificates, and trusts no other cluster`, needs(run[0]!), (context) =>
    withCluster({ ...SMALL_CLUSTER, tls: true }, async (cluster) => {
      const { address } = await cluster.leader();
      assert.equal(await client(address, 'log', await cluster.certify('client', 'own')), 'ok');
      const other = await createCluster({ scribes: 1, workers: 0, tls: true });
      context.after(() => other.end());
      const said = await client(address, 'log', await other.certify('client', 'foreign'));
      assert.match(said, /unknown authority/);
      assert.doesNotMatch(said, /refused: /, 'it has listened to the server');
    }),
  );

  test(`${name} keeps a journal, and refuses to be a server`, needs(run[0]!), async () => {
    assert.match(await outputOf(...run, program('journal.mjs'), temporaryDirectory()), /^ok fdatasync /);
    assert.match(await outputOf(...run, program('scribe.mjs')), new RegExp(`^BAD_OPTION ${name} can be a client`));
  });
}

test('Deno names the permission that the journal lacks', needs('deno'), async () => {
  const said = await outputOf(...DENO, '--allow-write', program('journal.mjs'), temporaryDirectory());
  assert.match(said, /^NOT_BUILT .*--allow-ffi/);
});
