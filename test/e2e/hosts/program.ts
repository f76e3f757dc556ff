/** The guide's application, on its own host. It writes continuously, and checks that each call took effect once. */

import assert from 'node:assert/strict';
import { setTimeout as pause } from 'node:timers/promises';
import { NamedLogs } from '../../../src/logs.ts';
import { Client } from '../../../src/node/client/client.ts';

const WRITERS = 8;
/** Leaves the processors to the commands of the guide. */
const PAUSE_MILLIS = 250;
const REPORT_MILLIS = 50;
const deadlineMillis = 60_000;
const ORDER = Buffer.from('order');

const [tls, ...workers] = process.argv.slice(2);
const client = await Client.connect({ workers, tls });
const orderLog = new NamedLogs(client, { deadlineMillis }).log('orders');
let answers = 0;
let stopped = false;
process.once('SIGTERM', () => {
  stopped = true;
});

async function write(): Promise<void> {
  while (!stopped) {
    await orderLog.append(ORDER);
    answers += 1;
    await pause(PAUSE_MILLIS);
  }
}

const report = setInterval(() => console.log(answers), REPORT_MILLIS);
process.send?.('ready');
await Promise.all(Array.from({ length: WRITERS }, write));
clearInterval(report);
const index = await orderLog.append(ORDER);
assert.equal(index, answers + 1, 'each call took effect once');
await client.close();
process.disconnect?.();
