/** A benchmark subject that sends SET commands over the Redis protocol, to a worker or to any Redis server. */

import { command as encode } from '../../../apps/resp/encode.ts';
import type { Reply } from '../../../apps/resp/reply-parser.ts';
import { ScriptoriumError } from '../../../base/errors.ts';
import { localHardware } from '../../load/hardware.ts';
import { type Calls, type MeasuredSystem, ownReading, type Subject } from '../../load/subject.ts';
import { KEYS, keyOf, keyValueWorkload, removalWords } from '../../load/workload.ts';
import { RedisConnection } from '../redis-connection.ts';

/** Callers share this many connections, as they do in programs whose Redis client pipelines automatically. */
const CONNECTIONS = 16;
const SEQUENCE_DIGITS = 16;
/** Keys are read back in groups of this size. With values of 1 MiB, reading all at once would exhaust the memory. */
const KEYS_AT_ONCE = 50;

/** Whether `value` comes from the write numbered `sequence` or a later one. A value begins with its write's number. */
const isAsNew = (value: Reply, sequence: number): boolean =>
  typeof value === 'string' && Number(value.slice(0, SEQUENCE_DIGITS)) >= sequence;

/** Describes a system whose internals cannot be observed, such as a Redis server that the benchmark did not start. */
export const UNOBSERVED: MeasuredSystem = {
  pids: [process.pid],
  transport: 'redis protocol',
  scribes: null,
  directIo: null,
  writeMode: null,
  directory: null,
  hardware() {
    return localHardware(this.directory);
  },
  readings: async () => [ownReading()],
};

export interface KeyValueOptions {
  readonly host: string;
  readonly port: number;
  readonly system: MeasuredSystem;
  /** The prefix of every key that the load writes. No other key in the store may have this prefix. */
  readonly prefix: string;
  /** Whether to read every key back at the end, and check its value. */
  readonly verify: boolean;
  /** Called at the end of `close`, after the load's keys were removed. */
  readonly onClose?: () => Promise<void>;
}

export async function keyValueSubject(options: KeyValueOptions): Promise<Subject> {
  const { host, port, system, prefix, verify } = options;
  const connections: RedisConnection[] = [];
  const connect = async (): Promise<RedisConnection> => {
    const connection = await RedisConnection.open(host, port);
    connections.push(connection);
    return connection;
  };
  const disconnect = (): void => {
    for (const connection of connections.splice(0)) connection.close();
  };
  let mode: string;
  try {
    mode = await describeServer(await connect());
    for (let number = 0; number < CONNECTIONS; number += 1) await connect();
  } catch (error) {
    disconnect();
    throw error;
  }
  const control = connections[0]!;
  /** For each key, the number of its newest acknowledged write, or -1. Reset for each load, which reuses the keys. */
  let newest = new Float64Array(KEYS).fill(-1);
  let hasWritten = false;
  /**
   * The maximum number of writes in flight, summed over the callers. Writes go to the keys round-robin, so if this
   * number exceeds KEYS, two writes to one key may race. `readBack` then checks nothing, because it cannot know which
   * of the two has won.
   */
  let inFlight = 0;
  return {
    mode,
    system,
    target({ batch, blockSize, compressibility }: Calls) {
      const command = keyValueWorkload(blockSize, prefix, { compressibility, encode: (words) => encode(...words) });
      newest = new Float64Array(KEYS).fill(-1);
      hasWritten = true;
      inFlight = 0;
      return {
        caller() {
          const connection = connections[1 + ((inFlight / batch) % CONNECTIONS)]!;
          inFlight += batch;
          const bytes = command(0).length;
          const requests = Buffer.alloc(batch * bytes);
          const each = Array.from({ length: batch }, (_, at) => requests.subarray(at * bytes, (at + 1) * bytes));
          for (const request of each) command(0).copy(request);
          return (first: number) => {
            for (let at = 0; at < batch; at += 1) command(first + at, each[at]);
            return connection.send(requests, batch);
          };
        },
        acknowledged(_: unknown, first: number) {
          for (let sequence = first; sequence < first + batch; sequence += 1)
            newest[sequence % KEYS] = Math.max(newest[sequence % KEYS]!, sequence);
        },
      };
    },
    /**
     * Counts the keys that hold their last acknowledged value. A newer value counts too, since a write may have
     * succeeded without an answer. An older value means that a write was lost.
     */
    async readBack() {
      if (!verify || inFlight > KEYS) return null;
      const keys = [...newest.keys()].filter((key) => newest[key]! >= 0);
      let found = 0;
      for (let at = 0; at < keys.length; at += KEYS_AT_ONCE) {
        const some = keys.slice(at, at + KEYS_AT_ONCE);
        const requests = some.map((key) => encode('GET', keyOf(prefix, key)));
        const values = await control.send(Buffer.concat(requests), some.length);
        found += some.filter((key, place) => isAsNew(values[place] ?? null, newest[key]!)).length;
      }
      return { of: 'keys', acknowledged: keys.length, found, inSnapshot: 0 };
    },
    async close() {
      try {
        // Wait for unanswered writes, which could otherwise recreate keys after the removal. The server answers each
        // connection in order, so the answer to a PING shows that all earlier writes are done.
        const ping = encode('PING');
        await Promise.allSettled(connections.map((connection) => connection.send(ping)));
        if (hasWritten) await control.send(encode(...removalWords(prefix)));
      } finally {
        disconnect();
        await options.onClose?.();
      }
    },
  };
}

/** Returns the server's name for the report. For Redis, the name includes whether it fsyncs before it answers. */
async function describeServer(control: RedisConnection): Promise<string> {
  const [information] = await control.send(encode('INFO'));
  const field = (name: string): string | undefined =>
    new RegExp(`^${name}:(.*)\r?$`, 'm').exec(String(information))?.[1];
  if (field('scriptorium_cluster_id') !== undefined) return 'worker, Redis protocol';
  const name = `Redis ${field('redis_version') ?? 'of an unknown version'}`;
  if (field('aof_enabled')?.startsWith('1') !== true) return `${name}, not durable (appendonly no)`;
  const [, fsync = 'unknown'] = await control
    .send(encode('CONFIG', 'GET', 'appendfsync'))
    .then((replies) => replies.flat())
    .catch((error: unknown) => {
      if (error instanceof ScriptoriumError && error.code === 'COMMAND_FAILED') return [];
      throw error;
    });
  return `${name}, appendfsync ${fsync}`;
}
