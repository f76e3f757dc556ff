/** An in-process cluster with one scribe, whose workers run the machine of machines/seats.ts. */

import type { TestContext } from 'node:test';
import type { WorkerNode } from '../../../src/node/worker/node.ts';
import type { WorkerNodeOptions } from '../../../src/start-worker.ts';
import { startRig } from '../../harness/cluster.ts';
import { flagsFor, type SeatsOptions } from '../machine/machines/seats.ts';

const SEATS = new URL('../machine/machines/seats.js', import.meta.url);
/** Far longer than a test may take. */
const TIMEOUT = { deadlineMillis: 600_000 };

export const sell = async (worker: WorkerNode, seat: string): Promise<number> =>
  (await worker.propose(Buffer.from(seat), TIMEOUT)).index;

export const ask = async (worker: WorkerNode, seat: string): Promise<string> =>
  Buffer.from(await worker.read(Buffer.from(seat), TIMEOUT)).toString();

export async function seatCluster(context: TestContext) {
  const rig = await startRig(context);
  async function startWorker(options: SeatsOptions = {}, more: Partial<WorkerNodeOptions> = {}): Promise<WorkerNode> {
    const worker = await rig.startWorker(
      `w${rig.workers.size + 1}`,
      { ...more, machine: { module: SEATS } },
      { execArgv: flagsFor(options) },
    );
    await worker.ready(TIMEOUT);
    return worker;
  }
  return { scribe: rig.scribes[0]!, contacts: { ...rig.contacts, workers: [] }, startWorker };
}
