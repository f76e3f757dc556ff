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
import { assertNotStarted } from '../../../src/ops/operator/offline/first-start.ts';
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
  const file = { ...rig.file, contacts: [scribe.address] };
  const accessWith = async (tls: string | undefined): Promise<Access> => {
    const { security, release } = await openSecurity(tls);
    context.after(release);
    return { clusterId, security };
  };
  const access = await accessWith(admin);
  const absent = createCluster([1, 2].map((n) => ({ scribeId: `s${n}`, address: `127.0.0.1:${n}` }))).scribes;
  const three = { ...file, scribes: [file.scribes[0]!, ...absent] };
  await assertNotStarted({ ...file, scribes: three.scribes.slice(0, 2) }, 's1', access);
  await assert.rejects(assertNotStarted(three, 's1', access), /too few scribes answer/);
  await assertNotStarted(three, 's1', access, true);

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
    [await certified(authority, { clusterId, role: 'scribe', id: 'gone' }), 'FORBIDDEN', /not a member/],
  ] as const) {
    const contacts = { ...(await accessWith(tls)), scribes: [scribe.address, '127.0.0.1:1'], workers: [] };
    await assert.rejects(assertNotStarted(file, 's0', contacts, true), { code: 'CHANGE_REFUSED', message });
    await assert.rejects(findLeader(contacts), { code, message });
    await assert.rejects(skipEntry(contacts, 2), { code, message });
    await assert.rejects(newestConfiguration(contacts.scribes, contacts), { code, message });
    await assert.rejects(furthestScribe(contacts, contacts.scribes), { code, message });
    await using client = await Client.connect({ workers: [scribe.address], tls });
    await assert.rejects(client.status(), { code, message });
  }
});
