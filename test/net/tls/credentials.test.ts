/** Tests which certificates `Credentials` refuses, what happens when they expire, and signatures of code. */

import assert from 'node:assert/strict';
import { X509Certificate } from 'node:crypto';
import { readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { type TestContext, test } from 'node:test';
import { idleClock, systemClock } from '../../../src/base/clock.ts';
import { silentLogger } from '../../../src/base/log.ts';
import { selectTransport } from '../../../src/net/links/transport/select.ts';
import { hasOwnIssuer, signCode, whyNotSigned } from '../../../src/net/tls/code-signature.ts';
import { Credentials } from '../../../src/net/tls/credentials.ts';
import { createAuthority } from '../../../src/net/tls/issue.ts';
import { certificatesIn } from '../../../src/net/tls/signatures.ts';
import { runCommand } from '../../../src/tools/cluster/command.ts';
import { missing } from '../../harness/missing.ts';
import { temporaryDirectory } from '../../harness/temporary.ts';
import { CLUSTER, LinkNode } from '../links/link-nodes.ts';
import { certified, newAuthority } from './certified.ts';

const DAY_MILLIS = 24 * 3600 * 1000;
const bad = (message: RegExp) => ({ code: 'BAD_CERTIFICATE', message });

test('N10: opening credentials checks the validity period of the certificate and of its authority', async (context) => {
  const directory = await certified(await createAuthority(CLUSTER, 2), {});
  const { endsMillis } = await open(context, directory);
  assert.ok(endsMillis < Date.now() + 3 * DAY_MILLIS, 'the authority ends before the certificate');
  for (const [days, reason] of [
    [-1, /tls.crt is not valid before/],
    [3, /the authority CN=Scriptorium .* expired on/],
    [31, /tls.crt expired on.*certificate renew/],
  ] as const) {
    const clock = context.mock.method(systemClock, 'wallMillis', () => Date.now() + days * DAY_MILLIS);
    await assert.rejects(Credentials.open(directory, silentLogger), bad(reason));
    clock.mock.restore();
  }
});

test('N10: a server refuses to use a certificate that its peers would refuse', async (context) => {
  const authority = await newAuthority();
  const server = { clusterId: CLUSTER, role: 'scribe', id: 'a' } as const;
  const withdrawn = await certified(authority, server);
  (await open(context, withdrawn)).checkServes(server);
  writeFileSync(join(withdrawn, 'revoked'), new X509Certificate(readFileSync(join(withdrawn, 'tls.crt'))).serialNumber);
  for (const [directory, reason] of [
    [withdrawn, /withdrawn/],
    [
      await certified(authority, { ...server, role: 'admin' }),
      /is for admin a; run `scriptorium certificate scribe a`/,
    ],
    [await certified(authority, { ...server, id: 'b' }), /is for scribe b/],
    [await certified(authority, { ...server, clusterId: '9'.repeat(32) }), /for the cluster 9999/],
    [await certified(authority, server, [await newAuthority()]), /not in ca.crt/],
  ] as const) {
    const credentials = await open(context, directory);
    assert.throws(() => credentials.checkServes(server), bad(reason));
  }
});

test('N10: an intermediate authority works only together with its root', {
  skip: missing('openssl'),
}, async (context) => {
  const folder = temporaryDirectory();
  const make = async (name: string, ...signer: readonly string[]) => {
    const certificate = join(folder, name);
    const key = join(folder, `${name}.key`);
    const kind = ['-x509', '-nodes', '-newkey', 'ec', '-pkeyopt', 'ec_paramgen_curve:P-256'];
    await runCommand('openssl', 'req', ...kind, '-subj', `/CN=${name}`, '-out', certificate, '-keyout', key, ...signer);
    return { certificate: readFileSync(certificate, 'utf8'), key: readFileSync(key, 'utf8') };
  };
  const root = await make('root');
  const team = await make('team', '-CA', join(folder, 'root'), '-CAkey', join(folder, 'root.key'));
  for (const bundle of [[team], [await newAuthority(), team]])
    await assert.rejects(open(context, certified(team, {}, bundle)), bad(/CN=team without its root; add .* CN=root/));
  const node = async (role: 'scribe' | 'worker', key: string): Promise<LinkNode> => {
    const credentials = await open(context, certified(team, { role, id: `node-${key}` }, [team, root]));
    const made = new LinkNode({
      transport: await selectTransport('auto', { credentials, insecure: false }),
      role,
      key,
    });
    context.after(() => made.links.close());
    return made;
  };
  const scribe = await node('scribe', 'a0');
  const worker = await node('worker', 'b0');
  worker.want(await scribe.listen());
  await worker.untilCount('up', 1);
});

for (const [what, authorityDays, days] of [
  ['certificate', 100, 31],
  ['authority', 2, 3],
] as const)
  test(`N10: a link closes and cannot reopen when its ${what} expires`, async (context) => {
    const timers: (() => void)[] = [];
    context.mock.method(idleClock, 'setTimer', (_millis: number, callback: () => void) => {
      timers.push(callback);
      return () => {};
    });
    const authority = await createAuthority(CLUSTER, authorityDays);
    const node = async (role: 'scribe' | 'worker', key: string): Promise<LinkNode> => {
      const credentials = await open(context, await certified(authority, { role, id: `node-${key}` }));
      const made = new LinkNode({
        transport: await selectTransport('auto', { credentials, insecure: false }),
        role,
        key,
      });
      context.after(() => made.links.close());
      return made;
    };
    const scribe = await node('scribe', 'a0');
    const worker = await node('worker', 'b0');
    worker.want(await scribe.listen());
    await Promise.all([scribe.untilCount('up', 1), worker.untilCount('up', 1)]);
    context.mock.method(systemClock, 'wallMillis', () => Date.now() + days * DAY_MILLIS);
    for (const fire of timers.splice(0)) fire();
    await scribe.untilCount('down', 1);
    await scribe.until(() => scribe.logged.some((line) => line.includes('expired on')));
    assert.equal(scribe.count('up'), 1);
  });

// Signatures of code. Only a worker's signature is valid, and it stays valid after the certificate expires.

const CODE = Buffer.from('export default 1');
const authority = await newAuthority();

async function open(context: TestContext, directory: string | Promise<string>): Promise<Credentials> {
  const credentials = await Credentials.open(await directory, silentLogger);
  context.after(() => credentials.close());
  return credentials;
}

test('a code signature is valid only for unchanged code that a worker of this cluster has signed', async (context) => {
  const reader = await open(context, certified(authority, { role: 'worker', id: 'w2' }));
  const signedBy = async (...whom: Parameters<typeof certified>) =>
    signCode(await open(context, certified(...whom)), CODE);
  const good = await signedBy(authority, { role: 'worker' });
  assert.equal(whyNotSigned(reader, CODE, good), null);
  assert.match(`${whyNotSigned(reader, Buffer.from('export default 2'), good)}`, /wrong/);
  assert.match(`${whyNotSigned(reader, CODE, '')}`, /not signed/);
  for (const role of ['scribe', 'client', 'admin'] as const)
    assert.match(`${whyNotSigned(reader, CODE, await signedBy(authority, { role }))}`, /not a worker/);
  const foreign = await signedBy(authority, { role: 'worker', clusterId: 'c2'.repeat(16) });
  assert.match(`${whyNotSigned(reader, CODE, foreign)}`, /for the cluster/);
  const selfMade = await signedBy(await newAuthority(), { role: 'worker' });
  assert.match(`${whyNotSigned(reader, CODE, selfMade)}`, /not in ca\.crt/);
});

test('a scribe cannot forge a code signature by issuing a certificate for a worker', async (context) => {
  const reader = await open(context, certified(authority, { role: 'worker' }));
  const { settings } = await open(context, certified(authority, { role: 'scribe' }));
  const forged = await certified({ certificate: `${settings.cert}`, key: `${settings.key}` }, { role: 'worker' });
  const [cert, key] = ['tls.crt', 'tls.key'].map((name) => readFileSync(join(forged, name), 'utf8'));
  const signature = signCode({ settings: { cert: `${cert}${settings.cert}`, key } } as Credentials, CODE);
  assert.notEqual(whyNotSigned(reader, CODE, signature), null);
});

test('a code signature from a former authority', async (context) => {
  const signer = await open(context, certified(authority, { role: 'worker' }));
  const signature = signCode(signer, CODE);
  const next = await newAuthority();
  const directory = await certified(next, { role: 'worker' }, [next, authority]);
  const reader = await open(context, directory);
  await context.test("is recognised as not from the reader's own issuer", () => {
    assert.deepEqual([hasOwnIssuer(signer, signature), hasOwnIssuer(reader, signature)], [true, false]);
  });
  await context.test('stays valid after its certificate expires', (inner) => {
    inner.mock.method(systemClock, 'wallMillis', () => signer.endsMillis + 1);
    assert.equal(whyNotSigned(reader, CODE, signature), null);
  });
  await context.test('becomes invalid when its certificate is revoked', async () => {
    writeFileSync(join(directory, 'revoked'), `${certificatesIn(signature)[0]?.serialNumber}\n`);
    assert.match(`${whyNotSigned(await open(context, directory), CODE, signature)}`, /withdrawn/);
  });
});
