/**
 * Repeats experiments in which Jepsen made another replicated system lose acknowledged writes, and counts how many
 * writes Scriptorium loses. A write counts as found if, at the end, a quorum of scribes holds exactly its bytes at its
 * index.
 */

import { Client } from '../../node/client/client.ts';
import { readClusterFile } from '../../ops/operator/files/cluster-file.ts';
import { Cluster, type ClusterOptions, SMALL_SEGMENTS } from '../cluster/cluster.ts';
import { commandTarget } from '../load/command-target.ts';
import { runLoad } from '../load/load.ts';
import { Acknowledgements } from '../load/readback.ts';
import { keyValueWorkload } from '../load/workload.ts';
import { flipBit, restartOrReplace } from './damage.ts';
import { FAULTS, untilCaughtUp } from './faults.ts';
import { Random } from './random.ts';

export interface Experiment {
  readonly cluster: ClusterOptions;
  /** The original experiment on the other system: its fault, its result, and where it was published. */
  readonly elsewhere: { readonly fault: string; readonly result: string; readonly source: string };
  /** The fault that this experiment injects, in words. */
  readonly fault: string;
  /** Injects the fault once. `place` is the number of faults that were injected before. */
  strike(cluster: Cluster, random: Random, place: number): Promise<unknown>;
}

const MINORITY = ['d', 'e'];
/** The number of bit flips between two restarts. A restart forces the scribe that was hit to read its files. */
const FAULTS_PER_RESTART = 25;

export const EXPERIMENTS = {
  'power-loss': {
    // Use only one worker. After each power cut every worker replays the whole log, so more workers would slow the run.
    cluster: { lazyDisk: true, workers: 1 },
    elsewhere: {
      fault: 'all servers lose what they had not synced',
      result: '131,418 of 930,005 acknowledged messages lost',
      source: 'https://jepsen.io/analyses/nats-2.12.1, as quoted by https://pub.dev/packages/rk_nats',
    },
    fault: 'all servers lose what they had not synced, or some sectors of it',
    strike: FAULTS['power-loss'],
  },
  'bit-flip-minority': {
    cluster: { scribes: 5 },
    elsewhere: {
      fault: 'single bits change in the data files of a minority of five servers',
      result: '20,350 acknowledged records lost, 299,525 kept',
      source: 'https://github.com/nats-io/nats-server/issues/7549, by the author of the report',
    },
    fault: 'single bits change in the files of two of five scribes, which also crash',
    strike: async (cluster, random, place) => {
      const id = random.pick(MINORITY);
      flipBit(cluster.scribes.find((scribe) => scribe.id === id)!.directory, random);
      if (place % FAULTS_PER_RESTART === FAULTS_PER_RESTART - 1) await restartOrReplace(cluster, id);
    },
  },
} as const satisfies Readonly<Record<string, Experiment>>;

export type ExperimentName = keyof typeof EXPERIMENTS;

export interface ExperimentOptions {
  /** The experiment runs until at least this many writes are acknowledged. */
  readonly writes: number;
  /** How many faults to inject. They are spread evenly over the writes. */
  readonly faultCount: number;
  readonly seed: number;
  readonly signal: AbortSignal;
  readonly onProgress: (acknowledged: number, faultCount: number) => void;
}

export interface ExperimentResult {
  readonly acknowledged: number;
  readonly found: number;
  readonly faultCount: number;
  readonly seconds: number;
}

const CALLS_IN_FLIGHT = 64;
const BATCH = 20;
const VALUE_BYTES = 16;
const BETWEEN_POLLS_MILLIS = 5;

export async function runExperiment(name: ExperimentName, options: ExperimentOptions): Promise<ExperimentResult> {
  const { writes, faultCount, seed, signal, onProgress } = options;
  const { cluster: shape, strike }: Experiment = EXPERIMENTS[name];
  const start = performance.now();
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
    const random = new Random(seed);
    let struck = 0;
    while ((acknowledgements.count < writes || struck < faultCount) && !signal.aborted) {
      if (struck < faultCount && acknowledgements.count >= (writes * (struck + 1)) / (faultCount + 1)) {
        await strike(cluster, random, struck);
        struck += 1;
        onProgress(acknowledgements.count, struck);
      } else await Promise.race([load, new Promise((resolve) => setTimeout(resolve, BETWEEN_POLLS_MILLIS))]);
    }
    ending.abort();
    await load;
    isLoaded = false;
    await untilCaughtUp(cluster);
    const { found } = await acknowledgements.readBack(await readClusterFile(cluster.clusterFile), command);
    const seconds = (performance.now() - start) / 1000;
    return { acknowledged: acknowledgements.count, found, faultCount: struck, seconds };
  } finally {
    await cluster.end();
  }
}
