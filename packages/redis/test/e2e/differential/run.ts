/**
 * One differential run. A client sends random commands through the engine's `Primary`, whose log is kept in memory.
 * When all short times to live have passed, a second server replays the whole log. Then it loads a snapshot from the
 * middle and replays the rest. Both times, its contents are compared with those of the first server.
 */
import { once } from 'node:events';
import { type AddressInfo, createServer } from 'node:net';
import { setTimeout as sleep } from 'node:timers/promises';
import { silentLogger } from '../../../../../src/base/log.ts';
import type { EngineLog } from '../../../../../src/node/worker/engine.ts';
import { Random } from '../../../../../src/tools/stress/random.ts';
import { RedisClient } from '../../../../../test/harness/redis-client.ts';
import { type Policy, policyOf } from '../../../src/exactness/policy.ts';
import { Rewriter } from '../../../src/exactness/rewriter.ts';
import { Primary } from '../../../src/primary.ts';
import { capabilitiesOf } from '../../../src/process/capabilities.ts';
import type { Control } from '../../../src/process/control.ts';
import { connectWhenUp, startServer } from '../../../src/process/server.ts';
import { applySettings } from '../../../src/process/settings.ts';
import { Users } from '../../../src/process/users.ts';
import { KIND, ReplicationJoiner } from '../../../src/replication/entries.ts';
import { EMPTY_STATE, Feed } from '../../../src/replication/feed.ts';
import { Commands, LIBRARY, SHORT_MILLIS, TEMPLATES } from './commands.ts';

export interface RunOptions {
  readonly program: string;
  readonly seed: number;
  /** The number of commands that must be answered without an error. */
  readonly count: number;
  /** A guard that is taken out, or a refused command that is allowed. */
  readonly without?: string;
  /** Only the templates that match. */
  readonly only?: RegExp;
  /** The fraction of the commands that are called from a script. */
  readonly scripted?: number;
  /** Pause after half of the commands. Producers' ids are remembered for at least a second. */
  readonly pauseMillis?: number;
}

export interface Outcome {
  readonly policy: Policy;
  readonly differences: readonly string[];
  /** The commands that have succeeded for keys with this prefix, in order. */
  history(family: string): readonly string[];
}

const PIPELINE = 40;

/** Fields of a stream that may differ between servers: consumers' times, the layout in memory, and producers' ids. */
const UNPROMISED = /^(?:seen-time|active-time|radix-tree-\w+|(?:pids|iids)-\w+)$/;
/** Redis 7.0 does not replicate these. */
const GROUP_COUNTERS = /^(?:entries-read|lag)$/;

type Call = (...words: readonly string[]) => Promise<unknown>;

/** Reads all that clients can see of a server's keys, as text that can be compared. */
async function contentsOf(control: Control, capabilities: string): Promise<ReadonlyMap<string, string>> {
  const call: Call = (...words) => control.call(...words);
  const isOld = capabilities.startsWith('redis=7.0');
  const hasFieldExpiry = ((await call('COMMAND', 'INFO', 'hpexpiretime')) as unknown[])[0] !== null;
  const contents = new Map([['functions', JSON.stringify(await call('FUNCTION', 'LIST', 'WITHCODE'))]]);
  for (const database of ['1', '0']) {
    await call('SELECT', database);
    const read = ((await call('KEYS', '*')) as string[]).map(async (key) => {
      const type = String(await call('TYPE', key));
      const value = await (type === 'hash' ? hashAt(call, key, hasFieldExpiry) : valueAt(call, key, type, isOld));
      if (value !== null) contents.set(`${database}/${key}`, JSON.stringify([await call('PEXPIRETIME', key), value]));
    });
    await Promise.all(read);
  }
  return contents;
}

async function hashAt(call: Call, key: string, hasFieldExpiry: boolean): Promise<unknown> {
  const fields = ((await call('HKEYS', key)) as string[]).sort();
  if (fields.length === 0) return null;
  const expiries = hasFieldExpiry && (await call('HPEXPIRETIME', key, 'FIELDS', `${fields.length}`, ...fields));
  return [fields, await call('HMGET', key, ...fields), expiries];
}

