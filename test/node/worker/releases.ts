/** Helpers for tests of deploys: an in-process cluster, and releases of a small state machine for its workers. */

import { join } from 'node:path';
import type { TestContext } from 'node:test';
import { pathToFileURL } from 'node:url';
import { FORMAT } from '../../../src/apps/testing/rig.ts';
import { pause } from '../../../src/base/clock.ts';
import type { WorkerNode } from '../../../src/node/worker/node.ts';
import { withArchive } from '../../../src/ops/operator/archive/open.ts';
import { restoreFromArchive } from '../../../src/ops/operator/archive/restore.ts';
import { createRig } from '../../harness/cluster.ts';
import { writeTree } from '../../harness/temporary.ts';
import { certified, newAuthority } from '../../net/tls/certified.ts';

export const LONG = { deadlineMillis: 120_000 };
const POLL_MILLIS = 20;

/** Source text of `snapshot` and `restore`. */
export const SAVING = {
  sound: 'snapshot: () => [now()], restore([piece]) { owed = Number(Buffer.from(piece)); }',
  lossy: "snapshot: () => [Buffer.from('0')], restore([piece]) { owed = Number(Buffer.from(piece)); }",
  none: '',
};

/** Writes a machine that adds an imported price for each command, and answers with the sum. Returns its URL. */
export function release(price: number, saving = SAVING.sound): URL {
  const directory = writeTree({
    'price.mjs': `export const price = ${price};`,
    'till.mjs': `import { price } from './price.mjs';
      export default () => { let owed = 0; const now = () => Buffer.from(String(owed));
        return { apply() { owed += price; return now(); }, read: now, digest: () => String(owed), ${saving} }; };`,
  });
  return pathToFileURL(join(directory, 'till.mjs'));
}

export async function startCluster(
  context: TestContext,
  { scribes = 1, hasTls = false, backup = null as string | null } = {},
) {
  const rig = await createRig(context, { scribes });
  if (backup === null) await rig.format();
  else {
    const homes = rig.file.scribes.map(({ scribeId }) => ({ scribeId, directory: rig.pathOf(scribeId) }));
    rig.file = (
      await withArchive({ url: backup }, (it) => restoreFromArchive(it, rig.file, homes, { format: FORMAT }))
    ).cluster;
  }
  const { clusterId } = rig.file;
  const authority = hasTls ? await newAuthority() : null;
  const tlsOf = async (role: 'scribe' | 'worker' | 'admin' | 'client', id: string) =>
    authority === null ? {} : { tls: await certified(authority, { clusterId, role, id }) };
  for (const [number, { scribeId }] of rig.file.scribes.entries()) {
    await rig.startScribe(number, await tlsOf('scribe', scribeId));
  }
  /** Stops the worker if it runs, and starts it with `module`. */
  const start = async (number: number, module: URL, settings?: object): Promise<WorkerNode> =>
    await rig.startWorker(`w${number}`, { ...(await tlsOf('worker', `w${number}`)), machine: { module, settings } });
  return { contacts: { ...rig.contacts, workers: [] }, file: rig.file, start, tlsOf };
}

export const text = (bytes: Uint8Array): string => Buffer.from(bytes).toString();
export const buy = async (worker: Pick<WorkerNode, 'propose'>): Promise<string> =>
  text((await worker.propose(new Uint8Array(0), LONG)).result);

/** Resolves when the worker has caught up with the log, and runs the code that it was started with. */
export async function deployed(worker: WorkerNode): Promise<void> {
  await worker.read(new Uint8Array(0), LONG);
  // A deploy yields to other work, so on a busy host only the time limit of the test bounds it.
  while (worker.status().code !== worker.status().startedCode) await pause(POLL_MILLIS);
}
