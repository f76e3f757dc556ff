/** One copy of the service. It embeds a node, and serves HTTP at PORT. Any copy answers any request. */
import { serve } from '@hono/node-server';
import { type Context, Hono } from 'hono';
import { streamSSE } from 'hono/streaming';
import { isScriptoriumError, startNode } from 'scriptorium';
import { isRefusal } from 'scriptorium/machine';
import machine from './seats.ts';

const port = Number(process.env.PORT ?? 7181);

const node = await startNode({
  machine,
  directory: `data/${port}`,
  address: process.env.ADDRESS,
  peers: process.env.PEERS?.split(','),
  secret: process.env.SECRET,
});

// The machine's schema checks the input. A body that is not JSON becomes null, which the schema rejects.
function inputOf(c: Context) {
  return c.req.json().catch(() => null);
}

// Of all requests with the same key, only one takes effect. The others get its answer.
function optionsOf(c: Context) {
  return { idempotencyKey: c.req.header('idempotency-key') };
}

const app = new Hono();

app.post('/hold', async (c) => {
  const result = await node.commands.hold(await inputOf(c), optionsOf(c));
  return c.json(result);
});

app.post('/buy', async (c) => {
  const result = await node.commands.buy(await inputOf(c), optionsOf(c));
  return c.json(result);
});

app.get('/seats', async (c) => {
  return c.json(await node.queries.view());
});

// Sends the view now and after changes, until the browser disconnects.
app.get('/live', (c) => {
  return streamSSE(c, async (stream) => {
    const views = node.watch.view(undefined, { signal: c.req.raw.signal });
    for await (const view of views) {
      await stream.writeSSE({ data: JSON.stringify(view) });
    }
  });
});

app.onError((error, c) => {
  if (isRefusal(error)) {
    return c.json({ refused: error.code }, 409);
  }
  if (isScriptoriumError(error) && ['INVALID_INPUT', 'BAD_OPTION'].includes(error.code)) {
    return c.json({ error: error.message }, 400);
  }
  // The command may have taken effect. The caller should repeat the request with the same key.
  return c.json({ error: error.message }, 503);
});

serve({ fetch: app.fetch, port });

process.once('SIGTERM', async () => {
  // This ends the node's calls and, if it leads, transfers leadership.
  await node.stop();
  process.exit();
});
