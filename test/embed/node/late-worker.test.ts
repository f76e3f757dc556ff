/** A rollout waits for `status` after each restart. Tests that a node whose scribe alone has started is not healthy. */
import assert from 'node:assert/strict';
import { EventEmitter, once } from 'node:events';
import { test } from 'node:test';
import { silentLogger as log } from '../../../src/base/log.ts';
import { startServers } from '../../../src/embed/servers.ts';
import { freePorts } from '../../../src/net/free-ports.ts';
import { WorkerNode } from '../../../src/node/worker/node.ts';
import { checkHealth } from '../../../src/ops/operator/health/checker.ts';
import { ClusterWatch } from '../../../src/ops/operator/monitor/cluster-status.ts';
import { until } from '../../../src/tools/cluster/until.ts';
import { temporaryDirectory } from '../../harness/temporary.ts';
import { LONG_DEADLINE, TALLY } from './rig.ts';

test("a node's worker raises an alarm until it has started", async (context) => {
  const gate = new EventEmitter();
  const launch = WorkerNode.launch.bind(WorkerNode);
  context.mock.method(WorkerNode, 'launch', async (...args: Parameters<typeof launch>) => {
    gate.emit('reached');
    await once(gate, 'opened');
    return await launch(...args);
  });
  const address = `127.0.0.1:${await freePorts(1)}`;
  const badAlarms = async (): Promise<string[]> => {
    const alarms = checkHealth({ cluster: await new ClusterWatch().poll({ scribes: [address], workers: [] }) });
    return alarms.flatMap(({ severity, code, subject }) => (severity === 'bad' ? `${code}: ${subject}` : []));
  };
  const machine = { module: TALLY };
  const starting = startServers({ directory: temporaryDirectory(), address, machine }, { log });
  context.after(async () => (await starting).stop());
  await once(gate, 'reached');
  const early = await badAlarms();
  gate.emit('opened');
  assert.ok(early.includes(`silent-server: worker at ${address}/worker`), early.join());
  await until('no bad alarm', async () => (await badAlarms()).length === 0 || undefined, LONG_DEADLINE.deadlineMillis);
});
