/** Tests TLS from a shared secret: the derived authority, queries between peers, and renewal. */
import assert from 'node:assert/strict';
import { createHash, X509Certificate } from 'node:crypto';
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { test } from 'node:test';
import { silentLogger } from '../../../src/base/log.ts';
import { Secret } from '../../../src/net/tls/secret.ts';
import { type Answer, answerOf } from '../../../src/ops/bootstrap/forming.ts';
import { answerPeers, ask, NO_CLUSTER } from '../../../src/ops/bootstrap/peer-query.ts';
import { temporaryDirectory } from '../../harness/temporary.ts';

const scratch = temporaryDirectory();

const SECRET = 'a'.repeat(32);
const NAME = { clusterId: NO_CLUSTER, role: 'scribe', id: 'a' } as const;

function secretOf(text: string): Promise<Secret> {
  writeFileSync(join(scratch, 'token'), text);
  return Secret.read(join(scratch, 'token'));
}

const securityOf = async (text: string) => await (await secretOf(text)).securityOf(NAME, [], silentLogger);

test('a short secret is refused', () => assert.rejects(secretOf(`${SECRET.slice(1)}\n`), /31 bytes/));

test('the authority of a secret is the same in every version', async () => {
  const { bundle } = await (await secretOf(SECRET)).issue({ name: NAME, hosts: [], days: 1 });
  const key = new X509Certificate(bundle).publicKey.export({ type: 'spki', format: 'der' });
  assert.equal(
    createHash('sha256').update(key).digest('hex'),
    '5e7ac59a3b81048921e0beb9c951954b3530fc60715dba3d5fd52c7c0fa2de59',
  );
});

test('a peer query accepts only a well-formed answer from the named peer with the same secret', async (context) => {
  const security = await securityOf(SECRET);
  let answer: Answer;
  const port = await answerPeers({ host: '127.0.0.1', port: 0, security }, () => answer);
  context.after(() => port.close());
  const peer = { scribeId: 'a', address: `127.0.0.1:${port.port}` };
  const blank = { storageUuid: '1'.repeat(32), sinceMillis: 1, bootstrapPromises: [] };
  answer = answerOf(peer, blank);
  assert.deepEqual(await ask(peer, await securityOf(`${SECRET}\n`)), { ...answer, localHost: '127.0.0.1' });
  assert.match(JSON.stringify(await ask(peer, await securityOf(`${SECRET}b`))), /silent.*not of this secret/);
  assert.match(JSON.stringify(await ask({ ...peer, scribeId: 'b' }, security)), /silent.*scribe a is there/);
  answer = answerOf(peer, { ...blank, storageUuid: 'none' });
  assert.equal((await ask(peer, security)).kind, 'silent');
});

test('a server renews its certificate after a day', async (context) => {
  const day = 24 * 3600 * 1000;
  context.mock.timers.enable({ apis: ['setTimeout', 'Date'], now: Date.now() });
  const { credentials } = await securityOf(SECRET);
  const before = credentials.endsMillis;
  const renewed = new Promise<void>((resolve) => credentials.onChange(resolve));
  context.mock.timers.tick(day);
  await renewed;
  assert.equal(credentials.endsMillis, before + day);
});
