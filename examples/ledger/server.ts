/** One copy of the service: `node dist/examples/ledger/server.js CLUSTER_FILE PORT FEED_PORT MAIL_URL`. */
import { serveStreams, startWorker } from 'scriptorium';
import { machineClient } from 'scriptorium/machine';
import type Ledger from './ledger.ts';

const [clusterFile = '', port, feedPort, mailUrl = ''] = process.argv.slice(2);
const machine = { module: new URL('./ledger.js', import.meta.url) };
const worker = await startWorker(clusterFile, { port: Number(port), machine });
const feed = await serveStreams(worker, { host: '127.0.0.1', port: Number(feedPort) });
const stop = new AbortController();
for (const name of ['SIGINT', 'SIGTERM']) process.once(name, () => stop.abort());
console.log(`for an EventSource: http://${feed.address}/v1/stream/ledger?offset=-1&live=sse`);

const { logs } = machineClient<typeof Ledger>(worker);
await logs.ledger.group('mail', { maxDeliveries: 5, deadLetter: 'failed-mail' }).work(
  async ({ value: { kind, account, cents }, logId, index }) => {
    const body = JSON.stringify({ to: account, text: `${cents} cents ${kind}` });
    const headers = { 'content-type': 'application/json', 'idempotency-key': `${logId}:${index}` }; // it may run twice
    const answer = await fetch(mailUrl, { method: 'POST', headers, body, signal: AbortSignal.timeout(10_000) });
    if (!answer.ok) throw new Error(`the mail service has answered ${answer.status}`);
  },
  { concurrency: 8, signal: stop.signal },
);
await feed.close();
await worker.stop();
