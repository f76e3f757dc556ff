/** One scribe and some workers in this process, which sell seats. */
import { join } from 'node:path';
import type { TestContext } from 'node:test';
import { type Logger, silentLogger } from '../../../src/base/log.ts';
import { freePorts } from '../../../src/net/free-ports.ts';
import { ScribeNode } from '../../../src/node/scribe/node.ts';
import type { WorkerNodeOptions } from '../../../src/node/worker/options.ts';
import { createCluster, formatScribe } from '../../../src/ops/operator/files/cluster-file.ts';
import { WorkerNode } from '../../../src/start-worker.ts';
import { scratchDirectory } from '../../../src/tools/cluster/scratch.ts';
import type { SeatsOptions } from '../machine/machines/seats.ts';

const SEATS = new URL('../machine/machines/seats.js', import.meta.url);
const HOST = '127.0.0.1';
/** Far longer than a test may take. */
const TIMEOUT = { deadlineMillis: 600_000 };

export const sell = async (worker: WorkerNode, seat: string): Promise<number> =>
  (await worker.propose(Buffer.from(seat), TIMEOUT)).index;

export const ask = async (worker: WorkerNode, seat: string): Promise<string> =>
  Buffer.from(await worker.read(Buffer.from(seat), TIMEOUT)).toString();

export async function seatCluster(context: TestContext) {
  const scratch = scratchDirectory();
  const [port, ...workerPorts] = (await freePorts(4)) as [number, ...number[]];
  const scribes = [`${HOST}:${port}`];
  const cluster = createCluster([{ scribeId: 'a', address: `${HOST}:${port}` }]);
  const directory = join(scratch.path, 'a');
  await formatScribe(cluster, 'a', directory, { allowBuffered: true });
  const scribe = await ScribeNode.start({ directory, host: HOST, port, allowBuffered: true });
  const workers: WorkerNode[] = [];
  context.after(async () => {
    for (const worker of workers.reverse()) await worker.stop();
    await scribe.stop();
    scratch.remove();
  });
  const contacts = { clusterId: cluster.clusterId, scribes, workers: [] };
  async function startWorker(
    options: SeatsOptions = {},
    logger: Logger = silentLogger,
    more: Pick<WorkerNodeOptions, 'snapshotLogBytes'> = {},
  ): Promise<WorkerNode> {
    const place = { workerId: `w${workers.length + 1}`, host: HOST, port: workerPorts[workers.length] as number };
    const machine = { module: SEATS, options };
    const worker = await WorkerNode.start({
      ...place,
      ...more,
      clusterId: cluster.clusterId,
      scribes,
      machine,
      logger,
    });
    workers.push(worker);
    await worker.ready(TIMEOUT);
    return worker;
  }
  return { scribe, contacts, startWorker };
}
