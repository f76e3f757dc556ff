/**
 * Tests logs, metrics and traces on three real embedded nodes, with pino, prom-client, the OpenTelemetry SDK and an OTLP
 * receiver. Each test continues with the cluster that the test before it has left.
 */
import assert from 'node:assert/strict';
import { join } from 'node:path';
import { after, mock, test } from 'node:test';
import { context, propagation, ROOT_CONTEXT, type SpanContext, trace } from '@opentelemetry/api';
import { OTLPTraceExporter } from '@opentelemetry/exporter-trace-otlp-http';
import { BatchSpanProcessor, NodeTracerProvider } from '@opentelemetry/sdk-trace-node';
import { pino } from 'pino';
import { Registry } from 'prom-client';
import { Client, type EmbeddedNode, startNode } from '../../../src/index.ts';
import type { Message, NamedLog } from '../../../src/logs.ts';
import { machineClient } from '../../../src/machine.ts';
import { freePorts } from '../../../src/net/free-ports.ts';
import { takeSnapshot } from '../../../src/ops/operator/control/snapshots.ts';
import { until } from '../../../src/tools/cluster/until.ts';
import { ANY_CLUSTER } from '../../../src/wire/handshake.ts';
import type desk from '../../apps/typed/telemetry/desk.ts';
import { type ReceivedSpan, startOtlpReceiver } from '../../harness/otlp-receiver.ts';
import { temporaryDirectory } from '../../harness/temporary.ts';
import { LONG_DEADLINE } from './rig.ts';

type Node = EmbeddedNode<typeof desk>;

const root = temporaryDirectory();
const machine = new URL('../../apps/typed/telemetry/desk.js', import.meta.url);
const peers = (await freePorts(3)).map((port) => `127.0.0.1:${port}`);
const lines: Record<string, unknown>[] = [];
const logger = pino({}, { write: (line) => void lines.push(JSON.parse(line)) });
const registry = new Registry();
const receiver = await startOtlpReceiver();
const provider = new NodeTracerProvider({
  spanProcessors: [new BatchSpanProcessor(new OTLPTraceExporter({ url: receiver.url }))],
});
const running = new Set<Node>();
after(async () => {
  await Promise.all([...running].map((node) => node.stop()));
  await provider.shutdown();
  receiver.close();
});

const printed: string[] = [];
const write = process.stdout.write.bind(process.stdout);
mock.method(process.stdout, 'write', (bytes: Uint8Array) => {
  const text = Buffer.from(bytes).toString();
  return text.startsWith('printed at') ? printed.push(text) > 0 : write(bytes);
});

async function startAt(address: string): Promise<void> {
  const directory = join(root, address);
  // A long election timeout keeps the leader in place on a busy host. A change of leader could lose log lines.
  const options = { machine, peers, address, directory, logger, electionTimeoutMillis: 4000 };
  const node = await startNode<typeof desk>(options);
  running.add(node);
  await node.registerMetrics(registry);
  // The first node has no cluster yet, but the first scrape must already have the metrics of commands.
  assert.ok(registry.getSingleMetric('scriptorium_worker_commands_total'));
}

async function stop(node: Node): Promise<void> {
  running.delete(node);
  await node.stop();
}

/** Waits until every node has applied all that was acknowledged. */
async function roles(): Promise<{ leader: Node; follower: Node }> {
  const nodes = [...running];
  for (const node of nodes) await node.queries.count(undefined, LONG_DEADLINE);
  const leader = await until('one leader for all', () =>
    nodes.find(({ leader }) => leader?.isSelf && nodes.every((node) => node.leader?.term === leader.term)),
  );
  return { leader, follower: nodes.find((node) => node !== leader)! };
}

const linesWith = (text: string) => lines.filter(({ msg }) => String(msg).includes(text));

/** Adds up the samples of all nodes that have this name and these labels, in one scrape. */
async function total(name: string, ...labels: string[]): Promise<number> {
  const samples = (await registry.metrics())
    .split('\n')
    .filter((line) => line.startsWith(`scriptorium_worker_${name}{`));
  const wanted = samples.filter((sample) => labels.every((label) => sample.includes(label)));
  return wanted.reduce((sum, sample) => sum + Number(sample.split(' ').at(-1)), 0);
}

