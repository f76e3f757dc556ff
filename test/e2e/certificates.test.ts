/** Tests the procedures for certificates on real clusters while clients write. No call of these clients may fail. */

import assert from 'node:assert/strict';
import { test } from 'node:test';
import { operate, runHere } from '../cli/in-process.ts';
import { withCluster } from '../harness/cluster.ts';
import { changeOver, connect, replaceAuthority, untilOut } from './certificate-steps.ts';
import { Writers } from './writers.ts';

test('N09 N10: certificates are checked, revoked and replaced while clients write', (context) =>
  withCluster({ workers: 2, tls: true }, async (cluster) => {
    const shop = await cluster.certify('client', 'shop');
    const lost = await cluster.certify('client', 'lost');
    const writers = new Writers(await connect(cluster, shop));
    await writers.more();

    await context.test('a client without a certificate is refused', async () => {
      await using anonymous = await connect(cluster);
      await assert.rejects(anonymous.status(), { code: 'BAD_CERTIFICATE' });
    });

    await context.test("a client's certificate does not allow an operator's command", async () => {
      const skip = ['skip', '--index', '1', '--cluster', cluster.clusterFile, '--tls', shop];
      assert.match((await runHere(...skip)).stderr, /certificate of client shop does not allow skip/);
    });

    await context.test('a client is disconnected when its certificate is revoked', async () => {
      await using withdrawn = await connect(cluster, lost);
      await withdrawn.status();
      await operate(cluster, 'certificate', 'revoke', 'client/lost');
      await untilOut(withdrawn);
    });

    await context.test('servers work with the certificates of a new authority, also after a failover', async () => {
      await replaceAuthority(cluster, writers);
      const { id } = await cluster.leader();
      await cluster.process(id).killHard();
      await writers.more();
      await cluster.startWorker(id);
      assert.match(
        (await runHere('status', '--cluster', cluster.clusterFile)).stdout,
        /^certificates of a, b, c, w\d.*: 89 days left$/m,
      );
    });
    await writers.stop();
  }));

test('a running cluster changes over to certificates without a failed call', () =>
  withCluster({ workers: 2, hasAdminPorts: true }, async (cluster) => {
    const writers = new Writers(await connect(cluster));
    await changeOver(cluster, writers);
    await writers.stop();
  }));
