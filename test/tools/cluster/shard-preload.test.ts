/** Tests that the modules which inject faults into a server also reach the threads of its shards. */
import assert from 'node:assert/strict';
import { fork } from 'node:child_process';
import { once } from 'node:events';
import { existsSync, writeFileSync } from 'node:fs';
import { type AddressInfo, createServer } from 'node:net';
import { join } from 'node:path';
import { test } from 'node:test';
import { Clocks } from '../../../src/tools/stress/clocks.ts';
import { temporaryDirectory } from '../../harness/temporary.ts';

const DAY_MILLIS = 86_400_000;
const ENTRY = 'shard-entry.js';
const SERVER = `
  import { Worker } from 'node:worker_threads';
  new Worker(new URL('${ENTRY}', import.meta.url), { execArgv: [] }).on('message', (seen) => process.send(seen));`;
const SHARD = `
  import { connect } from 'node:net';
  import { parentPort } from 'node:worker_threads';
  const report = () => parentPort.postMessage({ wallMillis: Date.now(), port: socket.remotePort });
  const socket = connect({ host: '127.0.0.1', port: 1 }).on('connect', report).on('error', report);`;

test("a shard's thread has the shifted clock and the other network of its process", async (context) => {
  assert.ok(existsSync(new URL(`../../../src/embed/machines/${ENTRY}`, import.meta.url)));
  const directory = temporaryDirectory();
  const files = { 'package.json': '{"type":"module"}', 'server.js': SERVER, [ENTRY]: SHARD };
  for (const [name, text] of Object.entries(files)) writeFileSync(join(directory, name), text);
  const listener = createServer((socket) => socket.on('error', () => {})).listen(0, '127.0.0.1');
  context.after(() => void listener.close());
  await once(listener, 'listening');
  const { port } = listener.address() as AddressInfo;
  const clocks = new Clocks(directory);
  clocks.step(2 * DAY_MILLIS);
  const network = new URL(`../stress/archive/other-network.js?1=${port}`, import.meta.url);
  const server = fork(join(directory, 'server.js'), { execArgv: [...clocks.nodeFlags, '--import', network.href] });
  context.after(() => void server.kill('SIGKILL'));
  const [seen] = await once(server, 'message');
  assert.ok(seen.wallMillis > Date.now() + DAY_MILLIS);
  assert.equal(seen.port, port);
});