async function valueAt(call: Call, key: string, type: string, isOld: boolean): Promise<unknown> {
  switch (type) {
    case 'none':
      return null;
    case 'string':
      return call('EVAL_RO', "return redis.sha1hex(redis.call('GET', KEYS[1]))", '1', key);
    case 'list':
      return call('LRANGE', key, '0', '-1');
    case 'set':
      return ((await call('SMEMBERS', key)) as string[]).sort();
    case 'zset':
      return call('ZRANGE', key, '0', '-1', 'WITHSCORES');
    case 'stream': {
      const ids = ((await call('XRANGE', key, '-', '+')) as [string][]).map(([id]) => id);
      return promisedOf(await call('XINFO', 'STREAM', key, 'FULL', 'COUNT', '0'), isOld, ids);
    }
    case 'array':
      return [await call('ARSCAN', key, '0', '1000'), await call('ARNEXT', key)];
    case 'vectorset': {
      const members = (await call('VRANGE', key, '-', '+')) as string[];
      return Promise.all(
        members.map(async (one) => [one, await call('VEMB', key, one), await call('VGETATTR', key, one)]),
      );
    }
    default:
      throw new Error(`cannot read ${key}, which is a ${type}`);
  }
}

function promisedOf(reply: unknown, isOld: boolean, ids: readonly string[]): unknown {
  if (!Array.isArray(reply)) return reply;
  // A pending entry that was deleted is never delivered again, so only its id and its consumer count.
  if (/^\d+-\d+$/.test(typeof reply[0] === 'string' ? reply[0] : '') && !ids.includes(reply[0]))
    return reply.filter((item) => typeof item === 'string');
  const isLeftOut = (name: unknown): boolean =>
    typeof name === 'string' && (UNPROMISED.test(name) || (isOld && GROUP_COUNTERS.test(name)));
  return reply
    .filter((item, position) => !isLeftOut(item) && !isLeftOut(reply[position - 1]))
    .map((item) => (typeof item === 'number' && item > 1e12 ? 'time' : promisedOf(item, isOld, ids)));
}

export async function runDifferential(options: RunOptions): Promise<Outcome> {
  const cleanups: (() => unknown)[] = [];
  const start = async (): Promise<Control> => {
    const server = await startServer(options.program, undefined, silentLogger);
    cleanups.push(() => server.stop());
    const control = await connectWhenUp(server);
    cleanups.push(() => control.close());
    await applySettings(control);
    // Small values get the encodings of large ones too.
    await control.call('CONFIG', 'SET', 'stream-node-max-entries', '3', 'set-max-intset-entries', '2');
    return control;
  };
  try {
    const leader = await start();
    const follower = await start();
    const capabilities = await capabilitiesOf(leader);
    const full = await policyOf(leader, capabilities, [options.without ?? '']);
    const policy = { ...full, guards: new Set([...full.guards].filter((guard) => guard !== options.without)) };
    await new Users(undefined).giveTo(leader, [...policy.refused.keys()]);
    const log: Uint8Array[] = [];
    const { primary, client } = await lead(leader, capabilities, policy, log, cleanups);
    const history: string[] = [];
    const templates = TEMPLATES.filter((template) => options.only?.test(template) ?? true);
    const families = Math.ceil(options.count / (2 * templates.length));
    const commands = new Commands(new Random(options.seed), templates, families, options.scripted);
    await client.call('FUNCTION', 'LOAD', LIBRARY);
    await send(client, commands, options.count / 2, history);
    const [dump, copiedEntries] = await primary.dump(() => log.length);
    cleanups.push(() => dump.close());
    const copy: Uint8Array[] = [];
    for await (const block of dump.blocks()) copy.push(block);
    await sleep(options.pauseMillis ?? 0);
    await send(client, commands, options.count / 2, history);
    await sleep(SHORT_MILLIS + 50);
    await contentsOf(leader, capabilities); // reading changes the cache of a HyperLogLog, and removes what has expired
    const expected = await contentsOf(leader, capabilities);
    await client.call('PING');
    const differences: string[] = [];
    for (const [from, state, entries] of [
      ['the log', [EMPTY_STATE], log.slice()],
      ['a snapshot', copy, log.slice(copiedEntries)],
    ] as const) {
      const feed = await replay(follower, policy, state, entries);
      cleanups.push(() => feed.close());
      differences.push(
        ...compare(expected, await contentsOf(follower, capabilities)).map((one) => `${one}\n  from ${from}`),
      );
    }
    const refused = Number(new Map(await follower.info('stats')).get('unexpected_error_replies'));
    if (refused > 0) differences.push(`${refused} effects were refused: ${await follower.info('errorstats')}`);
    return { policy, differences, history: (family) => history.filter((line) => line.includes(` ${family}`)) };
  } finally {
    for (const cleanup of cleanups.reverse()) await cleanup();
  }
}

