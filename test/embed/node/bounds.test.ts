/** Tests that a bound which fills up in a real node shows in its alarms and in its registry. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { Registry } from 'prom-client';
import { until } from '../../../src/tools/cluster/until.ts';
import { temporaryDirectory } from '../../harness/temporary.ts';
import { LONG_DEADLINE, start, untilEvent } from './rig.ts';

test('a node reports a bound that fills up, until room is made', async (context) => {
  const { node } = await start({ directory: temporaryDirectory(), flushing: { flushMillis: 100 } });
  context.after(() => node.stop());
  const registry = new Registry();
  await node.registerMetrics(registry);
  await node.ready(LONG_DEADLINE);
  await node.commands.order(1, LONG_DEADLINE);
  const groups = Array.from({ length: 70 }, (_, number) => node.logs.jobs.group(`group-${number}`));
  await Promise.all(groups.map((group) => group.create()));
  const filling = () => node.alarms.find(({ code }) => code === 'filling-bound');
  await untilEvent(node, 'alarm', filling);
  assert.match(filling()!.message, /^groups-of-log: 70 of 100 /);
  assert.equal(filling()!.detail, 'the fullest is log jobs');

  const metrics = await registry.metrics();
  assert.match(metrics, /^scriptorium_worker_bound_used\{.*bound="groups-of-log".*\} 70$/m);
  assert.match(metrics, /^scriptorium_worker_bound_limit\{.*bound="groups-of-log".*\} 100$/m);
  assert.match(metrics, /^scriptorium_worker_bound_used\{.*bound="sessions".*\} [1-9]$/m);

  const disk = await until('the leader to measure the disk', async () =>
    (await node.status()).worker?.bounds?.find(({ name }) => name === 'log-disk-space'),
  );
  assert.ok(disk.used > 0 && disk.used < disk.limit / 2);
  assert.equal(disk.fullest, 'log jobs');

  await Promise.all(groups.slice(59).map((group) => group.delete()));
  await until('the alarm to end', () => filling() === undefined || undefined);
});
