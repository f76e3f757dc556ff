/**
 * Tests examples/shop. Three real processes serve several tenants, while version 2 is rolled out one copy at a time.
 * The test records what each tenant was told, and compares that with the state, the jobs, the logs and the traces.
 */
import assert from 'node:assert/strict';
import { type ChildProcess, spawn, spawnSync } from 'node:child_process';
import { once } from 'node:events';
import { cpSync, mkdirSync, symlinkSync } from 'node:fs';
import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import { join } from 'node:path';
import { createInterface } from 'node:readline';
import { json } from 'node:stream/consumers';
import { test } from 'node:test';
import { setTimeout as pause } from 'node:timers/promises';
import Fastify from 'fastify';
import { replyWithError } from '../../examples/shop/errors.ts';
import { ScriptoriumError } from '../../src/index.ts';
import { reservePortBlock } from '../../src/net/free-ports.ts';
import { environment } from '../../src/tools/cluster/server-process.ts';
import { startOtlpReceiver } from '../harness/otlp-receiver.ts';
import { ROOT } from '../harness/root.ts';
import { temporaryDirectory, writeTree } from '../harness/temporary.ts';

const TENANTS = ['acme', 'bolt', 'core'];
const COPIES = [0, 1, 2];
const PRICE_CENTS = 900;
const SHIPPING_CENTS = 350;
/** The shortest pause between the requests of one caller. */
const PACE_MILLIS = 300;
/** The same pause while a copy is starting. That copy gets no calls yet, and needs the processors. */
const SLOW_PACE_MILLIS = 1500;

interface Answer {
  /** 0 if no answer has arrived. */
  readonly status: number;
  readonly body: { code?: string; outcome?: string; id?: number; quantity?: number; units?: number };
}

interface Call {
  readonly tenant: string;
  readonly path: string;
  readonly key?: string;
  readonly body?: { sku: string; quantity?: number; units?: number; priceCents?: number };
}

function run(cwd: string, program: string, ...args: string[]): void {
  const { status, stdout, stderr, error } = spawnSync(program, args, { cwd, encoding: 'utf8', env: environment() });
  assert.equal(status, 0, `${program}: ${error ?? ''}${stdout}${stderr}`);
}

/** Makes a project with the example in `1/` and the patched example in `2/`. Both are type-checked and compiled. */
function buildReleases(): string {
  const project = writeTree({
    'package.json': '{ "type": "module" }',
    'tsconfig.json': JSON.stringify({
      extends: join(ROOT, 'tsconfig.json'),
      compilerOptions: { rootDir: '.', outDir: 'dist', tsBuildInfoFile: null, composite: false, declaration: false },
      include: ['1', '2'],
    }),
  });
  mkdirSync(join(project, 'node_modules'));
  symlinkSync(ROOT, join(project, 'node_modules/scriptorium'));
  for (const name of ['@opentelemetry', '@types', 'fastify', 'pino', 'prom-client', 'zod'])
    symlinkSync(join(ROOT, 'node_modules', name), join(project, 'node_modules', name));
  for (const version of ['1', '2']) cpSync(join(ROOT, 'examples/shop'), join(project, version), { recursive: true });
  run(join(project, '2'), 'patch', '-p1', '--fuzz=0', '--input=version-2.patch');
  run(project, process.execPath, join(ROOT, 'node_modules/typescript/bin/tsc'));
  return join(project, 'dist');
}

test('the shop answers each kind of error with a status and an outcome that are true', async () => {
  const cases = [
    [new ScriptoriumError('OVERLOADED', 'no room', { retryAfterMillis: 2500 }), 429, 'not-executed', '3'],
    [new ScriptoriumError('NO_QUORUM', 'no quorum'), 503, 'not-executed', '1'],
    [new ScriptoriumError('DEADLINE_EXCEEDED', 'too late'), 504, 'unknown', '1'],
    [new ScriptoriumError('CODE_DIFFERS', 'old runtime', { outcome: 'unknown' }), 504, 'unknown', '1'],
    [new TypeError('a bug in a route'), 500, 'unknown', undefined],
  ] as const;
  for (const [error, ...expected] of cases) {
    const app = Fastify().setErrorHandler(replyWithError);
    const response = await app.get('/', () => Promise.reject(error)).inject('/');
    assert.deepEqual([response.statusCode, response.json().outcome, response.headers['retry-after']], expected);
  }
});

