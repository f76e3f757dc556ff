/** `certificate` and the certificates that `init` makes. What they do to files is in test/ops/operator/certificates.test.ts. */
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

  test('init makes them where a scribe is on another host, and says what it means to have none', async () => {
    const scribes = ['--scribe', 'a=db-1.example:7101'];
    await succeed('init', '--dir', cluster, ...scribes);
    for (const directory of [join(cluster, 'a', 'tls'), join(cluster, 'tls')])
      assert.deepEqual(readdirSync(directory).sort(), ['ca.crt', 'revoked', 'tls.crt', 'tls.key']);

    const open = await scriptorium('init', '--dir', join(folder, 'open'), ...scribes, '--insecure');
    assert.match(open.stderr, /no certificates: .*--insecure/);
    assert.equal(existsSync(join(folder, 'open', 'ca')), false);
  });

  test('a client gets one, which is withdrawn in the directory of every server', async () => {
    await certificate('client', 'app', '--host', 'app.example');
    await certificate('revoke', 'client/app');
    const list = await certificate('list');
    assert.match(list, /^scribe\/a .* valid +db-1\.example$/m);
    assert.match(list, /^client\/app .* withdrawn +app\.example$/m);
    assert.match(readFileSync(join(cluster, 'a', 'tls', 'revoked'), 'utf8'), /^[0-9A-F]+ # client\/app\n$/);
  });

  test('the authority is replaced in three commands', async () => {
    await certificate('replace-ca');
    assert.match(await certificate('renew', '--all'), /^renewed scribe\/a /m);
    await certificate('replace-ca', '--finish');
    const bundle = readFileSync(join(cluster, 'a', 'tls', 'ca.crt'), 'utf8');
    assert.equal(bundle.match(/BEGIN CERTIFICATE/g)?.length, 1);
  });
});
