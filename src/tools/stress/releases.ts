/** The code that a cluster under faults runs: a built-in state machine inside a module, in releases that can be deployed. */
import { existsSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import type { Cluster } from '../cluster/cluster.ts';
import { until } from '../cluster/until.ts';

/** Each snapshot begins with these bytes, by which a fault finds it on a disk. The code itself must not contain them. */
export const SNAPSHOT_MARK = Buffer.from('a snapshot of the store begins here');

/** A dry run yields the processor to the clients, so under their full load it takes minutes. */
const DRY_RUN_MILLIS = 600_000;

const moduleText = (version: number): string => `import createStore from './base.mjs';
import { release } from './release.mjs';
export const version = ${version};
export { release };
export default function create(settings) {
  const store = createStore(settings);
  const [snapshot, restore] = [store.snapshot.bind(store), store.restore.bind(store)];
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

/** Says which state machine all modules of this directory wrap. */
export function writeBase(directory: string, { module }: { readonly module: URL }): void {
  writeFileSync(join(directory, 'base.mjs'), `import made from "${module}";\nexport default made.default ?? made;\n`);
}

/** Has all modules of this directory wrap the typed state machine. Each release is a new version of it, with a migration. */
export function writeTypedBase(directory: string): void {
  const text = `import * as library from 'scriptorium/machine';
import { stressMachine } from '${new URL('typed/machine.js', import.meta.url)}';
import { release } from './release.mjs';
export default stressMachine(library, release.version);
`;
  writeFileSync(join(directory, 'base.mjs'), text);
}

/** Changes only the file that the modules import. The snapshots of a lossy release forget all keys. */
export function writeRelease(directory: string, number: number, isLossy = false): void {
  const path = join(directory, 'release.mjs');
  const version = 1 + (existsSync(path) ? Number(/"version":(\d+)/.exec(readFileSync(path, 'utf8'))?.[1]) : 0);
  writeFileSync(path, `export const release = ${JSON.stringify({ number, version, isLossy })};\n`);
}

/** Writes a module whose bytes differ from those of all other versions: new code, as far as workers know. */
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
    await until(`${id} to serve`, async () => (await cluster.workerStatus(id))?.notReady === null || undefined);
  }
}

/** Restarts the workers in turn with a release. Resolves with the leader's refusal, or with null when it runs. */
export async function rollOut(cluster: Cluster, number: number, isLossy = false): Promise<string | null> {
  writeRelease(cluster.machineDirectory, number, isLossy);
  await restartInTurn(cluster);
  const outcome = async (): Promise<string | null | undefined> => {
    const status = await cluster.workerStatus((await cluster.leader()).id);
    if (status?.code === status?.startedCode && status !== undefined) return null;
    // A dry run that has failed only because the machine is busy is repeated.
    return isLossy ? (status?.deploy?.refusal ?? undefined) : undefined;
  };
  return await until(`release ${number} to run, or to be refused`, outcome, DRY_RUN_MILLIS);
}
