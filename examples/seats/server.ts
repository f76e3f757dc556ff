/** One copy of the service. It embeds a worker, and serves HTTP at PORT. Any copy answers any request. */
import { serve } from '@hono/node-server';
import { type Context, Hono } from 'hono';
import { type SSEStreamingApi, streamSSE } from 'hono/streaming';
import { isScriptoriumError, startWorker } from 'scriptorium';
import { isRefusal, machineClient } from 'scriptorium/machine';
import type Seats from './seats.ts';

const port = Number(process.env.PORT ?? 7181);
const module = new URL('./seats.js', import.meta.url);
const worker = await startWorker('data/cluster.json', { port: port + 10, machine: { module } });
const { commands, queries, watch } = machineClient<typeof Seats>(worker);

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
serve({ fetch: app.fetch, port });
