/** Only a worker's signature vouches for code, and it outlives the certificate. */
import assert from 'node:assert/strict';
import { readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { type TestContext, test } from 'node:test';
import { systemClock } from '../../../src/base/clock.ts';
import { silentLogger } from '../../../src/base/log.ts';
import { hasOwnIssuer, signCode, whyNotSigned } from '../../../src/net/tls/code-signature.ts';
import { Credentials } from '../../../src/net/tls/credentials.ts';
import { certificatesIn } from '../../../src/net/tls/signatures.ts';
import { certified, newAuthority } from './certified.ts';

const CODE = Buffer.from('export default 1');
const authority = await newAuthority();

async function open(context: TestContext, directory: string | Promise<string>): Promise<Credentials> {
  const credentials = await Credentials.open(await directory, silentLogger);
  context.after(() => credentials.close());
  return credentials;
}

test('only an unchanged signature of a worker of this cluster counts', async (context) => {
  const reader = await open(context, certified(authority, { role: 'worker', id: 'w2' }));
  const signedBy = async (...whom: Parameters<typeof certified>) =>
    signCode(await open(context, certified(...whom)), CODE);
  const good = await signedBy(authority, { role: 'worker' });
  assert.equal(whyNotSigned(reader, CODE, good), null);
  assert.match(`${whyNotSigned(reader, Buffer.from('export default 2'), good)}`, /wrong/);
  assert.match(`${whyNotSigned(reader, CODE, '')}`, /not signed/);
  for (const role of ['scribe', 'client', 'admin'] as const)
    assert.match(`${whyNotSigned(reader, CODE, await signedBy(authority, { role }))}`, /no worker/);
  const foreign = await signedBy(authority, { role: 'worker', clusterId: 'c2'.repeat(16) });
  assert.match(`${whyNotSigned(reader, CODE, foreign)}`, /for the cluster/);
  const selfMade = await signedBy(await newAuthority(), { role: 'worker' });
  assert.match(`${whyNotSigned(reader, CODE, selfMade)}`, /not in ca\.crt/);
});

test('a scribe cannot vouch for code by issuing a certificate for a worker', async (context) => {
  const reader = await open(context, certified(authority, { role: 'worker' }));
  const { settings } = await open(context, certified(authority, { role: 'scribe' }));
  const forged = await certified({ certificate: `${settings.cert}`, key: `${settings.key}` }, { role: 'worker' });
  const [cert, key] = ['tls.crt', 'tls.key'].map((name) => readFileSync(join(forged, name), 'utf8'));
  const signature = signCode({ settings: { cert: `${cert}${settings.cert}`, key } } as Credentials, CODE);
  assert.notEqual(whyNotSigned(reader, CODE, signature), null);
});

test('a signature outlives its certificate, but not a withdrawal; under a new authority it is made anew', async (context) => {
  const signer = await open(context, certified(authority, { role: 'worker' }));
  const signature = signCode(signer, CODE);
  const next = await newAuthority();
  const directory = await certified(next, { role: 'worker' }, [next, authority]);
  const reader = await open(context, directory);
  assert.deepEqual([hasOwnIssuer(signer, signature), hasOwnIssuer(reader, signature)], [true, false]);
  const later = context.mock.method(systemClock, 'wallMillis', () => signer.endsMillis + 1);
  assert.equal(whyNotSigned(reader, CODE, signature), null);
  later.mock.restore();
  writeFileSync(join(directory, 'revoked'), `${certificatesIn(signature)[0]?.serialNumber}\n`);
  assert.match(`${whyNotSigned(await open(context, directory), CODE, signature)}`, /withdrawn/);
});
