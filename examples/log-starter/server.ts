/** One copy of the store. It embeds a node of the replicated log, and serves HTTP. Any copy answers any request. */
import { isUtf8 } from 'node:buffer';
import { once } from 'node:events';
import { setTimeout } from 'node:timers/promises';
import { serve } from '@hono/node-server';
import { Hono } from 'hono';
import { bodyLimit } from 'hono/body-limit';
import { isScriptoriumError, ReplicatedLog } from 'scriptorium';
import { DurableMap } from './durable-map.ts';

const { HTTP_HOST = '127.0.0.1', PORT = '7180', DIRECTORY = `data/${PORT}`, ADDRESS, PEERS, SECRET } = process.env;

if (!PEERS) console.warn('PEERS is not set, so this copy is a cluster of its own, with its data on one disk.');

console.log(`Process ${process.pid} waits for its cluster`);
const log = await ReplicatedLog.open({
  directory: DIRECTORY,
  address: ADDRESS,
  peers: PEERS?.split(','),
  secret: SECRET,
});
const map = new DurableMap(log);

const app = new Hono();
app.use(bodyLimit({ maxSize: 65_536, onError: (c) => c.json({ error: 'the body is too large' }, 413) }));

app.put('/keys/:key', async (c) => {
  const body = Buffer.from(await c.req.arrayBuffer());
  if (!isUtf8(body)) return c.json({ error: 'the value must be text in UTF-8' }, 400);
  await map.set(c.req.param('key'), body.toString());
  return c.body(null, 204);
});

app.get('/keys/:key', async (c) => {
  const value = await map.get(c.req.param('key'));
  return value === undefined ? c.notFound() : c.text(value);
});

app.get('/readyz', async (c) => {
  const { notReady } = await log.node.status();
  return c.json({ notReady }, notReady === null ? 200 : 503);
});

app.onError((error, c) => {
  // A client that disconnects while it sends its request causes an error too. Nobody waits for this answer.
  if (c.req.raw.signal.aborted && 'code' in error && error.code === 'ECONNRESET') return c.body(null, 400);
  if (!isScriptoriumError(error)) {
    console.error(error);
    return c.json({ error: 'the service has a bug; its log has the details' }, 500);
  }
  // With the outcome "unknown", the key may have been set. The caller can simply repeat the request.
  return c.json({ code: error.code, outcome: error.outcome, error: error.message }, 503);
});

const server = serve({ fetch: app.fetch, hostname: HTTP_HOST, port: Number(PORT) }, () => {
  console.log(`Process ${process.pid} listens on http://${HTTP_HOST}:${PORT}`);
});

// The requests in flight get 5 s to finish. Without that limit, a client that keeps its connection would prevent the
// stop. Closing the log then hands the leadership to another copy.
for (const signal of ['SIGINT', 'SIGTERM']) {
  process.on(signal, async () => {
    await Promise.race([once(server.close(), 'close'), setTimeout(5000)]);
    await log.close();
    process.exit();
  });
}

await map.follow();
