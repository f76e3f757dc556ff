/** One copy of the service. It embeds a node, and serves HTTP at PORT. Any copy answers any request. */
import { serve } from '@hono/node-server';
import { type Context, Hono } from 'hono';
import { type SSEStreamingApi, streamSSE } from 'hono/streaming';
import { isScriptoriumError, startNode } from 'scriptorium';
import { isRefusal } from 'scriptorium/machine';
import machine from './seats.ts';

const { PORT = '7181', ADDRESS: address, PEERS, SECRET: secret } = process.env;
const node = await startNode({ directory: `data/${PORT}`, address, peers: PEERS?.split(','), secret, machine });
const { commands, queries, watch } = node;

const body = (c: Context) => c.req.json().catch(() => null); // the machine's schema checks it
const once = (c: Context) => ({ idempotencyKey: c.req.header('idempotency-key') });

async function live(stream: SSEStreamingApi, signal: AbortSignal) {
  for await (const view of watch.view(undefined, { signal })) await stream.writeSSE({ data: JSON.stringify(view) });
}

const app = new Hono()
  .post('/hold', async (c) => c.json(await commands.hold(await body(c), once(c))))
  .post('/buy', async (c) => c.json(await commands.buy(await body(c), once(c))))
  .get('/seats', async (c) => c.json(await queries.view()))
  .get('/live', (c) => streamSSE(c, (stream) => live(stream, c.req.raw.signal)))
  .onError((error, c) => {
    if (isRefusal(error)) return c.json({ refused: error.code }, 409);
    const isMistake = isScriptoriumError(error) && ['INVALID_INPUT', 'BAD_OPTION'].includes(error.code);
    return c.json({ error: error.message }, isMistake ? 400 : 503); // after a 503, repeat the request with its key
  });
serve({ fetch: app.fetch, port: Number(PORT) });
process.once('SIGTERM', () => node.stop().then(() => process.exit())); // ends its calls, and transfers leadership
