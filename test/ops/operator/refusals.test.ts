/** A server that turns an operator away is never taken for absent. */
import assert from 'node:assert/strict';
import { join } from 'node:path';
import { test } from 'node:test';
import { furthestScribe } from '../../../src/net/rpc/status-queries.ts';
import { type Access, openSecurity } from '../../../src/net/security.ts';
import { Client } from '../../../src/node/client/client.ts';
import { ScribeNode } from '../../../src/node/scribe/node.ts';
import { findLeader, newestConfiguration } from '../../../src/ops/operator/control/members.ts';
import { skipEntry } from '../../../src/ops/operator/control/skip.ts';
import { createCluster, formatScribe } from '../../../src/ops/operator/files/cluster-file.ts';
import { assertNotStarted } from '../../../src/ops/operator/offline/first-start.ts';
import { planRecovery } from '../../../src/ops/operator/offline/unsafe-recovery.ts';
import { scratchDirectory } from '../../../src/tools/cluster/scratch.ts';
import { certified, newAuthority } from '../../net/tls/certified.ts';

test('without a fit certificate, an operator learns that, and formats nothing', async (context) => {
  const scratch = scratchDirectory();
  const authority = await newAuthority();
  const made = createCluster([{ scribeId: 'a', address: '127.0.0.1:1' }]);
  const { clusterId } = made;
  const place = { directory: join(scratch.path, 'a'), host: '127.0.0.1', port: 0, allowBuffered: true };
  await formatScribe(made, 'a', place.directory, { segmentBytes: 16 * 1024 * 1024, allowBuffered: true });
  const admin = await certified(authority, { clusterId, role: 'admin' });
  await assert.rejects(ScribeNode.start({ ...place, tls: admin }), { code: 'BAD_CERTIFICATE' });
  const scribe = await ScribeNode.start({
    ...place,
    tls: await certified(authority, { clusterId, role: 'scribe', id: 'a' }),
  });
  context.after(() => scribe.stop().finally(scratch.remove));
  const file = { ...made, contacts: [scribe.address] };
  const accessWith = async (tls: string | undefined): Promise<Access> => {
    const { security, release } = await openSecurity(tls);
    context.after(release);
    return { clusterId, security };
  };
  await assertNotStarted(file, 'a', await accessWith(admin));

  const pair = createCluster([
    { scribeId: 'a', address: scribe.address },
    { scribeId: 'b', address: '127.0.0.1:1' },
  ]);
  const survivor = join(scratch.path, 'b');
  await formatScribe(pair, 'b', survivor, { segmentBytes: 16 * 1024 * 1024, allowBuffered: true });
  await assert.rejects(planRecovery([survivor], true), { code: 'CHANGE_REFUSED', message: /a server runs/ });

  for (const [tls, code, message] of [
    [undefined, 'BAD_CERTIFICATE', /the server wants a certificate/],
    [
      await certified(await newAuthority(), { clusterId }, [authority]),
      'BAD_CERTIFICATE',
      /refused: .*unknown authority/,
    ],
    [await certified(await newAuthority(), { clusterId }), 'BAD_CERTIFICATE', /unknown authority/],
    [await certified(authority, { clusterId, role: 'scribe', id: 'gone' }), 'FORBIDDEN', /no member/],
  ] as const) {
    const contacts = { ...(await accessWith(tls)), scribes: [scribe.address, '127.0.0.1:1'], workers: [] };
    await assert.rejects(assertNotStarted(file, 'a', contacts), { code: 'CHANGE_REFUSED', message });
    await assert.rejects(findLeader(contacts), { code, message });
    await assert.rejects(skipEntry(contacts, 2), { code, message });
    await assert.rejects(newestConfiguration(contacts.scribes, contacts), { code, message });
    await assert.rejects(furthestScribe(contacts, contacts.scribes), { code, message });
    await using client = await Client.connect({ workers: [scribe.address], tls });
    await assert.rejects(client.status(), { code, message });
  }
});
