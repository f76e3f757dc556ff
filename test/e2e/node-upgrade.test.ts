/** Restarts every server under load on Node.js 24 and then on 26. Those versions compute some results differently. */
import assert from 'node:assert/strict';
import { join } from 'node:path';
import { test } from 'node:test';
import { pause } from '../../src/base/clock.ts';
import { Client } from '../../src/index.ts';
import { machineClient } from '../../src/machine.ts';
import { Cluster } from '../../src/tools/cluster/cluster.ts';
import { missing } from '../harness/missing.ts';
import type coins from '../node/machine/machines/coins.ts';

const machine = join(import.meta.dirname, '../node/machine/machines/coins.js');
const LONG = { deadlineMillis: 120_000 };

test(
  'no call fails and no acknowledged number changes while the servers move to newer versions of Node.js',
  {
    skip: missing('node24') || missing('node26'),
  },
  () =>
    Cluster.with({ scribes: 3, workers: 2, machine, flags: ['--election-timeout-millis', '2000'] }, async (cluster) => {
      await using client = await Client.connect({ workers: cluster.workers.map(({ address }) => address) });
      const { commands, queries } = machineClient<typeof coins>(client);
      const told: { position: number; coins: number }[] = [];
      let isWriting = true;
      const write = async (): Promise<void> => {
        for (; isWriting; await pause(20)) {
          told.push(await commands.credit(5, LONG));
          await assert.rejects(commands.parse('{"a":1,}', LONG), { code: 'COMMAND_FAILED' });
        }
      };
      const upgrade = async (): Promise<void> => {
        for (const node of ['node24', 'node26']) {
          cluster.node = node;
          for (const server of [...cluster.scribes, ...cluster.workers]) {
            await cluster.process(server.id).stop();
            await ('directory' in server ? cluster.startScribe(server.id) : cluster.startWorker(server.id));
            while (!('directory' in server) && !(await cluster.workerStatus(server.id))?.appliedIndex) await pause(200);
            for (const enough = told.length + 200; told.length < enough; ) await pause(50);
            console.log(`${server.id} runs ${node}; ${told.length} credits, the last of ${told.at(-1)?.coins} coins`);
          }
        }
        isWriting = false;
      };
      await Promise.all([upgrade(), ...Array.from({ length: 4 }, write)]);

      const credits = await queries.credits(undefined, LONG);
      assert.equal(credits.length, told.length);
      for (const { position, coins } of told) assert.equal(credits[position], coins, `credit ${position}`);
      assert.ok(new Set(credits).size > 1, 'these versions compute alike, so the run shows nothing');
      for (const { id } of cluster.workers) assert.deepEqual((await cluster.workerStatus(id))?.alarms, []);
      console.log(`all ${told.length} credits are as they were acknowledged`);
    }),
);
