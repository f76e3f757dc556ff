/** An operator's steps, for tests in which the command line is not the subject. They run in the test's process. */
import assert from 'node:assert/strict';
import { openSecurity } from '../../src/net/security.ts';
import { compareLogs } from '../../src/ops/operator/control/compare-logs.ts';
import { newestConfiguration } from '../../src/ops/operator/control/members.ts';
import { takeSnapshot } from '../../src/ops/operator/control/snapshots.ts';
import type { Cluster } from '../../src/tools/cluster/cluster.ts';

/** Asserts that all voters have the same committed log, as `scriptorium verify` does. */
export async function verifyLogs({ clusterId, scribes, tls }: Cluster): Promise<void> {
  const { security, release } = await openSecurity(tls);
  try {
    const access = { clusterId, security };
    const addresses = scribes.map(({ address }) => address);
    const voters = await newestConfiguration(addresses, access);
    assert.ok(voters, 'a scribe answers');
    const compared = await compareLogs(access, voters);
    assert.ok(compared.sound, JSON.stringify(compared));
  } finally {
    release();
  }
}

/** Makes a cluster without certificates take a snapshot, as `scriptorium snapshot take` does. */
export async function takeSnapshotOf({ clusterId, scribes }: Cluster): Promise<void> {
  await takeSnapshot({ clusterId, scribes: scribes.map(({ address }) => address), workers: [] });
}
