/** A cluster in this process whose workers are started with releases of a small state machine. */
import { join } from 'node:path';
import type { TestContext } from 'node:test';
import { pathToFileURL } from 'node:url';
import { pause } from '../../../src/base/clock.ts';
import { freePorts } from '../../../src/net/free-ports.ts';
import { ScribeNode } from '../../../src/node/scribe/node.ts';
import { createCluster, formatScribe } from '../../../src/ops/operator/files/cluster-file.ts';
import type { SnapshotFile } from '../../../src/ops/operator/files/snapshot-file.ts';
import { formatFromSnapshot, restoredFrom } from '../../../src/ops/operator/offline/restored-cluster.ts';
import { WorkerNode } from '../../../src/start-worker.ts';
import { scratchDirectory } from '../../../src/tools/cluster/scratch.ts';
import { certified, newAuthority } from '../../net/tls/certified.ts';
import { writeModules } from '../machine/modules.ts';

export const LONG = { deadlineMillis: 120_000 };
const POLL_MILLIS = 20;
const host = '127.0.0.1';

/** Source text of `snapshot` and `restore`. */
export const SAVING = {
  sound: 'snapshot: () => [now()], restore([piece]) { owed = Number(Buffer.from(piece)); }',
  lossy: "snapshot: () => [Buffer.from('0')], restore([piece]) { owed = Number(Buffer.from(piece)); }",
  none: '',
};

/** A till that adds the price, which it imports, for each command, and answers with the sum. */
export function release(context: TestContext, price: number, saving = SAVING.sound): URL {
  const directory = writeModules(context, {
    'price.mjs': `export const price = ${price};`,
    'till.mjs': `import { price } from './price.mjs';
      export default () => { let owed = 0; const now = () => Buffer.from(String(owed));
        return { apply() { owed += price; return now(); }, read: now, digest: () => String(owed), ${saving} }; };`,
  });
  return pathToFileURL(join(directory, 'till.mjs'));
}

export async function startCluster(
  context: TestContext,
  { scribes = 1, hasTls = false, backup = null as SnapshotFile | null } = {},
) {
  const scratch = scratchDirectory();
  const ports = await freePorts(scribes + 3);
  const created = createCluster(
    ports.slice(0, scribes).map((port, position) => ({ scribeId: `s${position}`, address: `${host}:${port}` })),
  );
  const cluster = backup === null ? created : restoredFrom(created, backup);
  const { clusterId } = cluster;
  const authority = hasTls ? await newAuthority() : null;
  const tlsOf = async (role: 'scribe' | 'worker', id: string) =>
    authority === null ? {} : { tls: await certified(authority, { clusterId, role, id }) };
  const workers = new Map<number, WorkerNode>();
  const nodes: ScribeNode[] = [];
  context.after(async () => {
    for (const node of [...workers.values(), ...nodes]) await node.stop();
    scratch.remove();
  });
  for (const [position, { scribeId }] of cluster.scribes.entries()) {
    const place = { directory: join(scratch.path, scribeId), host, port: ports[position]!, allowBuffered: true };
    if (backup === null) await formatScribe(cluster, scribeId, place.directory, { allowBuffered: true });
    else await formatFromSnapshot(cluster, scribeId, place.directory, backup, { allowBuffered: true });
    nodes.push(await ScribeNode.start({ ...place, ...(await tlsOf('scribe', scribeId)) }));
  }
  const contacts = { clusterId, scribes: cluster.scribes.map(({ address }) => address) };

  /** Stops the worker if it runs, and starts it with `module`. */
  async function start(number: number, module: URL): Promise<WorkerNode> {
    await workers.get(number)?.stop();
    const workerId = `w${number}`;
    const place = { host, port: ports[scribes + number]!, ...(await tlsOf('worker', workerId)) };
    const worker = await WorkerNode.start({ ...contacts, ...place, workerId, machine: { module } });
    workers.set(number, worker);
    return worker;
  }
  return { contacts: { ...contacts, workers: [] }, start, tlsOf };
}

export const text = (bytes: Uint8Array): string => Buffer.from(bytes).toString();
export const buy = async (worker: WorkerNode): Promise<string> =>
  text((await worker.propose(new Uint8Array(0), LONG)).result);

/** Resolves when the worker has caught up with the log, and runs the code that it was started with. */
export async function deployed(worker: WorkerNode): Promise<void> {
  await worker.read(new Uint8Array(0), LONG);
  // A deploy yields to other work, so on a busy host only the time limit of the test bounds it.
  while (worker.status().code !== worker.status().startedCode) await pause(POLL_MILLIS);
}
