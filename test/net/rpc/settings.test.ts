/** Tests the requests that change the settings of running servers and measure their disks, on real servers. */
import assert from 'node:assert/strict';
import { readdirSync } from 'node:fs';
import { it } from 'node:test';
import { keepSettings, overrideSettings } from '../../../src/net/rpc/settings.ts';
import { ANYBODY, probeDiskOf } from '../../../src/net/rpc/status-queries.ts';
import { until } from '../../../src/tools/cluster/until.ts';
import { startRig } from '../../harness/cluster.ts';
import { ask, seatCluster, sell } from '../../node/worker/seat-cluster.ts';

const LONG = 30_000;
const KIB = 1024;
const refused = { code: 'BAD_OPTION', outcome: 'not-executed' };

it('a worker returns to its most recently configured settings when an override expires', async (context) => {
  const worker = await (await seatCluster(context)).startWorker();
  const settings = { maxBatchBytes: 4 * KIB };
  await overrideSettings(worker.address, ANYBODY, settings, LONG);
  worker.limitBatches({ maxBatchesInFlight: 3 });
  await assert.rejects(overrideSettings(worker.address, ANYBODY, { maxBatchesInFlight: 65 }, LONG), refused);
  await assert.rejects(overrideSettings(worker.address, ANYBODY, { blocksInFlight: 1 }, LONG), refused);
  await assert.rejects(overrideSettings(worker.address, ANYBODY, settings, LONG + 1), refused);
  assert.deepEqual(worker.status().settings, { ...settings, maxBatchesInFlight: 3 });
  assert.deepEqual(worker.status().override?.configured, { maxBatchesInFlight: 3 });
  const told = await overrideSettings(worker.address, ANYBODY, { maxBatchesInFlight: 1 }, 1);
  assert.deepEqual(told, { maxBatchesInFlight: 1 });
  await until('the lease to end', () => (worker.status().override === null ? true : undefined));
  assert.equal(worker.status().maxBatchesInFlight, 3);
});

it('a scribe loses no entry while an override changes its write limits', async (context) => {
  const { scribe, startWorker } = await seatCluster(context);
  const worker = await startWorker();
  const configured = scribe.status().settings;
  await assert.rejects(overrideSettings(scribe.address, ANYBODY, { maxBlockBytes: KIB }, LONG), refused);
  const large = Buffer.alloc(100 * KIB);
  for (const [maxBlockBytes, blocksInFlight] of [
    [64 * KIB, 64],
    [4096 * KIB, 1],
  ] as const) {
    const told = await overrideSettings(scribe.address, ANYBODY, { maxBlockBytes, blocksInFlight }, LONG);
    const hasRing = scribe.status().writeMode === 'io_uring';
    assert.deepEqual(told, { maxBlockBytes, blocksInFlight: hasRing ? blocksInFlight : 1 });
    await Promise.all(Array.from({ length: 30 }, () => worker.propose(large, { deadlineMillis: 600_000 })));
    await sell(worker, `${blocksInFlight}A`);
  }
  assert.deepEqual(await overrideSettings(scribe.address, ANYBODY, {}, LONG), configured);
  assert.equal(scribe.status().override, null);
  await worker.stop();
  const next = await startWorker();
  assert.deepEqual([await ask(next, '64A'), await ask(next, '1A')], ['true', 'true']);
});

it('kept settings accumulate and survive the end of an override, until they are cleared', async (context) => {
  const { scribe, startWorker } = await seatCluster(context);
  for (const [server, size, depth, foreign] of [
    [await startWorker(), 'maxBatchBytes', 'maxBatchesInFlight', 'blocksInFlight'],
    [scribe, 'maxBlockBytes', 'blocksInFlight', 'maxBatchesInFlight'],
  ] as const) {
    const configured = server.status().settings;
    const keep = (settings: object) => keepSettings(server.address, ANYBODY, settings);
    await keep({ [size]: 64 * KIB });
    await overrideSettings(server.address, ANYBODY, { [size]: 256 * KIB }, LONG);
    await keep({ [depth]: 1 });
    for (const wrong of [{ [size]: 1 }, { [foreign]: 1 }]) await assert.rejects(keep(wrong), refused);
    assert.deepEqual(server.status().settings, { [size]: 256 * KIB, [depth]: 1 });
    await overrideSettings(server.address, ANYBODY, { [depth]: 2 }, 1);
    await until('the lease to end', () => (server.status().override === null ? true : undefined));
    const kept = { [size]: 64 * KIB, [depth]: 1 };
    assert.deepEqual([server.status().settings, server.status().kept], [kept, kept]);
    await keep({});
    assert.deepEqual([server.status().settings, server.status().kept], [configured, {}]);
  }
});

it("a scribe's disk probe reports a write rate and leaves no file behind", async (context) => {
  const rig = await startRig(context);
  const { rows } = await probeDiskOf(rig.scribes[0]!.address, ANYBODY);
  assert.ok(rows.some(({ failure, writesPerSecond }) => failure === null && writesPerSecond > 0));
  assert.ok(!readdirSync(rig.pathOf('s0')).includes('probe-disk'));
});
