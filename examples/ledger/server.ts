/** One copy of the service: `node dist/examples/ledger/server.js DIRECTORY PORT MAIL_URL [ADDRESS PEER...]`. */
import { createServer } from 'node:http';
import { startNode } from 'scriptorium';
import machine from './ledger.ts';

const [directory, port, mailUrl = '', address, ...peers] = process.argv.slice(2);
const node = await startNode({ directory, address, peers, secret: process.env.SECRET, machine });
for (const name of ['SIGINT', 'SIGTERM']) process.once(name, () => node.stop());

const [feed, probes] = [node.streams({ read: ['ledger'] }), node.admin()];
const server = createServer((request, response) => feed(request, response, () => probes(request, response)));
server.listen(Number(port), '127.0.0.1', () => {
  console.log(`for an EventSource: http://127.0.0.1:${port}/v1/stream/ledger?offset=-1&live=sse`);
});

await node.logs.ledger.group('mail', { maxDeliveries: 5, deadLetter: 'failed-mail' }).work(
  async ({ value: { kind, account, cents }, logId, index }) => {
    const body = JSON.stringify({ to: account, text: `${cents} cents ${kind}` });
    const headers = { 'content-type': 'application/json', 'idempotency-key': `${logId}:${index}` }; // it may run twice
    const answer = await fetch(mailUrl, { method: 'POST', headers, body, signal: AbortSignal.timeout(10_000) });
    if (!answer.ok) throw new Error(`the mail service has answered ${answer.status}`);
  },
  { concurrency: 8 },
);
await node.stop();
server.close();
