/** Tests, on a real cluster, that workers run the code that the log names, whatever code they were started with. */
import assert from 'node:assert/strict';
import { rmSync, writeFileSync } from 'node:fs';
import { test } from 'node:test';
import { writeObject } from '../../../src/net/rpc/objects.ts';
import { connectTo } from '../../../src/net/rpc/status-queries.ts';
import { openSecurity } from '../../../src/net/security.ts';
import { bundleModule } from '../../../src/node/machine/bundle.ts';
import { encodeBundle } from '../../../src/node/machine/programs/stored-bundle.ts';
import { fetchBundle } from '../../../src/node/worker/code/bundles.ts';
import { HistoryOnScribes, type KnownScribes } from '../../../src/node/worker/stored-history.ts';
import { encodeRequest } from '../../../src/wire/client-protocol.ts';
import { buy, deployed, release, SAVING, startCluster } from './releases.ts';

test('a deploy keeps the state even when no old worker and no old file is left', async (context) => {
  const cluster = await startCluster(context, { hasTls: true });
  const old = release(10);
  assert.equal(await buy(await cluster.start(0, old)), '10');
  rmSync(old);
  const worker = await cluster.start(0, release(1));
  await deployed(worker);
  assert.equal(await buy(worker), '11');
  assert.equal(worker.status().deploy, null);
});

test('with TLS, a bundle on the scribes that no worker has signed is neither run nor archived', async (context) => {
  const { contacts, tlsOf } = await startCluster(context, { hasTls: true });
  const { security, release: close } = await openSecurity((await tlsOf('worker', 'w0')).tls);
  context.after(close);
  const place = { access: { ...contacts, security }, scribes: contacts.scribes, signal: context.signal };
  const bundle = await bundleModule(release(10));
  const { meta, bytes } = encodeBundle(bundle, () => '');
  await writeObject(place.access, place.scribes, 1, 'bundle', [bytes], meta);
  const fetching = fetchBundle(place, { file: 'till.mjs', hash: bundle.hash });
  await assert.rejects(fetching, { code: 'CODE_MISSING', message: /not trusted: it is not signed/ });
  const worker = {
    access: place.access,
    members: { memberAddresses: place.scribes },
    configuration: () => ({ scribes: place.scribes.map((address) => ({ storageUuid: address, address })) }),
  } as unknown as KnownScribes;
  assert.equal(await new HistoryOnScribes(worker, context.signal).bundle(bundle.hash, context.signal), null);
});

test('a code upgrade without a dry run is refused if its snapshot would lose the state', async (context) => {
  const cluster = await startCluster(context);
  const old = release(10, SAVING.lossy);
  const worker = await cluster.start(0, old);
  assert.equal(await buy(worker), '10');
  writeFileSync(new URL('price.mjs', old), 'export const price = 1;');
  const code = { file: 'till.mjs', hash: (await bundleModule(old)).hash };
  const link = await connectTo(worker.address, cluster.contacts);
  const reply = await link.request((request) => encodeRequest({ kind: 'codeUpgrade', request, step: 'order', code }));
  link.close();
  assert.equal(await buy(worker), '20');
  assert.deepEqual(reply, { ...reply, kind: 'failure', code: 'SNAPSHOT_REFUSED', outcome: 'not-executed' });
});
