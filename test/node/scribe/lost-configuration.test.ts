/** One scribe of three is gone, and another cannot read who the members are. No leader can be elected without its vote. */
import assert from 'node:assert/strict';
import { join } from 'node:path';
import { describe, test } from 'node:test';
import { freePorts } from '../../../src/net/free-ports.ts';
import { ScribeNode } from '../../../src/node/scribe/node.ts';
import { createCluster, formatScribe } from '../../../src/ops/operator/files/cluster-file.ts';
import { WorkerNode } from '../../../src/start-worker.ts';
import { scratchDirectory } from '../../../src/tools/cluster/scratch.ts';
import { until } from '../../../src/tools/cluster/until.ts';
import { damage } from '../../storage/objects.ts';
import { SEGMENT_BYTES } from '../../storage/temporary.ts';

const host = '127.0.0.1';
/** A proven snapshot has its manifest in two labels, each written twice. */
const LABELS = 4;
const CALL_OPTIONS = { deadlineMillis: 60_000 };

describe('a scribe that has lost its configuration', { concurrency: true }, () => {
  for (const place of ['log', 'manifest'])
    test(`R29: gets the ${place} from a peer without a leader, and then elects one`, async (context) => {
      const scratch = scratchDirectory();
      const [port = 0, ...ports] = await freePorts(4);
      const addresses = ports.map((one) => `${host}:${one}`);
      const cluster = createCluster(addresses.map((address, number) => ({ scribeId: `s${number}`, address })));
      const directoryOf = (number: number): string => join(scratch.path, `s${number}`);
      const running: { stop(): Promise<void> }[] = [];
      context.after(async () => {
        for (const node of running.reverse()) await node.stop();
        scratch.remove();
      });
      const startScribe = async (number: number): Promise<ScribeNode> => {
        const where = { directory: directoryOf(number), host, port: ports[number]! };
        const node = await ScribeNode.start({ ...where, allowBuffered: true });
        running.push(node);
        return node;
      };
      const startWorker = async (): Promise<WorkerNode> => {
        const machine = { module: new URL('../machine/machines/list.js', import.meta.url) };
        const { clusterId } = cluster;
        const node = await WorkerNode.start({ clusterId, scribes: addresses, workerId: 'w', host, port, machine });
        running.push(node);
        return node;
      };
      for (const number of [0, 1])
        await formatScribe(cluster, `s${number}`, directoryOf(number), {
          allowBuffered: true,
          segmentBytes: SEGMENT_BYTES,
        });
      const [hurt] = await Promise.all([startScribe(0), startScribe(1)]);
      const first = await startWorker();
      await first.propose(Buffer.from('one'), CALL_OPTIONS);
      if (place === 'manifest') {
        await first.takeSnapshot({ compact: true });
        await until('the log to be dropped', () => hurt.status().logStart.index > 0 || undefined);
      }
      await first.propose(Buffer.from('two'), CALL_OPTIONS);
      await first.stop();
      await hurt.stop();

      damage(directoryOf(0), Buffer.from(addresses[2]!), place === 'manifest' ? LABELS : 1);
      const again = await startScribe(0);
      assert.equal(again.status().state, 'unsure');
      const { result } = await (await startWorker()).propose(Buffer.from('three'), CALL_OPTIONS);
      assert.deepEqual([Buffer.from(result).toString(), again.status().state], ['3', 'ok']);
    });
});
