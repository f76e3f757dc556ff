/**
 * Starts clusters for tests, either as real processes or as a rig, which runs all servers in the test's process.
 *
 * Clusters of real processes go through the transports one after another, so that the suite covers all of them. Every second cluster
 * has native links, and the others have `ws` or uWebSockets.js. The length of the test file's name decides which
 * transport comes first.
 */

import { basename } from 'node:path';
import type { TestContext } from 'node:test';
import type { Rig, RigOptions } from '../../src/apps/testing/rig.ts';
import { Cluster, type ClusterOptions, SMALL_SEGMENTS } from '../../src/tools/cluster/cluster.ts';
import { UWS_DOES_NOT_LOAD } from '../net/links/uws-skip.ts';

let turn = basename(process.argv[1] ?? '').length;

/** Returns the options with the next transport. */
function inTurn(given: ClusterOptions): ClusterOptions {
  const options = { ...given, settings: { ...SMALL_SEGMENTS, ...given.settings } };
  const transport = ['ws', 'auto', options.tls === true || UWS_DOES_NOT_LOAD ? 'ws' : 'uws', 'auto'][turn++ % 4]!;
  return transport === 'auto' ? options : { ...options, flags: ['--transport', transport, ...(options.flags ?? [])] };
}

export const createCluster = (options: ClusterOptions = {}): Promise<Cluster> => Cluster.create(inTurn(options));

export const startCluster = (options: ClusterOptions = {}): Promise<Cluster> => Cluster.start(inTurn(options));

export const withCluster: typeof Cluster.with = (options, body) => Cluster.with(inTurn(options), body);

/** Creates a cluster in this process, which is closed after the test. Nothing is formatted or started yet. */
export async function createRig(context: TestContext, options?: RigOptions): Promise<Rig> {
  // Tests of real processes need not load the servers.
  const { Rig } = await import('../../src/apps/testing/rig.ts');
  const rig = await Rig.create(options);
  context.after(() => rig.close());
  return rig;
}

/** Starts the scribes of a cluster in this process, which is closed after the test. No worker runs yet. */
export async function startRig(context: TestContext, options?: RigOptions): Promise<Rig> {
  const rig = await createRig(context, options);
  await rig.format();
  for (const number of rig.file.scribes.keys()) await rig.startScribe(number);
  return rig;
}
