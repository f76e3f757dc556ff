/** Tests examples/ledger: its rules in this process, and its server as a real process. */
import assert from 'node:assert/strict';
import { spawn } from 'node:child_process';
import { on, once } from 'node:events';
import { readdirSync, readFileSync } from 'node:fs';
import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import { join } from 'node:path';
import { json } from 'node:stream/consumers';
import { test } from 'node:test';
import ledger from '../../../examples/ledger/ledger.ts';
import { Client } from '../../../src/index.ts';
import { machineClient } from '../../../src/machine.ts';
import { reservePortBlock } from '../../../src/net/free-ports.ts';
import { testMachine } from '../../../src/testing.ts';
import { firstLine } from '../../cli/program.ts';
import { ROOT } from '../../harness/root.ts';
import { temporaryDirectory } from '../../harness/temporary.ts';

test('the ledger example contains no type cast', () => {
  const folder = join(ROOT, 'examples/ledger');
  for (const name of readdirSync(folder)) {
    const code = readFileSync(join(folder, name), 'utf8').replace(/\/\/ (?!@ts-)[^\n]*|\/\*.*?\*\//gs, '');
    assert.doesNotMatch(code, /(?<!import \* )\b(as|any)\b|[\w)\]]!(?!=)|@ts-/, name);
  }
});

test('the ledger example', async (context) => {
  await using tested = testMachine(ledger);
  const { commands, queries, logs, clock } = tested;
  await context.test('expires a hold unless it is captured', async () => {
    await commands.deposit({ account: 'ada', cents: 100 });
    await commands.hold({ id: 'a', account: 'ada', cents: 60 });
    await commands.hold({ id: 'b', account: 'ada', cents: 30 });
    await assert.rejects(commands.hold({ id: 'c', account: 'ada', cents: 11 }), { code: 'NO_FUNDS' });
    await commands.capture('b');
    await clock.advance(15 * 60_000);
    await assert.rejects(commands.capture('a'), { code: 'NO_HOLD' });
    assert.deepEqual(await queries.funds('ada'), { balance: 70, held: 0 });
  });
  await context.test('emits an event for each change', async () => {
    const events = [];
    for await (const { value } of logs.ledger.read()) events.push(`${value.kind} ${value.cents}`);
    assert.deepEqual(events, ['deposited 100', 'held 60', 'held 30', 'captured 30', 'expired 60']);
  });

  await context.test('redelivers a delayed mail when the clock advances', async () => {
    const mail = logs.ledger.group('mail', { maxPending: 1 });
    const [first] = await mail.receive();
    await first!.release({ delayMillis: 3_600_000 });
    const waiting = mail.receive({ waitMillis: 5000 });
    await commands.deposit({ account: 'bob', cents: 1 }); // meanwhile, the consumer begins to wait
    await clock.advance(3_600_000);
    assert.equal((await waiting)[0]?.deliveries, 2, 'the clock wakes a consumer');
  });
});

test("the example's server feeds a browser, retries a failed mail, and exits cleanly", {
  timeout: 120_000,
}, async (context) => {
  const mail = createServer().listen(0, '127.0.0.1');
  context.after(() => mail.close().closeAllConnections());
  await once(mail, 'listening');
  const requests = on(mail, 'request');
  const port = await reservePortBlock();
  const given = [
    temporaryDirectory(),
    `${port + 1}`,
    `http://127.0.0.1:${(mail.address() as AddressInfo).port}`,
    `127.0.0.1:${port}`,
  ];
  const server = spawn(process.execPath, [join(ROOT, 'dist/examples/ledger/server.js'), ...given]);
  context.after(() => server.kill('SIGKILL'));
  const url = (await firstLine(server)).replace(/.* /, '');
  await using client = await Client.connect({ workers: [`127.0.0.1:${port}`] });
  const { commands, queries } = machineClient<typeof ledger>(client);
  await queries.funds('ada', { deadlineMillis: 60_000 });

  const feed = await fetch(url);
  await commands.deposit({ account: 'ada', cents: 5 }, { deadlineMillis: 60_000 });
  let text = '';
  for await (const chunk of feed.body!) {
    text += Buffer.from(chunk);
    if (text.includes('deposited"')) break;
  }
  assert.match(text, /"account":"ada","cents":5,"kind":"deposited"/);

  const exit = once(server, 'exit');
  for (const status of [503, 204]) {
    const [request, response] = (await requests.next()).value;
    assert.deepEqual(await json(request), { to: 'ada', text: '5 cents deposited' });
    if (status === 204) server.kill('SIGTERM');
    response.writeHead(status).end();
  }
  assert.deepEqual(await exit, [0, null]);
});