async function lead(
  control: Control,
  capabilities: string,
  policy: Policy,
  entries: Uint8Array[],
  cleanups: (() => unknown)[],
) {
  const feed = await Feed.load(control, [EMPTY_STATE]);
  const log: Pick<EngineLog, 'append' | 'appendStateHash' | 'catchUp'> = {
    appendStateHash: () => {
      throw new Error('no state hash was asked for');
    },
    catchUp: async () => {},
    append: (_term, entry) => {
      setImmediate(() => {
        entries.push(entry);
        primary.barrier.entryCommitted();
      });
      return true;
    },
  };
  const failed = (error: unknown): void => {
    console.error(error);
    primary.close();
  };
  const primary: Primary = new Primary({
    control,
    log,
    term: 1,
    position: feed.position,
    capabilities,
    policy,
    failed,
  });
  cleanups.push(() => primary.close());
  await primary.takeOver().finally(() => feed.close());
  const port = createServer({ noDelay: true }, (socket) => primary.serve(socket, [], () => {})).listen(0, '127.0.0.1');
  cleanups.push(() => port.close());
  await once(port, 'listening');
  return { primary, client: await RedisClient.connect(`127.0.0.1:${(port.address() as AddressInfo).port}`) };
}

async function send(client: RedisClient, commands: Commands, count: number, history: string[]): Promise<void> {
  for (const end = history.length + count; history.length < end; ) {
    const batch = Array.from({ length: PIPELINE / 4 }, () => commands.next()).flat();
    const replies = await Promise.all(batch.map((words) => client.call(...words)));
    let queued: (readonly string[])[] = [];
    const note = (words: readonly string[], reply: unknown): void => {
      if (!(reply instanceof Error)) history.push(`${Date.now() % 1e5} ${words.join(' ')} -> ${reply}`);
    };
    for (const [position, words] of batch.entries()) {
      const reply = replies[position];
      if (words[0] === 'MULTI') queued = [];
      else if (reply === 'QUEUED') queued.push(words);
      else if (words[0] !== 'EXEC') note(words, reply);
      else if (Array.isArray(reply)) for (const [step, one] of queued.entries()) note(one, reply[step]);
    }
  }
}

async function replay(
  control: Control,
  policy: Policy,
  state: readonly Uint8Array[],
  entries: readonly Uint8Array[],
): Promise<Feed> {
  const feed = await Feed.load(control, state);
  const joiner = new ReplicationJoiner();
  const rewriter = new Rewriter(policy.guards);
  const effects = entries.filter(([kind]) => kind !== KIND.capabilities);
  await feed.give(effects.flatMap((entry) => rewriter.rewrite(joiner.add(entry))));
  return feed;
}

function compare(expected: ReadonlyMap<string, string>, found: ReadonlyMap<string, string>): readonly string[] {
  return [...new Set([...expected.keys(), ...found.keys()])]
    .filter((key) => expected.get(key) !== found.get(key))
    .map((key) => `${key}\n  leader   ${expected.get(key)}\n  replayed ${found.get(key)}`);
}
