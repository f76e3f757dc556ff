/** One copy of the service: `node dist/examples/ledger/server.js DIRECTORY PORT MAIL_URL [ADDRESS PEER...]`. */
import { createServer } from 'node:http';
import { startNode } from 'scriptorium';
import machine from './ledger.ts';

const MAIL_TIMEOUT_MILLIS = 10_000;

const [directory, port, mailUrl = '', address, ...peers] = process.argv.slice(2);

const node = await startNode({
  machine,
  directory,
  address,
  peers,
  secret: process.env.SECRET,
});
process.once('SIGINT', () => node.stop());
process.once('SIGTERM', () => node.stop());

// Browsers follow the ledger's events over HTTP. Any other request goes on to the node's health probes and metrics.
const serveFeed = node.streams({ read: ['ledger'] });
const serveAdmin = node.admin();
const server = createServer((request, response) => {
  serveFeed(request, response, () => serveAdmin(request, response));
});
server.listen(Number(port), '127.0.0.1', () => {
  console.log(`for an EventSource: http://127.0.0.1:${port}/v1/stream/ledger?offset=-1&live=sse`);
});

/** A mail may be sent twice, for example after a crash. The key lets the mail service drop the second one. */
async function sendMail(to: string, text: string, idempotencyKey: string): Promise<void> {
  const response = await fetch(mailUrl, {
    method: 'POST',
    headers: { 'content-type': 'application/json', 'idempotency-key': idempotencyKey },
    body: JSON.stringify({ to, text }),
    signal: AbortSignal.timeout(MAIL_TIMEOUT_MILLIS),
  });
  if (!response.ok) throw new Error(`the mail service has answered ${response.status}`);
}

// All copies of the service form one consumer group. An event whose mail fails five times goes to another log.
const mailQueue = node.logs.ledger.group('mail', { maxDeliveries: 5, deadLetter: 'failed-mail' });

// This resolves when the node stops.
await mailQueue.work(
  async (message) => {
    const { kind, account, cents } = message.value;
    await sendMail(account, `${cents} cents ${kind}`, `${message.logId}:${message.index}`);
  },
  { concurrency: 8 },
);

await node.stop();
server.close();
