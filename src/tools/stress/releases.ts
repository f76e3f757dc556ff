/**
 * Generates the state machine's code for a stress run, so that the run can deploy new code as one of its faults. The
 * code has three files:
 * - `base.mjs` exports the real state machine.
 * - `release.mjs` holds the number of the current release. To deploy, rewrite this file and restart the workers.
 * - `store-N.mjs` is the module that workers load. It imports the other two, and starts snapshots with SNAPSHOT_MARK.
 *
 * A "lossy" release has a deliberate bug: its snapshots hold the initial state. The leader should refuse to deploy it.
 */
import { existsSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import type { Cluster } from '../cluster/cluster.ts';
import { until } from '../cluster/until.ts';

/**
 * Each snapshot begins with these bytes, so that a fault can search a scribe's disk for a snapshot and damage it. The
 * generated code is stored on that disk too, and must not match the search. So `moduleText` spells the bytes in hex.
 */
export const SNAPSHOT_MARK = Buffer.from('a snapshot of the store begins here');

/** The timeout of a deploy. A deploy's dry run gives priority to clients, so under full load it can take minutes. */
const DRY_RUN_MILLIS = 600_000;

const moduleText = (version: number): string => `import createStore from './base.mjs';
import { release } from './release.mjs';
export const version = ${version};
export { release };
export default function create(settings) {
  const store = createStore(settings);
  const snapshot = store.snapshot.bind(store);
  const restore = store.restore.bind(store);
  return Object.assign(store, {
    *snapshot() {
      yield Buffer.from('${SNAPSHOT_MARK.toString('hex')}', 'hex');
      yield* release.isLossy ? createStore(settings).snapshot() : snapshot();
    },
    restore(pieces) {
      const rest = pieces[Symbol.iterator]();
      rest.next();
      restore({ [Symbol.iterator]: () => rest });
    },
  });
}
`;

/** Writes a `base.mjs` that exports the state machine in `module`. */
export function writeBase(directory: string, { module }: { readonly module: URL }): void {
  writeFileSync(join(directory, 'base.mjs'), `import made from "${module}";\nexport default made.default ?? made;\n`);
}

/**
 * Writes `release.mjs`. The file also holds a `version`, which rises by one with each call. A typed state
 * machine can use that as its own version, so that each deploy migrates its state.
 * @param number - Any number that the caller chooses to identify the release.
 */
export function writeRelease(directory: string, number: number, isLossy = false): void {
  const path = join(directory, 'release.mjs');
  const version = 1 + (existsSync(path) ? Number(/"version":(\d+)/.exec(readFileSync(path, 'utf8'))?.[1]) : 0);
  writeFileSync(path, `export const release = ${JSON.stringify({ number, version, isLossy })};\n`);
}

/**
 * Writes `store-VERSION.mjs` and returns its path. `version` appears in the file's text, so that workers see each such
 * file as new code. It is unrelated to the version in `release.mjs`.
 */
export function writeMachine(directory: string, version: number): string {
  const path = join(directory, `store-${version}.mjs`);
  writeFileSync(path, moduleText(version));
  return path;
}

/** Stops and starts one worker after the other, as an operator would. */
export async function restartInTurn(cluster: Cluster): Promise<void> {
  for (const { id } of cluster.workers) {
    await cluster.process(id).stop();
    await cluster.startWorker(id);
    const serves = async () => (await cluster.workerStatus(id))?.notReady === null || undefined;
    await cluster.inEachShard(() => until(`${id} to serve`, serves));
  }
}

/**
 * Deploys a new release by restarting the workers in turn. Resolves with null when the cluster runs the release, or
 * with a leader's reason if all shards refuse a lossy release.
 */
export async function rollOut(cluster: Cluster, number: number, isLossy = false): Promise<string | null> {
  writeRelease(cluster.machineDirectory, number, isLossy);
  await restartInTurn(cluster);
  const outcome = async (): Promise<string | null | undefined> => {
    const status = await cluster.workerStatus((await cluster.leader()).id);
    if (status?.code === status?.startedCode && status !== undefined) return null;
    // Keep waiting if a correct release is refused. Its dry run may have failed on a busy host, and will be repeated.
    return isLossy ? (status?.deploy?.refusal ?? undefined) : undefined;
  };
  const outcomes = await cluster.inEachShard(() =>
    until(`release ${number} to run, or to be refused`, outcome, DRY_RUN_MILLIS),
  );
  return outcomes.includes(null) ? null : outcomes[0]!;
}