test('the shop example', { timeout: 1_800_000 }, async (context) => {
  const releases = buildReleases();
  await context.test('passes its own tests in both versions', () => {
    for (const version of ['1', '2']) run(releases, process.execPath, join(version, 'shop.test.js'));
  });

  // The warehouse never answers the very first job, and fails the first attempt of every fifth order.
  const attempted = new Set<string>();
  const shipped = new Map<string, unknown>();
  const warehouse = createServer(async (request, response) => {
    const order = await json(request).catch(() => undefined);
    if (order === undefined) return;
    const key = String(request.headers['idempotency-key']);
    const isFirstAttempt = !attempted.has(key);
    attempted.add(key);
    if (isFirstAttempt && attempted.size === 1) return;
    if (isFirstAttempt && /[05]$/.test(key)) response.statusCode = 503;
    else shipped.set(key, order);
    response.end();
  });
  await once(warehouse.listen(0, '127.0.0.1'), 'listening');
  const receiver = await startOtlpReceiver();

  const firstPort = await reservePortBlock();
  const peers = COPIES.map((copy) => `127.0.0.1:${firstPort + copy}`);
  const portOf = (copy: number) => firstPort + 10 + copy;
  const data = temporaryDirectory();
  const children: ChildProcess[] = [];
  /** As behind a load balancer, a copy gets new calls once it is ready. It still gets them while it stops. */
  const inRotation = new Set<number>();
  const lines: Record<string, unknown>[] = [];
  /** The first fault that was found in the background. It ends every wait. */
  let fault: unknown;
  let isOver = false;
  context.after(() => {
    isOver = true;
    for (const child of children) child.kill('SIGKILL');
    warehouse.close().closeAllConnections();
    receiver.close();
  });

  function start(copy: number, version: string): void {
    const child = spawn(process.execPath, [join(releases, version, 'server.js')], {
      stdio: ['ignore', 'pipe', 'inherit'],
      env: {
        ...environment(),
        PORT: `${portOf(copy)}`,
        DIRECTORY: join(data, `${copy}`),
        ADDRESS: peers[copy],
        PEERS: peers.join(),
        ELECTION_TIMEOUT_MILLIS: '5000',
        TOKENS: JSON.stringify(Object.fromEntries(TENANTS.map((tenant) => [tenant, `${tenant}-token`]))),
        WAREHOUSE_URL: `http://127.0.0.1:${(warehouse.address() as AddressInfo).port}`,
        SHIPPING_CENTS: `${SHIPPING_CENTS}`,
        OTEL_EXPORTER_OTLP_ENDPOINT: new URL(receiver.url).origin,
      },
    });
    createInterface(child.stdout).on('line', (line) => isOver || lines.push(JSON.parse(line)));
    child.on('exit', (code) => {
      if (!child.killed) fault ??= new Error(`copy ${copy} has exited by itself, with code ${code}`);
    });
    children[copy] = child;
  }

  async function stop(copy: number): Promise<void> {
    children[copy]!.kill('SIGTERM');
    assert.deepEqual(await once(children[copy]!, 'close'), [0, null]);
    inRotation.delete(copy);
  }

  async function until(what: string, isTrue: () => unknown): Promise<void> {
    const deadline = Date.now() + 240_000;
    while (fault === undefined && !(await isTrue())) {
      if (isOver || Date.now() > deadline) {
        const warnings = lines.filter(({ level }) => Number(level) >= 40).slice(-20);
        assert.fail(`waited in vain until ${what}; the last warnings:\n${warnings.map(({ msg }) => msg).join('\n')}`);
      }
      await pause(PACE_MILLIS);
    }
    if (fault !== undefined) throw fault;
  }

  async function send(copy: number, { tenant, path, key, body }: Call): Promise<Answer> {
    const headers = { authorization: `Bearer ${tenant}-token`, ...(key && { 'idempotency-key': key }) };
    const options = body
      ? { method: 'POST', headers: { ...headers, 'content-type': 'application/json' }, body: JSON.stringify(body) }
      : { headers };
    try {
      const response = await fetch(`http://127.0.0.1:${portOf(copy)}${path}`, options);
      return { status: response.status, body: (await response.json()) as Answer['body'] };
    } catch (error) {
      const wasSent = (error as { cause?: { code?: string } }).cause?.code !== 'ECONNREFUSED';
      return { status: 0, body: { outcome: wasSent ? 'unknown' : 'not-executed' } };
    }
  }

  /** Repeats a call at one copy after the other, until the machine itself has answered it. */
  async function settle(call: Call, firstCopy = 0): Promise<Answer> {
    let copy = firstCopy;
    let answer!: Answer;
    await until(`${JSON.stringify(call)} is answered`, async () => {
      answer = await send(copy++ % COPIES.length, call);
      assert.ok(![422, 500].includes(answer.status), JSON.stringify({ call, answer }));
      return [200, 404, 409].includes(answer.status);
    });
    return answer;
  }

  async function untilReady(copy: number): Promise<void> {
    const probe = { tenant: '', path: '/readyz' };
    await until(`copy ${copy} is ready`, async () => (await send(copy, probe)).status === 200);
    inRotation.add(copy);
  }

  /** The final answer to each POST. */
  const told: { call: Call; answer: Answer }[] = [];
  /** The first answers since the last step of the rollout, each as "copy route result". */
  const seen = new Set<string>();
  const background: Promise<unknown>[] = [];
  const inBackground = (work: Promise<unknown>) => background.push(work.catch((error) => (fault ??= error)));
  let isLoading = true;
  let repeats = 0;

  /** Sends calls to one copy. All tenants use the same keys. Every fifth answer is treated as lost on its way. */
  async function load(copy: number, route: string, callOf: (count: number) => Call): Promise<void> {
    for (let count = 1; isLoading && !isOver; count++) {
      while (!inRotation.has(copy) && !isOver) await pause(PACE_MILLIS);
      const call = { ...callOf(count), key: `${route}-${copy}-${count}` };
      const sentAt = Date.now();
      const first = await send(copy, call);
      assert.ok(![401, 422, 500].includes(first.status), JSON.stringify({ call, first }));
      if (route !== 'order') assert.notEqual(first.body.code, 'CODE_DIFFERS', `${route} is unchanged`);
      seen.add(`${copy} ${route}${call.body?.quantity ?? ''} ${first.body.code ?? first.status}`);

      // Fastify's own 503 during a stop has no outcome. A careful caller takes that for unknown.
      const isKnown = first.status === 200 || first.body.outcome === 'not-executed';
      if (call.body && isKnown && count % 5 !== 0) told.push({ call, answer: first });
      else if (call.body) inBackground(repeat(call, first, copy + 1));
      const paceMillis = inRotation.size === COPIES.length ? PACE_MILLIS : SLOW_PACE_MILLIS;
      // Callers slow down further on a slow host, so that the load does not starve the copies.
      await pause(paceMillis + Math.min(2000, 3 * (Date.now() - sentAt)));
    }
  }

  async function repeat(call: Call, first: Answer, copy: number): Promise<void> {
    // No copy can settle a call with the new field before the deploy, so its repeat waits for the end of the rollout.
    while (call.body?.quantity !== undefined && isLoading && !isOver) await pause(PACE_MILLIS);
    const answer = await settle(call, copy);
    if ([200, 409].includes(first.status)) assert.deepEqual(answer, first, 'a repeat gets the first answer');
    told.push({ call, answer });
    repeats++;
  }

  /** Waits until every copy serves the unchanged routes, and has given the answers to orders that `expected` lists. */
  async function untilServed(expected: (copy: number) => string[]): Promise<void> {
    seen.clear();
    for (const copy of COPIES)
      for (const answer of ['restock 200', 'read 200', ...expected(copy)])
        await until(`copy ${copy} answers "${answer}"`, () => seen.has(`${copy} ${answer}`));
  }
  const OLD_COPY = ['order 200', 'order5 INVALID_INPUT'];

  for (const copy of COPIES) start(copy, '1');
  for (const copy of COPIES) await untilReady(copy);
  // The vases run out at once, so that some orders are refused.
  const FIRST_STOCK = { mug: 100_000, vase: 2 };
  for (const tenant of TENANTS) {
    for (const [sku, units] of Object.entries(FIRST_STOCK)) {
      const call = { tenant, path: '/stock', key: sku, body: { sku, units, priceCents: PRICE_CENTS } };
      told.push({ call, answer: await settle(call) });
    }
  }
  for (const copy of COPIES) {
    for (const [number, tenant] of TENANTS.entries()) {
      const bodies = [{ sku: 'mug' }, { sku: 'mug', quantity: 5 }, { sku: 'vase' }];
      inBackground(load(copy, 'order', (count) => ({ tenant, path: '/orders', body: bodies[(count + number) % 3]! })));
    }
    const tenant = TENANTS[copy]!;
    const body = { sku: 'mug', units: 3, priceCents: PRICE_CENTS };
    inBackground(load(copy, 'restock', () => ({ tenant, path: '/stock', body })));
    inBackground(load(copy, 'read', () => ({ tenant, path: '/stock/mug' })));
  }

  await untilServed(() => [...OLD_COPY, 'order OUT_OF_STOCK']);
  for (const restarted of COPIES) {
    await stop(restarted);
    start(restarted, '2');
    await untilReady(restarted);
    if (restarted < 2) await untilServed((copy) => (copy <= restarted ? ['order5 CODE_DIFFERS'] : OLD_COPY));
  }
  await untilServed(() => ['order 200', 'order5 200']);
  isLoading = false;
  // A caller that is just ending may still add a repeat to the list.
  for (const work of background) await work;
  if (fault !== undefined) throw fault;

  const placed = told.filter(({ call, answer }) => call.path === '/orders' && answer.status === 200);
  const orders = placed.map(({ call, answer }) => ({
    tenant: call.tenant,
    id: answer.body.id!,
    sku: call.body!.sku,
    quantity: call.body!.quantity ?? 1,
  }));
  const totalOf = (quantity: number) => quantity * PRICE_CENTS + SHIPPING_CENTS;
  context.diagnostic(`${told.length} writes, ${orders.length} orders placed, ${repeats} repeated`);

  await context.test('confirms each order with the quantity that was asked for', () => {
    assert.deepEqual(
      placed.map(({ answer }) => answer.body),
      orders.map(({ id, quantity }) => ({ id, quantity, totalCents: totalOf(quantity) })),
    );
  });

  await context.test('has taken exactly what it confirmed, and nothing for a refusal', async () => {
    for (const tenant of TENANTS) {
      const confirmed = told.filter(({ call, answer }) => call.tenant === tenant && answer.status === 200);
      for (const sku of Object.keys(FIRST_STOCK)) {
        const bodies = confirmed.map(({ call }) => call.body!).filter((body) => body.sku === sku);
        const units = bodies.reduce((sum, body) => sum + (body.units ?? -(body.quantity ?? 1)), 0);
        assert.equal((await settle({ tenant, path: `/stock/${sku}` })).body.units, units, `${sku} of ${tenant}`);
      }
      const ids = orders.filter((order) => order.tenant === tenant).map(({ id }) => id);
      assert.deepEqual(
        ids.toSorted((left, right) => left - right),
        ids.map((_, index) => index + 1),
      );
      assert.equal((await settle({ tenant, path: `/orders/${ids.length + 1}` })).status, 404);
    }
  });

  await context.test('ships each order, also those whose job hung or failed', async () => {
    for (const { tenant, ...order } of orders) {
      let stored = {};
      await until(`order ${order.id} of ${tenant} is shipped`, async () => {
        stored = (await settle({ tenant, path: `/orders/${order.id}` })).body;
        return 'isShipped' in stored && stored.isShipped;
      });
      assert.deepEqual(stored, { ...order, totalCents: totalOf(order.quantity), isShipped: true });
    }
    assert.deepEqual(shipped, new Map(orders.map((order) => [`${order.tenant}:${order.id}`, order])));
  });

  await context.test('serves the metrics of its commands and of its process', async () => {
    const pages = COPIES.map(async (copy) => (await fetch(`http://127.0.0.1:${portOf(copy)}/metrics`)).text());
    const metrics = (await Promise.all(pages)).join('\n');
    assert.match(metrics, /^scriptorium_worker_commands_total\{(?=.*command="order")(?=.*"returned").*\} [1-9]/m);
    assert.match(metrics, /^scriptorium_worker_command_duration_seconds_count\{.*command="order".*\} [1-9]/m);
    assert.match(metrics, /^process_cpu_seconds_total /m);
  });

  // A stop exports the remaining spans, and ends the output.
  await Promise.all(COPIES.map(stop));
  const logged = lines.filter(({ msg }) => msg === 'order placed');

  await context.test('logs no order twice, and no failed command', () => {
    // A change of the leader may lose a line, so not every order needs to have a line.
    const names = logged.map(({ tenant, id }) => `${tenant}:${id}`);
    assert.equal(new Set(names).size, names.length);
    assert.ok(logged.some(({ quantity }) => quantity === 5));
    for (const { tenant, id, sku, quantity } of logged)
      assert.deepEqual({ tenant, id, sku, quantity }, shipped.get(`${tenant}:${id}`));
    assert.deepEqual(
      lines.filter(({ level, command }) => Number(level) >= 50 && command !== undefined),
      [],
    );
  });

  await context.test('has one trace from the request through the command and its log line to the job', () => {
    const chain = ['POST /orders', 'command order', 'process orders', 'command markShipped'];
    const spans = new Map(receiver.spans.map((span) => [span.spanId, span]));
    const ancestryOf = (id = ''): string[] => {
      const span = spans.get(id);
      return span ? [...ancestryOf(span.parentSpanId), span.name] : [];
    };
    const loggedTraces = new Set(logged.map((line) => line.trace_id));
    const whole = receiver.spans.filter(({ spanId }) => ancestryOf(spanId).join() === chain.join());
    assert.ok(whole.some(({ traceId }) => loggedTraces.has(traceId)));
  });
});
