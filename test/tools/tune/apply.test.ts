/** Tests `tune --apply` on a real cluster. With slow links and one batch in flight, batch size decides throughput. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { reachCluster } from '../../../src/cli/options/cluster-contacts.ts';
import { ANYBODY, askStatus } from '../../../src/net/rpc/status-queries.ts';
import { syntheticSubject } from '../../../src/tools/bench/subjects/synthetic.ts';
import { joinCluster } from '../../../src/tools/bench/target-cluster.ts';
import { Cluster } from '../../../src/tools/cluster/cluster.ts';
import { until } from '../../../src/tools/cluster/until.ts';
import { serversOf } from '../../../src/tools/tune/settings.ts';
import { type Tunable, type TuneOptions, Tuning } from '../../../src/tools/tune/tune.ts';
import { operate } from '../../cli/in-process.ts';
import { succeed } from '../../cli/program.ts';

const CONFIGURED = { maxBatchBytes: 4096, maxBatchesInFlight: 1 };
const workerFlags = ['--max-batch-bytes', '4096', '--max-batches-in-flight', '1'];
const HOBBLED = { scribes: 1, workers: 2, workerFlags, relayed: true, speed: { delayMillis: 25 } };

const statusesOf = ({ workers }: Cluster) => Promise.all(workers.map(({ address }) => askStatus(address, ANYBODY)));

async function assertInForce(cluster: Cluster, wanted: object): Promise<void> {
  for (const { settings, override } of await statusesOf(cluster))
    assert.deepEqual([settings, override], [wanted, null]);
}

test('tune keeps a setting only if it is confirmed to be better, and only until --undo', () =>
  Cluster.with(HOBBLED, async (cluster) => {
    const { contacts } = await reachCluster({ cluster: cluster.clusterFile, workers: [], tls: undefined });
    const { use, keep, defaults } = await serversOf(contacts, true);
    assert.deepEqual(defaults, { ...CONFIGURED, maxBlockBytes: 1_048_576, blocksInFlight: defaults.blocksInFlight });
    const joined = await joinCluster(contacts, undefined, 'synthetic');
    const subject: Tunable = { ...syntheticSubject(joined), workload: 'synthetic', isRunning: true, defaults, use };
    const apply = async (value: number, more: Partial<TuneOptions> = {}) => {
      const applied = await new Tuning({
        subject,
        keep,
        goal: null,
        blockSize: 131_072, // A client would group smaller values, and the leader would not split the group.
        seconds: 5,
        signal: new AbortController().signal,
        onProgress: () => {},
        onFailure: () => {},
        ...more,
      }).apply({ queueDepth: 8, batch: 1 }, { option: 'maxBatchBytes', value });
      return applied?.kind;
    };
    try {
      const stop = new AbortController();
      // Nothing more is sent once the setting is in force, as if the process was killed.
      const dying: Tunable = { ...subject, use: (setting) => use(setting).then(() => void (setting && stop.abort())) };
      assert.equal(await apply(1_048_576, { signal: stop.signal, subject: dying }), 'unconfirmed');
      await until('the lease to end', async () =>
        (await statusesOf(cluster)).every(({ override }) => override === null) ? true : undefined,
      );
      for (const fault of [{ refusedShare: () => 0.9 }, { errors: { commands: 1, timers: 0, example: 'a bug' } }])
        assert.equal(await apply(1_048_576, { subject: { ...subject, ...fault } }), 'withheld');
      await assertInForce(cluster, CONFIGURED);
      assert.equal(await apply(1_048_576), 'kept');
      assert.equal(await apply(4096), 'worse');
      await use(null);
    } finally {
      await joined.close();
    }
    await assertInForce(cluster, { ...CONFIGURED, maxBatchBytes: 1_048_576 });
    assert.match(await operate(cluster, 'status'), /w2 was tuned: --max-batch-bytes 1048576/);
    await succeed('tune', '--undo', '--cluster', cluster.clusterFile);
    await assertInForce(cluster, CONFIGURED);
  }));
