/**
 * Runs `scriptorium certificate` and `scriptorium init` as processes. The tests share one cluster directory, in order.
 * test/ops/operator/certificates.test.ts checks the files in more detail.
 */
import assert from 'node:assert/strict';
import { existsSync, readdirSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { describe, test } from 'node:test';
import { scriptorium } from '../../src/tools/cluster/command.ts';
import { temporaryDirectory } from '../harness/temporary.ts';
import { succeed } from './program.ts';

describe('certificates', () => {
  const folder = temporaryDirectory();
  const cluster = join(folder, 'cluster');
  const file = join(cluster, 'cluster.json');
  const certificate = (...args: readonly string[]): Promise<string> =>
    succeed('certificate', ...args, '--cluster', file);

  const scribes = ['--scribe', 'a=db-1.example:7101'];

  test('init creates certificates when a scribe is on another host', async () => {
    await succeed('init', '--dir', cluster, ...scribes);
    for (const directory of [join(cluster, 'a', 'tls'), join(cluster, 'tls')])
      assert.deepEqual(readdirSync(directory).sort(), ['ca.crt', 'revoked', 'tls.crt', 'tls.key']);
  });

  test('init --insecure creates no certificates and warns about it', async () => {
    const open = await scriptorium('init', '--dir', join(folder, 'open'), ...scribes, '--insecure');
    assert.match(open.stderr, /no certificates: .*--insecure/);
    assert.equal(existsSync(join(folder, 'open', 'ca')), false);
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
