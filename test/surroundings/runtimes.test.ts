/** Bun and Deno, where they are on the PATH. */
import assert from 'node:assert/strict';
import { spawnSync } from 'node:child_process';
import { test } from 'node:test';
import { withCluster } from '../harness/cluster.ts';
import { temporaryDirectory } from '../storage/temporary.ts';
import { outputOf, program, SMALL_CLUSTER } from './programs.ts';

const DENO = ['deno', 'run', '--no-lock', '--allow-net', '--allow-read', '--allow-env', '--allow-sys'];
const RUNTIMES = { Bun: ['bun'], Deno: [...DENO, '--allow-ffi', '--allow-write'] };
const needs = (command: string) => ({ skip: spawnSync('which', [command]).status !== 0 && `${command} is absent` });

for (const [name, run] of Object.entries(RUNTIMES)) {
  test(`${name} is a client`, needs(run[0]!), () =>
    withCluster(SMALL_CLUSTER, async (cluster) => {
      const { address } = await cluster.leader();
      assert.equal(await outputOf(...(name === 'Deno' ? DENO : run), program('client.mjs'), address, 'log'), 'ok');
    }),
  );

  test(`${name} is a client with certificates, and trusts no other cluster`, needs(run[0]!), () =>
    withCluster({ ...SMALL_CLUSTER, tls: true }, async (cluster) => {
      const { address } = await cluster.leader();
      const client = [...run, program('client.mjs'), address, 'log'];
      assert.equal(await outputOf(...client, await cluster.certify('client', 'own')), 'ok');
      await withCluster({ ...SMALL_CLUSTER, tls: true }, async (other) => {
        const said = await outputOf(...client, await other.certify('client', 'foreign'));
        assert.match(said, /unknown authority/);
        assert.doesNotMatch(said, /refused: /, 'it has listened to the server');
      });
    }),
  );

  test(`${name} keeps a journal, and refuses to be a server`, needs(run[0]!), async () => {
    assert.match(await outputOf(...run, program('journal.mjs'), temporaryDirectory()), /^ok /);
    assert.match(await outputOf(...run, program('scribe.mjs')), new RegExp(`^BAD_OPTION ${name} can be a client`));
  });
}

test('Deno names the permission that the journal lacks', needs('deno'), async () => {
  const said = await outputOf(...DENO, '--allow-write', program('journal.mjs'), temporaryDirectory());
  assert.match(said, /^NOT_BUILT .*--allow-ffi/);
});
