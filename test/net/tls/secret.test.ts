/** Tests TLS from a shared secret: the derived authority, queries between peers, and renewal. */
import assert from 'node:assert/strict';
import { createHash, X509Certificate } from 'node:crypto';
import { once } from 'node:events';
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { test } from 'node:test';
import { silentLogger } from '../../../src/base/log.ts';
import { openStream } from '../../../src/net/links/transport/open-stream.ts';
import { openPort } from '../../../src/net/port.ts';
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

const NEXT = 'b'.repeat(32);
const HOLDERS = { old: [SECRET], both: [NEXT, SECRET], new: [NEXT] } as const;

for (const isNative of [false, true])
  test(`two sides connect if they have a secret in common, with the TLS of ${isNative ? 'the addon' : 'Node.js'}`, async () => {
    const securityWith = async ([given, previous]: readonly string[]) =>
      await (await Secret.from(given!, previous)).securityOf(NAME, [], silentLogger);
    const refused: string[] = [];
    for (const [acceptor, accepting] of Object.entries(HOLDERS)) {
      const connected = (socket: { end(text: string): unknown }): void => void socket.end('yes');
      const port = await openPort({
        ...{ host: '127.0.0.1', port: 0, capacity: 9, hasLoginTimeout: false, admitsScribes: true },
        security: await securityWith(accepting),
        connected,
        connectedNatively: connected,
        refusal: () => 'no',
      });
      for (const [dialler, dialling] of Object.entries(HOLDERS)) {
        const socket = openStream(`127.0.0.1:${port.port}`, (await securityWith(dialling)).credentials, isNative);
        if ((await once(socket, 'data').then(String, String)) !== 'yes') refused.push(`${dialler} to ${acceptor}`);
        socket.destroy();
      }
      await port.close();
    }
    assert.deepEqual(refused, ['new to old', 'old to new']);
  });

test('a peer query reports why a blank peer has refused its certificate, and the peer raises an alarm', async (context) => {
  const security = await securityOf(SECRET);
  const port = await answerPeers({ host: '127.0.0.1', port: 0, security }, () => assert.fail());
  context.after(() => port.close());
  // This caller trusts the peer, but has a certificate from another secret.
  const caller = await securityOf(NEXT);
  const files = await (await Secret.from(NEXT)).issue({ name: NAME, hosts: [], days: 1 });
  caller.credentials.replace({ ...files, bundle: files.bundle + security.credentials.authorities.join('') });
  const answer = await ask({ scribeId: 'a', address: `127.0.0.1:${port.port}` }, caller);
  assert.match(JSON.stringify(answer), /has refused this caller: its certificate is not of this secret/);
  assert.match(security.credentials.alarms[0]!.message, /^a caller at 127\.0\.0\.1 .*not of this secret/);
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
