/** Tests with a real scribe that the operator's tools never mistake a server that refuses them for an absent server. */

import assert from 'node:assert/strict';
import { test } from 'node:test';
import { FORMAT } from '../../../src/apps/testing/rig.ts';
import { furthestScribe } from '../../../src/net/rpc/status-queries.ts';
import { type Access, openSecurity } from '../../../src/net/security.ts';
import { Client } from '../../../src/node/client/client.ts';
import { findLeader, newestConfiguration } from '../../../src/ops/operator/control/members.ts';
import { skipEntry } from '../../../src/ops/operator/control/skip.ts';
import { createCluster, formatScribe } from '../../../src/ops/operator/files/cluster-file.ts';
import { planRecovery } from '../../../src/ops/operator/offline/unsafe-recovery.ts';
import { createRig } from '../../harness/cluster.ts';
import { certified, newAuthority } from '../../net/tls/certified.ts';

test("the operator's tools report a refused certificate instead of treating the scribe as absent", async (context) => {
  const rig = await createRig(context);
  const authority = await newAuthority();
  const { clusterId } = rig.file;
  await rig.format();
  const admin = await certified(authority, { clusterId, role: 'admin' });
  await assert.rejects(rig.startScribe(0, { tls: admin }), { code: 'BAD_CERTIFICATE' });
  const scribe = await rig.startScribe(0, { tls: await certified(authority, { clusterId, role: 'scribe', id: 's0' }) });
  const accessWith = async (tls: string | undefined): Promise<Access> => {
    const { security, release } = await openSecurity(tls);
    context.after(release);
    return { clusterId, security };
  };

  const pair = createCluster([
    { scribeId: 's0', address: scribe.address },
    { scribeId: 's1', address: '127.0.0.1:1' },
  ]);
  const survivor = rig.pathOf('s1');
  await formatScribe(pair, 's1', survivor, FORMAT);
  await assert.rejects(planRecovery([survivor], true), { code: 'CHANGE_REFUSED', message: /a server runs/ });

  for (const [tls, code, message] of [
    [undefined, 'BAD_CERTIFICATE', /without TLS, but a certificate is required/],
    [
      await certified(await newAuthority(), { clusterId }, [authority]),
      'BAD_CERTIFICATE',
      /refused: .*unknown authority/,
    ],
    [await certified(await newAuthority(), { clusterId }), 'BAD_CERTIFICATE', /unknown authority/],
  ] as const) {
    const contacts = { ...(await accessWith(tls)), scribes: [scribe.address, '127.0.0.1:1'], workers: [] };
    await assert.rejects(findLeader(contacts), { code, message });
    await assert.rejects(skipEntry(contacts, 2), { code, message });
    await assert.rejects(newestConfiguration(contacts.scribes, contacts), { code, message });
    await assert.rejects(furthestScribe(contacts, contacts.scribes), { code, message });
    await using client = await Client.connect({ workers: [scribe.address], tls });
    await assert.rejects(client.status(), { code, message });
  }
});