/** Runs `work` in a new trace, as the handler of an HTTP request would. */
const inRequest = (work: () => Promise<unknown>): Promise<SpanContext> =>
  trace.getTracer('test').startActiveSpan('request', async (span) => {
    await work();
    span.end();
    return span.spanContext();
  });

async function spansOf({ traceId }: SpanContext, name: string): Promise<ReceivedSpan[]> {
  await provider.forceFlush();
  return receiver.spans.filter((span) => span.traceId === traceId && span.name === name);
}

/** Runs a consumer group until `handler` has returned true. */
async function workUntil<Value>(
  group: ReturnType<NamedLog<Value>['group']>,
  handler: (message: Message<Value>) => unknown,
): Promise<void> {
  const stopping = new AbortController();
  const options = { signal: stopping.signal, backoffMillis: 0, onError() {} };
  await group.work(async (message) => (await handler(message)) === true && stopping.abort(), options);
}

await Promise.all(peers.map(startAt));

test('a line of `context.log` and of `console.log` appears once, although three nodes run the command', async () => {
  const { follower } = await roles();
  for (const _ of [1, 2]) await follower.commands.order(1, { ...LONG_DEADLINE, idempotencyKey: 'first' });
  await follower.commands.print(undefined, LONG_DEADLINE);
  await roles();
  await until('the printed line', () => printed[0]);
  assert.deepEqual(printed, ['printed at 2\n']);
  assert.deepEqual(
    linesWith('ordered').map(({ level, command, job }) => [level, command, job]),
    [[30, 'order', 1]],
  );
});

test('20 calls that throw give one line with the place, and count as failed and not as applied', async () => {
  const { follower } = await roles();
  for (let call = 0; call < 20; call++)
    await assert.rejects(follower.commands.crash(undefined, LONG_DEADLINE), { code: 'COMMAND_FAILED' });
  await roles();
  const [line, ...more] = linesWith('the command crash threw').filter(({ suppressed }) => suppressed === undefined);
  assert.deepEqual([line?.level, line?.error, more], [50, 'TypeError: the command is broken', []]);
  assert.match(String(line?.place), /^desk\.[jt]s:\d+$/);
  assert.equal(await total('commands_total', 'command="crash"', 'outcome="failed"'), 20);
  assert.equal(await total('commands_total', 'command="crash"'), 20);
  assert.equal(await total('proposals_total', 'outcome="COMMAND_FAILED"'), 20);
  assert.equal(await total('command_duration_seconds_count', 'command="crash"'), 20);
  assert.ok((await total('command_duration_seconds_sum', 'command="crash"')) > 0);
});

test('commands and queries have spans with stage times on the leader, a follower and a remote client', async (t) => {
  provider.register();
  const { leader, follower } = await roles();
  const client = await Client.connect({ workers: peers });
  t.after(() => client.close());
  for (const caller of [leader, follower, machineClient<typeof desk>(client)]) {
    const request = await inRequest(async () => {
      const count = await caller.commands.tick(undefined, LONG_DEADLINE);
      assert.equal(await caller.queries.count(undefined, LONG_DEADLINE), count);
    });
    const [command] = await spansOf(request, 'command tick');
    const [query] = await spansOf(request, 'query count');
    for (const { parentSpanId, kind, status, attributes, millis } of [command!, query!]) {
      assert.deepEqual([parentSpanId, kind, status.code], [request.spanId, 3, 0]);
      assert.equal(attributes['scriptorium.outcome'], 'executed');
      const stages = ['queue', 'replication', 'machine'].map((stage) =>
        Number(attributes[`scriptorium.${stage}_millis`]),
      );
      assert.ok(stages[0]! >= 0 && stages[1]! > 0 && stages[2]! > 0, `${stages}`);
      assert.ok(stages[0]! + stages[1]! + stages[2]! <= millis + 1, `${stages} in ${millis}`);
    }
    const { 'scriptorium.handler_millis': handler, 'scriptorium.machine_millis': inMachine } = command!.attributes;
    assert.ok(Number(handler) <= Number(inMachine));
  }
});

