/**
 * Runs etcd for a comparison in `bench`: three etcd members on one disk. The load is sent to the leader as puts.
 *
 * The calls use gRPC, as etcd's own clients do, because the JSON gateway would make etcd look slower than it is. Only
 * two small message types are needed, so they are encoded by hand.
 */
import { once } from 'node:events';
import { type ClientHttp2Session, connect, type IncomingHttpHeaders } from 'node:http2';
import { join } from 'node:path';
import { ScriptoriumError } from '../../src/base/errors.ts';
import { freePorts } from '../../src/net/free-ports.ts';
import { UNOBSERVED } from '../../src/tools/bench/subjects/kv.ts';
import type { Calls, Subject } from '../../src/tools/load/subject.ts';
import { keyValueWorkload } from '../../src/tools/load/workload.ts';
import { type ForeignServer, startServer, whenStarted } from './foreign-server.ts';

const MEMBERS = ['a', 'b', 'c'];
/**
 * Flags that raise etcd's limits. The first two allow the largest calls of `bench`. The third allows long loads, during
 * which the database grows because etcd keeps all old values.
 */
const LIMITS = ['--max-txn-ops=10000', `--max-request-bytes=${8 * 2 ** 20}`, `--quota-backend-bytes=${8 * 2 ** 30}`];

/** Encodes a length-delimited field of Protocol Buffers, which holds bytes or a nested message. */
function field(number: number, bytes: Buffer): Buffer {
  const head = [(number << 3) | 2];
  let rest = bytes.length;
  for (; rest >= 128; rest >>>= 7) head.push((rest & 127) | 128);
  return Buffer.concat([Buffer.from([...head, rest]), bytes]);
}

/** Encodes the arguments of `SET key value` as a PutRequest of etcd's rpc.proto. */
const encodePut = ([, key, value]: readonly Buffer[]): Buffer => Buffer.concat([field(1, key!), field(2, value!)]);

/** Encodes a TxnRequest without conditions. Its field `success` holds one RequestOp for each put. */
const encodeTransaction = (puts: readonly Buffer[]): Buffer =>
  Buffer.concat(puts.map((put) => field(2, field(2, put))));

/** Makes one unary gRPC call. A gRPC frame is one flag byte, four bytes of length, and the message. */
function call(session: ClientHttp2Session, method: 'Put' | 'Txn', message: Buffer): Promise<void> {
  const frame = Buffer.concat([Buffer.alloc(5), message]);
  frame.writeUInt32BE(message.length, 1);
  return new Promise((resolve, reject) => {
    const fail = (why: unknown): void =>
      reject(new ScriptoriumError('COMMAND_FAILED', `etcd: ${why}`, { outcome: 'unknown' }));
    if (session.closed || session.destroyed) return fail('the connection is closed');
    const path = `/etcdserverpb.KV/${method}`;
    let ending: IncomingHttpHeaders = {};
    const keep = (headers: IncomingHttpHeaders): void => {
      ending = headers;
    };
    session
      .request({ ':method': 'POST', ':path': path, 'content-type': 'application/grpc', te: 'trailers' })
      .on('response', keep) // an immediate error has its status in the headers, and no trailers
      .on('trailers', keep)
      .on('error', fail)
      .on('close', () => (ending['grpc-status'] === '0' ? resolve() : fail(ending['grpc-message'] ?? 'no answer')))
      .resume()
      .end(frame);
  });
}

/** Resolves to `url` if the member at that URL is the leader, and rejects otherwise. */
async function leading(url: string): Promise<string> {
  const response = await fetch(`${url}/v3/maintenance/status`, { method: 'POST', body: '{}' });
  const { header, leader } = (await response.json()) as { header?: { member_id: string }; leader?: string };
  if (leader === undefined || leader !== header?.member_id) throw new Error(`${url} does not lead`);
  return url;
}

/** Starts the members, with their data in `directory`. The result's `url` is the leader's client URL. */
export async function startEtcd(directory: string): Promise<Subject & { url: string }> {
  const urls = (await freePorts(2 * MEMBERS.length)).map((port) => `http://127.0.0.1:${port}`);
  const members = MEMBERS.map((name, at) => ({ name, client: urls[2 * at]!, peer: urls[2 * at + 1]! }));
  const servers: ForeignServer[] = [];
  const stop = (): Promise<unknown> => Promise.all(servers.map((server) => server.stop()));
  try {
    for (const { name, client, peer } of members)
      servers.push(
        await startServer('etcd', [
          `--name=${name}`,
          `--data-dir=${join(directory, name)}`,
          `--listen-client-urls=${client}`,
          `--advertise-client-urls=${client}`,
          `--listen-peer-urls=${peer}`,
          `--initial-advertise-peer-urls=${peer}`,
          `--initial-cluster=${members.map((member) => `${member.name}=${member.peer}`).join()}`,
          ...LIMITS,
        ]),
      );
    const url = await whenStarted(() => Promise.any(members.map(({ client }) => leading(client))));
    const session = connect(url).on('error', () => {}); // each call reports its own error
    await once(session, 'connect');
    return {
      url,
      mode: 'etcd',
      system: { ...UNOBSERVED, transport: 'gRPC', pids: [process.pid, ...servers.map(({ pid }) => pid)], directory },
      target({ batch, blockSize, compressibility }: Calls) {
        const put = keyValueWorkload(blockSize, 'bench:', { compressibility, encode: encodePut });
        const puts = (first: number): Buffer[] => Array.from({ length: batch }, (_, at) => put(first + at));
        return {
          caller: () => (first: number) =>
            batch === 1 ? call(session, 'Put', put(first)) : call(session, 'Txn', encodeTransaction(puts(first))),
          acknowledged: () => {},
        };
      },
      readBack: async () => null,
      async close() {
        session.destroy();
        await stop();
      },
    };
  } catch (error) {
    await stop();
    throw error;
  }
}
