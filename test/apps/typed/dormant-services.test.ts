/** A typed machine runs a service only once it needs it, whichever call is the first to do so. */

import assert from 'node:assert/strict';
import { type TestContext, test } from 'node:test';
import { logsStats } from '../../../src/apps/logs/server/status.ts';
import { NamedLogs } from '../../../src/logs.ts';
import { machineClient } from '../../../src/machine.ts';
import { startRig } from '../../harness/cluster.ts';
import type counter from './idle-counter.ts';

const LONG = { deadlineMillis: 600_000 };
const MACHINE = { module: new URL('idle-counter.js', import.meta.url) };

async function startCounter(context: TestContext) {
  const rig = await startRig(context);
  const start = async () => {
    const worker = await rig.startWorker('w', { machine: MACHINE });
    const { commands, watch } = machineClient<typeof counter>(worker);
    await commands.add(undefined, LONG);
    // Only a service that runs adds tiles or tables to the status.
    const running = () =>
      ['logs', 'timers'].filter((name) => Object.keys(worker.status().services[name] ?? {}).length > 0);
    return { worker, commands, watch, running, log: new NamedLogs(worker, LONG).log('notes') };
  };
  return { ...(await start()), restart: start };
}

test('a counter runs no service for named logs or timers, until its first timer', async (context) => {
  const { worker, commands, watch, running } = await startCounter(context);
  assert.deepEqual(running(), []);
  assert.equal(logsStats(worker.status())?.count, 0, 'the command line must see that the machine has named logs');
  await commands.addSoon(undefined, LONG);
  for await (const count of watch.count()) if (count === 2) break;
  assert.deepEqual(running(), ['timers']);
});

test('a reader that waits for the first record of any log gets it', async (context) => {
  const { log } = await startCounter(context);
  const records = log.follow();
  const first = records.next();
  await log.append(Buffer.from('first'));
  assert.equal((await first).value?.index, 1);
  await records.return();
});

test('the first record may be an out-of-line value, which can be read after a restart from a snapshot', async (context) => {
  const { log, worker, restart } = await startCounter(context);
  const record = Buffer.alloc(300_000, 'large');
  await log.append(record);
  await worker.takeSnapshot();
  const restarted = await restart();
  assert.ok(record.equals((await restarted.log.read().next()).value!.bytes));
  assert.deepEqual(restarted.running(), ['logs']);
});
