/**
 * Runs the subcommands of `scriptorium certificate`. The tests share one cluster directory, in order.
 * test/ops/operator/certificates.test.ts checks the files in more detail.
 */
import assert from 'node:assert/strict';
import { readdirSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { describe, test } from 'node:test';
import { temporaryDirectory } from '../harness/temporary.ts';
import { succeedHere } from './in-process.ts';

describe('certificates', () => {
  const folder = temporaryDirectory();
  const cluster = join(folder, 'cluster');
  const certificate = (...args: readonly string[]): Promise<string> =>
    succeedHere('certificate', ...args, '--dir', cluster);

  test("init makes an authority and the operator's certificate, without a cluster", async () => {
    await certificate('init');
    assert.deepEqual(readdirSync(cluster).sort(), ['ca', 'tls']);
    assert.deepEqual(readdirSync(join(cluster, 'tls')).sort(), ['ca.crt', 'revoked', 'tls.crt', 'tls.key']);
  });

  test('a node gets a certificate for each of its servers', async () => {
    await certificate('node', 'n');
    await certificate('scribe', 'a', '--host', 'db-1.example');
    assert.deepEqual(readdirSync(join(cluster, 'n', 'tls')).sort(), ['scribe', 'worker']);
  });

  test("a revoked client certificate is listed as withdrawn and recorded in the scribe's directory", async () => {
    await certificate('client', 'app', '--host', 'app.example');
    await certificate('revoke', 'client/app');
    const list = await certificate('list');
    assert.match(list, /^scribe\/a .* valid +db-1\.example$/m);
    assert.match(list, /^client\/app .* withdrawn +app\.example$/m);
    assert.match(readFileSync(join(cluster, 'a', 'tls', 'revoked'), 'utf8'), /^[0-9A-F]+ # client\/app\n$/);
  });

  test('replace-ca, renew and replace-ca --finish leave a single certificate authority', async () => {
    await certificate('replace-ca');
    assert.match(await certificate('renew', '--all'), /^renewed scribe\/a /m);
    await certificate('replace-ca', '--finish');
    const bundle = readFileSync(join(cluster, 'a', 'tls', 'ca.crt'), 'utf8');
    assert.equal(bundle.match(/BEGIN CERTIFICATE/g)?.length, 1);
  });
});
