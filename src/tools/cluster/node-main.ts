/**
 * The application of a local cluster of nodes. It embeds a node, and forwards HTTP requests to that node.
 * local-cluster.ts starts this program, and passes the options as JSON in the first argument. The HTTP server has no
 * authentication, so it listens on loopback only.
 */
import { readFileSync, writeSync } from 'node:fs';
import { createServer, type IncomingMessage } from 'node:http';
import { buffer } from 'node:stream/consumers';
import { deserialize, serialize } from 'node:v8';
import { encodeError } from '../../embed/channel/errors.ts';
import { type CallOptions, type LogService, startNode } from '../../index.ts';
import { listen } from '../../net/listen.ts';
import type { Method, Outcome } from './application-client.ts';
import { SHARDED_MACHINE } from './local-cluster.ts';
import { until } from './until.ts';

const { http, secretFile, machine, shards = 1, ...settings } = JSON.parse(process.argv[2]!);
const line = (level: string) => (fields: object, message: string) =>
  void writeSync(1, `${JSON.stringify({ level, time: new Date(), ...fields, message })}\n`);

process.once('disconnect', () => process.exit(1));
const served = { machine: new URL(machine.module), settings: machine.settings };
const node = await startNode({
  ...settings,
  secret: readFileSync(secretFile),
  ...(shards === 1 ? served : { machines: { [SHARDED_MACHINE]: { ...served, shards } } }),
  logger: { debug() {}, info: line('info'), warn: line('warn'), error: line('error') },
});
process.once('SIGTERM', () => node.stop().then(() => process.exit(0)));

/** Returns what serves the shard with this number. */
const serviceOf = (shard: number): Required<Pick<LogService, Method>> =>
  shard === 0 ? node : Reflect.get(node.machines, SHARDED_MACHINE).shards[shard - 1];

async function call(shard: number, method: Method, request: IncomingMessage, limits: CallOptions): Promise<Outcome> {
  const [input, options] = deserialize(await buffer(request));
  const value = await serviceOf(shard)[method](input, { ...options, ...limits });
  if (!('results' in value)) return { value };
  return { value, results: value.results.map((it) => (it instanceof Error ? encodeError(it) : it)) };
}

/**
 * Answers one request:
 * - `/scribe/status` and `/worker/status` return a status.
 * - `/notReady` returns why the node is not ready, or null.
 * - `/block/MILLIS` blocks the event loop for that long.
 * - `/METHOD/DEADLINE_MILLIS/SHARD` calls a method of a shard. application-client.ts sends these requests.
 */
async function answer(request: IncomingMessage, signal: AbortSignal): Promise<string | Buffer> {
  const [, what, detail, shard] = request.url!.split('/');
  if (what === 'scribe' || what === 'worker' || what === 'notReady') return JSON.stringify((await node.status())[what]);
  if (what === 'block') return Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, Number(detail));
  const outcome = call(Number(shard), what as Method, request, { deadlineMillis: Number(detail), signal });
  return serialize(await outcome.catch((error) => ({ error: encodeError(error) })));
}

const streams = node.streams({ read: () => true, write: () => true });
const server = createServer({ keepAliveTimeout: 0 }, (request, response) => {
  if (request.url!.startsWith('/v1/')) return streams(request, response);
  const left = new AbortController();
  response.once('close', () => response.writableEnded || left.abort());
  answer(request, left.signal).then(
    (bytes) => response.end(bytes),
    () => response.destroy(),
  );
});
await listen(server, '127.0.0.1', http);
// Report readiness only once the scribe runs. If the scribe refuses its directory, the start of this program must fail.
await until('the scribe to run', async () => (await node.status()).scribe ?? undefined);
process.send!('ready');
