/** Runs a client and an embedded log under Bun and Deno. */
import assert from 'node:assert/strict';
import { after, test } from 'node:test';
import { createCluster, startCluster } from '../harness/cluster.ts';
import { missing } from '../harness/missing.ts';
import { temporaryDirectory } from '../harness/temporary.ts';
import { outputOf, program, SMALL_CLUSTER } from './programs.ts';

const DENO = ['deno', 'run', '--no-lock', '--allow-net', '--allow-read', '--allow-env', '--allow-sys'];
const RUNTIMES = { Bun: ['bun'], Deno: [...DENO, '--allow-ffi', '--allow-write'] };
const needs = (command: string) => ({ skip: missing(command) });

// Both runtimes use the same clusters, each with a log of its own.
const plain = await startCluster(SMALL_CLUSTER);
after(() => plain.end());
const secure = await startCluster({ ...SMALL_CLUSTER, tls: true });
after(() => secure.end());
const other = await createCluster({ scribes: 1, workers: 0, tls: true });
after(() => other.end());
const ownCertificate = await secure.certify('client', 'own');
const foreignCertificate = await other.certify('client', 'foreign');

for (const [name, run] of Object.entries(RUNTIMES)) {
  const client = (...args: string[]) => outputOf(...(name === 'Deno' ? DENO : run), program('client.mjs'), ...args);

  test(`a client under ${name} appends and reads records`, needs(run[0]!), async () => {
    assert.equal(await client((await plain.leader()).address, name), 'ok');
  });

  test(`a client under ${name} connects with TLS only to the cluster of its certificate`, needs(run[0]!), async () => {
    const { address } = await secure.leader();
    assert.equal(await client(address, name, ownCertificate), 'ok');
    const said = await client(address, name, foreignCertificate);
    assert.match(said, /unknown authority/);
    assert.doesNotMatch(said, /refused: /, 'the client has read a message of a server that it does not trust');
  });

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
