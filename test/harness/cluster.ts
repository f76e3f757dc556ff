/**
 * Clusters of real processes for tests. A checkout has uWebSockets.js and an installed package has only `ws`, so clusters
 * take turns between the two. The name of the test file decides who begins, and a soak begins with the other one.
 */
import { basename } from 'node:path';
import { Cluster, type ClusterOptions } from '../../src/tools/cluster/cluster.ts';
import { budget } from './tier.ts';

let turn = basename(process.argv[1] ?? '').length + budget(0, 1);

/** Each scribe fills its first segments with zeros. */
const SEGMENT_FLAGS = budget(['--segment-mebibytes', '16'], []);

function inTurn(given: ClusterOptions): ClusterOptions {
  const options = { initFlags: SEGMENT_FLAGS, ...given };
  const isWs = turn++ % 2 === 0;
  return isWs ? { ...options, flags: ['--transport', 'ws', ...(options.flags ?? [])] } : options;
}

export const createCluster = (options: ClusterOptions = {}): Promise<Cluster> => Cluster.create(inTurn(options));

export const startCluster = (options: ClusterOptions = {}): Promise<Cluster> => Cluster.start(inTurn(options));

export const withCluster: typeof Cluster.with = (options, body) => Cluster.with(inTurn(options), body);
