/** Tests that a node serves the streams of its named machines, each from the right shard. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { type HttpHandler, shardOf, startNode } from '../../../src/index.ts';
import { NAMED_LOGS, NamedLogs } from '../../../src/logs.ts';
import { freePorts } from '../../../src/net/free-ports.ts';
import { temporaryDirectory } from '../../harness/temporary.ts';
import { LONG_DEADLINE } from '../node/rig.ts';

async function ask(handler: HttpHandler, method: string, name: string, body: string | null = null): Promise<string> {
  const options = { method, body, headers: { 'content-type': 'text/plain' } };
  const response = await handler.fetch(new Request(`http://localhost/v1/stream/${name}`, options));
  return `${response.status} ${await response.text()}`.trim();
}

test('the streams of a named machine are its spread logs, and a handler for one shard has only those', async (context) => {
  const node = await startNode({
    directory: temporaryDirectory(),
    address: `127.0.0.1:${await freePorts(1)}`,
    segmentBytes: 16 * 1024 * 1024,
    allowBuffered: true,
    electionTimeoutMillis: 3000,
    machines: { logs: { machine: NAMED_LOGS, shards: 2 } },
  });
  context.after(() => node.stop());
  await node.ready(LONG_DEADLINE);
  const machine = node.machines.logs;
  const names = ['d', 'a'];
  const logs = new NamedLogs(machine, LONG_DEADLINE);
  const whole = node.streams({ machine, read: names, write: names });
  for (const [position, name] of names.entries()) {
    assert.equal(shardOf(name, 2), position);
    await logs.log(name).append(Buffer.from(name));
    assert.equal(await ask(whole, 'GET', name), `200 ${name}`);
  }
  const second = node.streams({ machine: machine.shards[1]!, read: names });
  assert.equal(await ask(second, 'GET', 'a'), '200 a');
  assert.match(await ask(second, 'GET', 'd'), /^404/);
  assert.throws(() => node.streams({ machine: node, read: names }), { code: 'BAD_OPTION' });
});
