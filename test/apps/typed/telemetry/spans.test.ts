/** Tests the client's spans with the real SDK in set-ups that go wrong. test/embed/node/telemetry.test.ts has the rest. */
import assert from 'node:assert/strict';
import { createRequire } from 'node:module';
import { afterEach, test } from 'node:test';
import { context, trace } from '@opentelemetry/api';
import { NodeTracerProvider, type ReadableSpan } from '@opentelemetry/sdk-trace-node';
import { machineClient } from '../../../../src/apps/typed/client/machine-client.ts';
import { decodeCalls } from '../../../../src/apps/typed/format/calls.ts';
import type { LogService } from '../../../../src/node/client/log-service.ts';
import desk from './desk.ts';
import { Reporting } from './reporting.ts';

afterEach(() => {
  trace.disable();
  context.disable();
});

/** Registers a tracer provider, but no context manager. */
function register(onEnd: (span: ReadableSpan) => void): void {
  const nothing = async (): Promise<void> => {};
  const processor = { onStart() {}, onEnd, forceFlush: nothing, shutdown: nothing };
  trace.setGlobalTracerProvider(new NodeTracerProvider({ spanProcessors: [processor] }));
}

function secondCopyOfApi(): typeof import('@opentelemetry/api') {
  const require = createRequire(import.meta.url);
  for (const path of Object.keys(require.cache)) if (path.includes('/@opentelemetry/api/')) delete require.cache[path];
  return require('@opentelemetry/api');
}

/** A client that notes the trace context of each of its commands. */
function notingClient() {
  const copy = new Reporting(desk);
  const seen = { annotations: [] as unknown[] };
  const service = {
    async propose(command: Uint8Array) {
      seen.annotations.push(...decodeCalls(command).map(({ annotations }) => annotations?.trace));
      return { result: copy.apply(command), index: copy.index };
    },
    read: async (query: Uint8Array) => copy.machine.read(query),
  } as LogService;
  return { seen, ...machineClient<typeof desk>(service) };
}

test('a call carries a context only while tracing is on, from the very next call', async () => {
  const { commands, seen } = notingClient();
  const spans: ReadableSpan[] = [];
  await commands.tick();
  register((span) => spans.push(span));
  await commands.tick();
  trace.disable();
  await commands.tick();
  const { traceId, spanId } = spans[0]!.spanContext();
  assert.deepEqual(seen.annotations, [undefined, `00-${traceId}-${spanId}-01`, undefined]);
});

test('a provider that an older copy of the API has registered gets spans', async () => {
  const names: string[] = [];
  register(({ name }) => names.push(name));
  const registration = Reflect.get(globalThis, Symbol.for('opentelemetry.js.api.1'));
  const { version } = registration;
  registration.version = '1.0.0';
  try {
    secondCopyOfApi().trace.getTracer('a newer copy').startSpan('ignored by the version check').end();
    await notingClient().commands.tick();
  } finally {
    registration.version = version;
  }
  assert.deepEqual(names, ['command tick']);
});

test('a span processor that throws changes no outcome', async () => {
  register(() => assert.fail('the processor is broken'));
  const { commands } = notingClient();
  assert.equal(await commands.tick(), 1);
  await assert.rejects(commands.refuse(), { code: 'NO' });
});
