/** One copy of the service. It embeds a node of the cluster, and serves HTTP. Any copy answers any request. */
import { serve } from '@hono/node-server';
import { Hono } from 'hono';
import { bodyLimit } from 'hono/body-limit';
import { isScriptoriumError, startNode } from 'scriptorium';
import { isRefusal } from 'scriptorium/machine';
import machine from './machine.ts';

const { HTTP_HOST = '127.0.0.1', PORT = '7180', DIRECTORY = `data/${PORT}`, ADDRESS, PEERS, SECRET } = process.env;

if (!PEERS) console.warn('PEERS is not set, so this copy is a cluster of its own, with its data on one disk.');

const node = await startNode({
  machine,
  directory: DIRECTORY,
  address: ADDRESS,
  peers: PEERS?.split(','),
  secret: SECRET,
});

const app = new Hono();
// During a stop, a keep-alive connection must end with its request. Otherwise the stop would wait for that connection.
app.use(async (c, next) => {
  await next();
  if (!server.listening) c.header('connection', 'close');
});
app.use(bodyLimit({ maxSize: 65_536, onError: (c) => c.json({ error: 'the body is too large' }, 413) }));

for (const name of ['add', 'take'] as const) {
  app.post(`/${name}`, async (c) => {
    // The command's schema checks the input, and rejects the null of a body that is not JSON.
    const input = await c.req.json().catch(() => null);
    // Of all requests with the same key, only one takes effect. The others get its answer.
    return c.json(await node.commands[name](input, { idempotencyKey: c.req.header('idempotency-key') }));
  });
}

app.get('/stock', async (c) => c.json(await node.queries.stock()));

app.get('/readyz', async (c) => {
  const { notReady } = await node.status();
  return c.json({ notReady }, notReady === null ? 200 : 503);
});

app.onError((error, c) => {
  if (isRefusal(error)) return c.json({ refused: error.code }, 409);
  if (!isScriptoriumError(error) || error.code === 'COMMAND_FAILED') {
    console.error(error);
    return c.json({ error: 'the service has a bug; its log has the details' }, 500);
  }
  // With the outcome "unknown", the command may have taken effect. The caller repeats it with the same key.
  const { code, outcome, message } = error;
  return c.json({ code, outcome, error: message }, ['INVALID_INPUT', 'BAD_OPTION'].includes(code) ? 400 : 503);
});

// A request that came before this copy has caught up would only wait, so the port opens afterwards.
console.log(`Process ${process.pid} waits for its cluster`);
await node.ready();
const server = serve({ fetch: app.fetch, hostname: HTTP_HOST, port: Number(PORT) }, () => {
  console.log(`Process ${process.pid} listens on http://${HTTP_HOST}:${PORT}`);
});

// `node.stop()` lets the requests in flight finish, and hands the leadership to another copy.
const requestsEnded = node.onStop(() => server.close(requestsEnded));
for (const signal of ['SIGINT', 'SIGTERM']) {
  process.on(signal, () => node.stop().then(() => process.exit()));
}