test('the span of a call that throws is an error, and that of a refusal names its code', async () => {
  const { follower } = await roles();
  const request = await inRequest(() =>
    Promise.allSettled([
      follower.commands.crash(undefined, LONG_DEADLINE),
      follower.commands.refuse(undefined, LONG_DEADLINE),
    ]),
  );
  const summaryOf = async (name: string) =>
    (await spansOf(request, name)).map(({ status, attributes }) => [
      status.code,
      attributes['scriptorium.outcome'],
      attributes['error.type'] ?? attributes['scriptorium.refusal'],
    ]);
  assert.deepEqual(await summaryOf('command crash'), [[2, 'not-executed', 'COMMAND_FAILED']]);
  assert.deepEqual(await summaryOf('command refuse'), [[0, 'not-executed', 'NO']]);
});

test('a call that is not sampled leaves no context', async () => {
  const { follower } = await roles();
  const unsampled = propagation.extract(ROOT_CONTEXT, { traceparent: `00-${'1'.repeat(32)}-${'a'.repeat(16)}-00` });
  await context.with(unsampled, () => follower.commands.order(2, LONG_DEADLINE));
  assert.equal(await follower.logs.jobs.traceparentOf({ index: 2 }), undefined);
});

test('a trace continues in the log lines, the handler and the dead letter of an event', async () => {
  const { leader, follower } = await roles();
  const request = await inRequest(() => follower.commands.order(3, LONG_DEADLINE));
  const [call] = await spansOf(request, 'command order');
  await roles();
  const line = linesWith('ordered').find(({ job }) => job === 3);
  assert.deepEqual([line?.trace_id, line?.span_id], [request.traceId, call?.spanId]);

  const group = leader.logs.jobs.group('mail', { from: 3, maxDeliveries: 1, deadLetter: 'failed' });
  const stopping = new AbortController();
  const failing = group.work(() => Promise.reject(new Error('no mail')), {
    signal: stopping.signal,
    backoffMillis: 0,
    onError() {},
  });
  let active: string | undefined;
  await workUntil(follower.logs.log('failed').group('alert'), () => {
    active = trace.getActiveSpan()?.spanContext().spanId;
    return true;
  });
  stopping.abort();
  await failing;
  const [handled] = await spansOf(request, 'process jobs');
  const [alerted] = await spansOf(request, 'process failed');
  assert.deepEqual(
    [handled?.parentSpanId, handled?.kind, handled?.status],
    [call?.spanId, 5, { code: 2, message: 'no mail' }],
  );
  assert.deepEqual([alerted?.parentSpanId, alerted?.spanId], [call?.spanId, active]);
  const { value: letter } = await group.deadLetters().next();
  assert.equal(await leader.logs.jobs.traceparentOf(letter!), `00-${request.traceId}-${call?.spanId}-01`);

  await group.retryDeadLetters();
  await workUntil(group, () => true);
  assert.equal((await spansOf(request, 'process jobs')).length, 2);
});

test('a trace passes through a chain of timers, and survives a failover and a restart from a snapshot', async () => {
  const { leader, follower } = await roles();
  const request = await inRequest(() => follower.commands.chain(2, LONG_DEADLINE));
  await until('both timers', async () => (await follower.logs.reminders.status()).lastIndex === 2 || undefined);
  const traceIdsAt = async ({ logs }: Node) => {
    const found: unknown[] = [];
    for await (const record of logs.reminders.read())
      found.push((await logs.reminders.traceparentOf(record))?.slice(3, 35));
    return found;
  };
  await stop(leader);
  assert.deepEqual(await traceIdsAt((await roles()).leader), [request.traceId, request.traceId]);

  await takeSnapshot({ clusterId: ANY_CLUSTER, scribes: peers, workers: [...running].map(({ address }) => address) });
  await Promise.all([...running].map(stop));
  await Promise.all(peers.map(startAt));
  await workUntil((await roles()).follower.logs.reminders.group('late'), ({ index }) => index === 2);
  assert.equal((await spansOf(request, 'process reminders')).length, 2);
});

test('the snapshot and the restarts have repeated no line, and the suppressed errors were counted', () => {
  assert.equal(printed.length, 1);
  assert.deepEqual(
    linesWith('ordered').map(({ job }) => job),
    [1, 2, 3],
  );
  const errors = linesWith('the command crash threw').map(({ suppressed = 1 }) => Number(suppressed));
  assert.equal(
    errors.reduce((sum, count) => sum + count),
    21,
  );
});
