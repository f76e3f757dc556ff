/** Events and migrations of a typed state machine in a real cluster. */
import assert from 'node:assert/strict';
import { copyFileSync } from 'node:fs';
import { join } from 'node:path';
import { test } from 'node:test';
import { pathToFileURL } from 'node:url';
import { NamedLogs } from '../../src/apps/logs/client/named-logs.ts';
import { startStreamsServer } from '../../src/apps/streams/server.ts';
import { TYPED_COMMAND, TYPED_QUERY } from '../../src/apps/typed/format/calls.ts';
import { pause } from '../../src/base/clock.ts';
import { silentLogger } from '../../src/base/log.ts';
import { connectTo } from '../../src/net/rpc/status-queries.ts';
import { openSecurity } from '../../src/net/security.ts';
import { Client } from '../../src/node/client/client.ts';
import { bundleModule } from '../../src/node/machine/bundle.ts';
import type { WorkerNode } from '../../src/start-worker.ts';
import { until } from '../../src/tools/cluster/until.ts';
import { encodeRequest } from '../../src/wire/client-protocol.ts';
import { bytesOf, seen } from '../apps/typed/runtime/running.ts';
import { writeTree } from '../harness/temporary.ts';
import { LONG, startCluster, text } from '../node/worker/releases.ts';

/** A till that emits each sale. In version 2, `migration` makes its state. */
function release(migration?: string): URL {
  const version = migration === undefined ? 1 : 2;
  const source = `import { defineMachine } from 'scriptorium/machine';
    export default defineMachine({
      name: 'till', version: ${version}, state: () => ({ sales${version}: 0 }),
      migrations: { ${migration === undefined ? '' : `2: ${migration}`} },
      commands: (command) => ({ sell: command((state, _, { emit }) => {
        emit('sales', { sale: ++state.sales${version}, version: ${version} });
        return state.sales${version};
      }) }),
    });`;
  return pathToFileURL(join(writeTree({ 'till.mjs': source }), 'till.mjs'));
}

const sell = async (client: Client): Promise<number> =>
  seen((await client.propose(bytesOf(TYPED_COMMAND.calls, 'sell'), LONG)).result)[1] as number;

/** A deploy yields to other work, so on a busy host only the time limit of the test bounds it. */
async function deployed(worker: WorkerNode): Promise<void> {
  await worker.read(Uint8Array.of(TYPED_QUERY.describe), LONG);
  while (worker.status().code !== worker.status().startedCode) await pause(20);
}

test('under load, a migration that throws leaves the old version serving, a sound one runs at one entry', async (context) => {
  const cluster = await startCluster(context, { scribes: 3 });
  const roll = async (module: URL) => [await cluster.start(0, module), await cluster.start(1, module)];
  let workers = await roll(release());
  await using client = await Client.connect({ workers: workers.map(({ address }) => address) });
  let [sold, isOver] = [0, false];
  const selling = (async () => {
    while (!isOver) assert.equal(await sell(client), ++sold);
  })();
  selling.catch(() => {}); // awaited below
  const moreSales = (from = sold) => until('sales', () => sold > from + 5 || undefined);
  try {
    await moreSales();
    workers = await roll(release('(old) => old.missing.field'));
    const refusal = await until(
      'a refusal',
      () => workers.map((one) => one.status().deploy?.refusal).find(Boolean) ?? undefined,
    );
    assert.match(refusal, /the migration to version 2 has failed: .*\(till\.mjs:4\)/);
    await moreSales();
    workers = await roll(release('(old) => ({ sales2: old.sales1 })'));
    for (const worker of workers) await deployed(worker);
    await moreSales();
  } finally {
    isOver = true;
    await selling;
  }

  const events: { sale: number; version: number }[] = [];
  for await (const { bytes } of new NamedLogs(client).log('sales').read()) events.push(JSON.parse(text(bytes)));
  const migratedAt = events.findIndex(({ version }) => version === 2);
  assert.ok(migratedAt > 10);
  assert.deepEqual(
    events,
    Array.from({ length: sold }, (_, at) => ({ sale: at + 1, version: at < migratedAt ? 1 : 2 })),
  );

  const { security } = await openSecurity(undefined);
  const http = await startStreamsServer({
    service: workers[0]!,
    host: '127.0.0.1',
    port: 0,
    security,
    log: silentLogger,
  });
  context.after(() => http.close());
  const response = await fetch(`http://${http.address}/v1/stream/sales?offset=-1`);
  assert.equal(response.headers.get('content-type'), 'application/json');
  assert.deepEqual(((await response.json()) as unknown[]).slice(0, 10), events.slice(0, 10));
});

test('a migration that throws only on what was written after its trial is refused too', async (context) => {
  const cluster = await startCluster(context);
  const old = release();
  const worker = await cluster.start(0, old);
  await using client = await Client.connect({ workers: [worker.address] });
  await sell(client);
  const next = release('(old) => (old.sales1 > 1 ? null : { sales2: old.sales1 })');
  copyFileSync(next, old);
  const code = { file: 'till.mjs', hash: (await bundleModule(old)).hash };
  const link = await connectTo(worker.address, cluster.contacts);
  context.after(() => link.close());
  const swap = (step: 'try' | 'order') =>
    link.request((request) => encodeRequest({ kind: 'swap', request, step, code }));
  assert.notEqual((await swap('try')).kind, 'failure');
  await sell(client);
  const reply = await swap('order');
  assert.deepEqual(reply, { ...reply, kind: 'failure', code: 'CHANGE_REFUSED', outcome: 'not-executed' });
  assert.equal(await sell(client), 3);
});
