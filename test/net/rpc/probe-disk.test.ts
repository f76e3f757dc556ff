/** Tests the request that measures the disk of a running scribe. */
import assert from 'node:assert/strict';
import { readdirSync } from 'node:fs';
import { it } from 'node:test';
import { ANYBODY, probeDiskOf } from '../../../src/net/rpc/status-queries.ts';
import { startRig } from '../../harness/cluster.ts';

it("a scribe's disk probe reports a write rate and leaves no file behind", async (context) => {
  const rig = await startRig(context);
  const { rows } = await probeDiskOf(rig.scribes[0]!.address, ANYBODY);
  assert.ok(rows.some(({ failure, writesPerSecond }) => failure === null && writesPerSecond > 0));
  assert.ok(!readdirSync(rig.pathOf('s0')).includes('probe-disk'));
});
