/** One copy of the service. It embeds a node, serves HTTP, and works on the queue. Any copy answers any request. */
import Fastify from 'fastify';
import { pino } from 'pino';
import { collectDefaultMetrics, register } from 'prom-client';
import { startNode } from 'scriptorium';
import * as z from 'zod';
import machine from './machine.ts';
import { routes } from './routes.ts';
import { shipOrders } from './shipping.ts';
import { startTracing, traceRequest } from './tracing.ts';

const Environment = z.object({
  HOST: z.string().default('127.0.0.1'),
  PORT: z.coerce.number().default(7180),
  DIRECTORY: z.string().optional(),
  ADDRESS: z.string().optional(),
  PEERS: z.string().optional(),
  SECRET: z.string().optional(),
  ELECTION_TIMEOUT_MILLIS: z.coerce.number().optional(),
  TOKENS: z.string(),
  WAREHOUSE_URL: z.url(),
  SHIPPING_CENTS: z.coerce.number().default(500),
  LOG_LEVEL: z.string().default('info'),
  OTEL_EXPORTER_OTLP_ENDPOINT: z.string().optional(),
});
const env = Environment.parse(process.env);
const tokens = z.record(z.string().regex(/^[\w-]{1,64}$/), z.string().min(1)).parse(JSON.parse(env.TOKENS));

const logger = pino({ level: env.LOG_LEVEL });
const tracing = env.OTEL_EXPORTER_OTLP_ENDPOINT ? startTracing() : undefined;

const node = await startNode({
  machine,
  settings: { shippingCents: env.SHIPPING_CENTS },
  directory: env.DIRECTORY ?? `data/shop-${env.PORT}`,
  address: env.ADDRESS,
  peers: env.PEERS?.split(','),
  secret: env.SECRET,
  electionTimeoutMillis: env.ELECTION_TIMEOUT_MILLIS,
  logger,
});
node.on('code', (code) => logger.info(code, 'the state of the deploy has changed'));

collectDefaultMetrics();
await node.registerMetrics(register);

const app = Fastify({ loggerInstance: logger });

// Readiness must not wait for the deploy of this copy's code. That deploy comes after the last copy has restarted.
app.get('/readyz', { logLevel: 'warn' }, async (_request, reply) => {
  const { notReady } = await node.status();
  return reply.code(notReady === null ? 200 : 503).send({ notReady, code: node.code?.state });
});

app.get('/metrics', { logLevel: 'warn' }, async (_request, reply) => {
  return reply.type(register.contentType).send(await register.metrics());
});

app.register(async (api) => {
  api.addHook('onRequest', traceRequest);
  await api.register(routes, { shop: node, tokens });
});

// A connection that is kept alive after its last answer would hold up `app.close()`.
app.addHook('onSend', async (_request, reply) => {
  if (!app.server.listening) reply.header('connection', 'close');
});

await app.listen({ host: env.HOST, port: env.PORT });

// `node.stop()` lets the requests and jobs in flight finish, and then hands over leadership.
const requestsEnded = node.onStop(() => app.close(requestsEnded));
async function stop(): Promise<void> {
  await node.stop();
  await tracing?.shutdown().catch((error) => logger.warn(error, 'the last spans could not be exported'));
  process.exit();
}
process.once('SIGTERM', stop);
process.once('SIGINT', stop);

await shipOrders(node, env.WAREHOUSE_URL, logger);
