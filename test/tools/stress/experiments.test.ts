/**
 * Repeats experiments in which Jepsen made another replicated system lose acknowledged writes, and checks that
 * Scriptorium loses none. A write counts as found if, at the end, a quorum of scribes holds exactly its bytes at its
 * index.
 */

import assert from 'node:assert/strict';
import { test } from 'node:test';
import { Client } from '../../../src/node/client/client.ts';
import { readClusterFile } from '../../../src/ops/operator/files/cluster-file.ts';
import { Cluster, type ClusterOptions, SMALL_SEGMENTS } from '../../../src/tools/cluster/cluster.ts';
import { noLazyDisk } from '../../../src/tools/cluster/lazy-disk.ts';
import { commandTarget } from '../../../src/tools/load/command-target.ts';
import { runLoad } from '../../../src/tools/load/load.ts';
import { Acknowledgements } from '../../../src/tools/load/readback.ts';
import { keyValueWorkload } from '../../../src/tools/load/workload.ts';
import { flipBit, restartOrReplace } from '../../../src/tools/stress/damage.ts';
import { FAULTS, untilCaughtUp } from '../../../src/tools/stress/faults.ts';
import { Random } from '../../../src/tools/stress/random.ts';
import { rotation } from '../../harness/rotation.ts';

interface Experiment {
  readonly cluster: ClusterOptions;
  /** How many faults to inject. They are spread evenly over the writes. */
  readonly faultCount: number;
  /** Injects the fault once. `place` is the number of faults that were injected before. */
  strike(cluster: Cluster, random: Random, place: number): Promise<unknown>;
}

const MINORITY = ['d', 'e'];
/** The number of bit flips between two restarts. A restart forces the scribe that was hit to read its files. */
const FAULTS_PER_RESTART = 25;

const EXPERIMENTS: Readonly<Record<string, Experiment>> = {
  // NATS 2.12.1 lost 131,418 of 930,005 acknowledged messages: https://jepsen.io/analyses/nats-2.12.1
  'all servers lose what they had not synced': {
    // Use only one worker. After each power cut every worker replays the whole log, so more workers would slow the run.
    cluster: { lazyDisk: true, workers: 1 },
    faultCount: 3,
    strike: FAULTS['power-loss'],
  },
  // NATS 2.12.1 lost 20,350 acknowledged records: https://github.com/nats-io/nats-server/issues/7549
  'single bits change in the files of two of five scribes': {
    cluster: { scribes: 5 },
    faultCount: 2 * FAULTS_PER_RESTART,
    strike: async (cluster, random, place) => {
      const id = random.pick(MINORITY);
      flipBit(cluster.scribes.find((scribe) => scribe.id === id)!.directory, random);
      if (place % FAULTS_PER_RESTART === FAULTS_PER_RESTART - 1) await restartOrReplace(cluster, id);
    },
  },
};

/** An experiment runs until at least this many writes are acknowledged. */
const WRITES = 100_000;
const CALLS_IN_FLIGHT = 64;
const BATCH = 20;
const VALUE_BYTES = 16;
const BETWEEN_POLLS_MILLIS = 5;

async function runExperiment({ cluster: shape, faultCount, strike }: Experiment): Promise<void> {
  const cluster = await Cluster.start({
    ...shape,
    // There are no snapshots, because the final check reads the whole log.
    settings: { ...SMALL_SEGMENTS, allowBuffered: true, snapshotLogBytes: 0 },
  });
  try {
    await using client = await Client.connect({ workers: cluster.workers.map(({ address }) => address) });
    const acknowledgements = new Acknowledgements();
    const command = keyValueWorkload(VALUE_BYTES);
    let isLoaded = true; // false during the final check, when late acknowledgements are ignored
    const onAcknowledged = (...acknowledged: Parameters<Acknowledgements['add']>): void => {
      if (isLoaded) acknowledgements.add(...acknowledged);
    };
    const ending = new AbortController();
    const load = runLoad(commandTarget({ service: client, command, batch: BATCH, onAcknowledged }), {
      queueDepth: CALLS_IN_FLIGHT,
      rate: null,
      batch: BATCH,
      seconds: Number.MAX_SAFE_INTEGER,
      warmupSeconds: 0,
      signal: ending.signal,
    });
    const random = new Random(rotation.seed);
    let struck = 0;
    while (acknowledgements.count < WRITES || struck < faultCount) {
      if (struck < faultCount && acknowledgements.count >= (WRITES * (struck + 1)) / (faultCount + 1)) {
        await strike(cluster, random, struck);
        struck += 1;
      } else await Promise.race([load, new Promise((resolve) => setTimeout(resolve, BETWEEN_POLLS_MILLIS))]);
    }
    ending.abort();
    await load;
    isLoaded = false;
    await untilCaughtUp(cluster);
    const { found } = await acknowledgements.readBack(await readClusterFile(cluster.clusterFile), command);
    assert.equal(found, acknowledgements.count);
  } finally {
    await cluster.end();
  }
}

for (const [name, experiment] of rotation.shareOf(Object.entries(EXPERIMENTS), ([name]) => name)) {
  const skip = experiment.cluster.lazyDisk === true && (noLazyDisk() ?? false);
  test(`no acknowledged write is lost when ${name}`, { skip }, () => runExperiment(experiment));
}
