/**
 * Tests the Redis engine through changes of the leader, and through SIGKILL under load. The kills hit the leading
 * worker, its Redis server, both, and all processes.
 */

import assert from 'node:assert/strict';
import { readdirSync } from 'node:fs';
import { test } from 'node:test';
import { setTimeout as pause } from 'node:timers/promises';
import type { Reply } from '../../../../src/apps/resp/reply-parser.ts';
import type { Cluster } from '../../../../src/tools/cluster/cluster.ts';
import { until } from '../../../../src/tools/cluster/until.ts';
import { withCluster } from '../../../../test/harness/cluster.ts';
import { RedisClient } from '../../../../test/harness/redis-client.ts';
import { Throttle } from '../../../../test/harness/throttle.ts';
import { askOwnServer, NEEDS_REDIS, option, roles, sameState, serverOf, withEngine } from './servers.ts';

// Clients that write to a list, a stream and counters, and clients that read them. They record every answer.

const WRITERS = 8;
const READERS = 2;
const RECONNECT_MILLIS = 100;
/** Makes two writes, of which one depends on the time. */
const SCRIPT = `local n = redis.call('INCR', 'scripted')
local stamp = ARGV[1] .. '@' .. redis.call('TIME')[2]
redis.call('HSET', 'stamps', n, stamp)
return {n, stamp}`;
const LAST = `return {redis.call('LLEN', 'list'), redis.call('LINDEX', 'list', -1), redis.call('GET', 'counter')}`;

class CheckingClients {
  /** Number of answers so far. */
  answers = 0;
  readonly throttle = new Throttle();
  readonly #addresses: readonly string[];
  /** The values that clients have seen at each position of the list, each id of the stream and each hash field. */
  readonly #told = {
    list: new Map<string, string>(),
    stream: new Map<string, string>(),
    stamps: new Map<string, string>(),
  };
  readonly #counts = new Set<number>();
  #increments = 0;
  #highestCount = 0;
  #next = 0;
  #isStopped = false;
  readonly #clients: Promise<unknown>;

  constructor(addresses: readonly string[]) {
    this.#addresses = addresses;
    const writers = Array.from({ length: WRITERS }, (_, number) => this.#run(number, (redis) => this.#write(redis)));
    const readers = Array.from({ length: READERS }, (_, number) => this.#run(number, (redis) => this.#read(redis)));
    this.#clients = Promise.all([...writers, ...readers]);
    this.#clients.catch(() => {}); // reported by `stop`
  }

  async stop(): Promise<void> {
    this.#isStopped = true;
    await this.#clients;
  }

  /** Throws unless the state contains every value that a client has seen, and none twice. */
  async verify(redis: RedisClient): Promise<void> {
    const list = await inPieces((from) => redis.call('LRANGE', 'list', `${from}`, `${from + 999}`));
    assert.equal(new Set(list).size, list.length, 'nothing is in the list twice');
    for (const [place, value] of this.#told.list)
      assert.equal(list[Number(place) - 1], value, `place ${place} of the list`);
    const check = async (told: Map<string, string>, ask: (key: string) => Promise<Reply>): Promise<void> => {
      const all = [...told];
      for (let from = 0; from < all.length; from += 1000)
        await Promise.all(
          all.slice(from, from + 1000).map(async ([key, value]) => assert.equal(await ask(key), value, key)),
        );
    };
    await check(
      this.#told.stream,
      async (id) => [await redis.call('XRANGE', 'stream', id, id)].flat(3).at(-1) as Reply,
    );
    await check(this.#told.stamps, (field) => redis.call('HGET', 'stamps', field));
    assert.equal(`${await redis.call('HLEN', 'stamps')}`, await redis.call('GET', 'scripted'), 'scripts are whole');
    assert.equal(await redis.call('GET', 'left'), await redis.call('GET', 'right'), 'transactions are whole');
    const count = Number(await redis.call('GET', 'counter'));
    assert.ok(count >= this.#highestCount && count <= this.#increments, `${count}, and ${this.#highestCount} was seen`);
  }

  async #run(number: number, act: (redis: RedisClient) => Promise<void>): Promise<void> {
    for (let attempt = number; !this.#isStopped; attempt++) {
      let redis: RedisClient | undefined;
      try {
        redis = await RedisClient.connect(this.#addresses[attempt % this.#addresses.length]!);
        for (; !this.#isStopped; await this.throttle.next()) await act(redis);
      } catch (error) {
        if (error instanceof assert.AssertionError) throw error;
        await pause(RECONNECT_MILLIS);
      } finally {
        redis?.close();
      }
    }
  }

  async #write(redis: RedisClient): Promise<void> {
    const value = `v${this.#next++}`;
    const before = this.#highestCount;
    this.#increments++;
    await Promise.all([
      this.#ask(redis, 'RPUSH', 'list', value).then((place) => this.#tell('list', place, value)),
      this.#ask(redis, 'XADD', 'stream', '*', 'value', value).then((id) => this.#tell('stream', id, value)),
      this.#ask(redis, 'EVAL', SCRIPT, '0', value).then((reply) =>
        this.#tell('stamps', ...(reply as [number, string])),
      ),
      this.#ask(redis, 'INCR', 'counter').then((count) => {
        assert.ok(!this.#counts.has(count as number), `two increments gave ${count}`);
        this.#counts.add(count as number);
        this.#sawCount(count as number, before + 1);
      }),
      ...[['MULTI'], ['INCR', 'left'], ['INCR', 'right'], ['EXEC']].map((words) => this.#ask(redis, ...words)),
    ]);
  }

  async #read(redis: RedisClient): Promise<void> {
    const before = this.#highestCount;
    const [length, last, count] = (await this.#ask(redis, 'EVAL_RO', LAST, '0')) as [number, string, string | null];
    if (length > 0) this.#tell('list', length, last);
    this.#sawCount(Number(count), before);
  }

  #sawCount(count: number, min: number): void {
    assert.ok(count >= min, `the counter is ${count}, after it was ${min}`);
    this.#highestCount = Math.max(this.#highestCount, count);
  }

  #tell(where: 'list' | 'stream' | 'stamps', key: Reply, value: string): void {
    assert.equal(this.#told[where].get(`${key}`) ?? value, value, `two values at ${key} in ${where}`);
    this.#told[where].set(`${key}`, value);
  }

  async #ask(redis: RedisClient, ...words: readonly string[]): Promise<Reply> {
    const reply = await redis.call(...words);
    if (reply instanceof Error) {
      assert.match(reply.message, /^CLUSTERDOWN/);
      throw reply;
    }
    this.answers++;
    return reply;
  }
}

async function inPieces(ask: (from: number) => Promise<Reply>): Promise<readonly Reply[]> {
  const all: Reply[] = [];
  for (;;) {
    const piece = (await ask(all.length)) as readonly Reply[];
    if (piece.length === 0) return all;
    all.push(...piece);
  }
}

const ANSWERS_BETWEEN = 8000;

function killServer(cluster: Cluster, id: string): void {
  const server = serverOf(cluster, id);
  if (server !== undefined) process.kill(server, 'SIGKILL');
}

async function restartWorker(cluster: Cluster, id: string): Promise<void> {
  await cluster.process(id).killHard();
  await cluster.startWorker(id);
}

const KILLS: readonly ((cluster: Cluster, leader: string) => Promise<void> | void)[] = [
  restartWorker,
  killServer,
  (cluster, leader) => {
    killServer(cluster, leader);
    return restartWorker(cluster, leader);
  },
  async (cluster) => {
    for (const { id } of cluster.workers) killServer(cluster, id);
    await Promise.all([...cluster.workers, ...cluster.scribes].map(({ id }) => cluster.process(id).killHard()));
    await cluster.startAll();
  },
];

test('R25: no write that was acknowledged or read is lost, whatever is killed', NEEDS_REDIS, (context) =>
  withCluster(withEngine({ workerFlags: ['--snapshot-log-mib', '1'] }), async (cluster) => {
    const clients = new CheckingClients(cluster.workers.map(({ redis }) => redis));
    const goesOn = async (): Promise<void> => {
      const wanted = clients.answers + ANSWERS_BETWEEN;
      await until('answers', () => (clients.answers >= wanted ? true : undefined));
    };
    try {
      for (const kill of KILLS) {
        const leader = await clients.throttle.fullDuring(goesOn().then(() => cluster.leader()));
        await kill(cluster, leader.id);
      }
      await clients.throttle.fullDuring(goesOn());
    } finally {
      await clients.stop();
    }
    await sameState(cluster);
    await clients.verify(await RedisClient.connect((await cluster.leader()).redis));
    const { logStart } = (await cluster.scribeStatus('a'))!;
    context.diagnostic(
      `${KILLS.length} kills, ${clients.answers} answers, a snapshot covers ${logStart.index} entries`,
    );
  }),
);

// What a leader's Redis server may answer when the leader loses its quorum, and what happens to that server afterwards.

const CLOSED = /closed|ECONNRESET/;

/** A client whose connection has reached the server. */
async function connected(address: string): Promise<RedisClient> {
  const client = await RedisClient.connect(address);
  assert.equal(await client.call('PING'), 'PONG');
  return client;
}

test('the Redis engine stays consistent when its leader fails or changes', NEEDS_REDIS, (context) => {
  const workerFlags = ['--election-timeout-millis', '1000', ...option('timeout-millis', '1500')];
  return withCluster(withEngine({ relayed: true, workerFlags }), async (cluster) => {
    const executed = (id: string, key: string, value: string): Promise<true> =>
      until(`${key} on ${id}`, async () =>
        (await askOwnServer(cluster, id, 'get', key)) === value ? true : undefined,
      );

    await context.test(
      'R11: no client sees an uncommitted write, and the server that executed it is replaced',
      async () => {
        const { leader, learner } = await roles(cluster);
        const [writer, reader, blocked] = await Promise.all(
          [leader, leader, leader].map(({ redis }) => connected(redis)),
        );
        const server = serverOf(cluster, leader.id);
        await writer!.call('SET', 'colour', 'green');
        const unanswered = [assert.rejects(blocked!.call('BLPOP', 'jobs', '0'), CLOSED)];
        // The other worker is not cut off, and would commit the entry if it received it. So it is killed first.
        await cluster.process(learner.id).killHard();
        cluster.cutOff(leader.id);
        unanswered.push(assert.rejects(writer!.call('RPUSH', 'jobs', 'one'), CLOSED));
        unanswered.push(assert.rejects(writer!.call('SET', 'colour', 'red'), CLOSED));
        await executed(leader.id, 'colour', 'red');
        unanswered.push(assert.rejects(reader!.call('GET', 'colour'), CLOSED));
        await Promise.all(unanswered);
        await cluster.startWorker(learner.id);
        await cluster.leader([leader.id]);
        cluster.heal();
        await executed(leader.id, 'colour', 'green');
        assert.notEqual(serverOf(cluster, leader.id), server);
        assert.equal(await (await connected(leader.redis)).call('GET', 'colour'), 'green');
      },
    );

    await context.test('R19: a deposed leader answers no read, and keeps its Redis server as a learner', async () => {
      const { leader, learner } = await roles(cluster);
      const reader = await connected(leader.redis);
      const server = serverOf(cluster, leader.id);
      cluster.process(leader.id).kill('SIGSTOP');
      cluster.cutOff(leader.id);
      await cluster.leader([leader.id]);
      assert.equal(await (await connected(learner.redis)).call('SET', 'colour', 'blue'), 'OK');
      const unanswered = assert.rejects(reader.call('GET', 'colour'), CLOSED);
      cluster.process(leader.id).kill('SIGCONT');
      await unanswered;
      cluster.heal();
      await executed(leader.id, 'colour', 'blue');
      assert.equal(serverOf(cluster, leader.id), server);
    });

    await context.test('R8: a leader that regains its quorum keeps its Redis server', async () => {
      const { leader, learner } = await roles(cluster);
      const writer = await connected(leader.redis);
      const server = serverOf(cluster, leader.id);
      await cluster.process(learner.id).killHard();
      cluster.cutOff(leader.id);
      await assert.rejects(writer.call('SET', 'colour', 'white'), CLOSED);
      cluster.heal();
      await cluster.leader();
      assert.equal(await (await connected(leader.redis)).call('GET', 'colour'), 'white');
      assert.equal(serverOf(cluster, leader.id), server);
      await cluster.startWorker(learner.id);
      await sameState(cluster);
    });

    await context.test('M03: the writes of an endless script are discarded with its server', async () => {
      const { learner } = await roles(cluster);
      const script = "redis.call('SET', 'colour', 'black') while true do end";
      await assert.rejects((await connected(learner.redis)).call('EVAL', script, '0'), CLOSED);
      await sameState(cluster);
      assert.equal(await (await connected(learner.redis)).call('GET', 'colour'), 'white');
    });

    await context.test(
      'a new leader that cannot serve yet does not forward its clients to the old leader',
      async () => {
        const { leader, learner } = await roles(cluster);
        await connected(learner.redis);
        const descriptors = (): number => readdirSync(`/proc/${cluster.process(learner.id).pid}/fd`).length;
        const before = descriptors();
        process.kill(serverOf(cluster, learner.id)!, 'SIGSTOP');
        cluster.process(leader.id).kill('SIGSTOP');
        await until('another leader', async () =>
          (await cluster.workerStatus(learner.id))?.role === 'leader' ? true : undefined,
        );
        cluster.process(leader.id).kill('SIGCONT');
        let max = 0;
        let isAnswered = false;
        const asked = connected(learner.redis)
          .catch(() => {})
          .finally(() => (isAnswered = true));
        await until('an answer', () => {
          max = Math.max(max, descriptors());
          return isAnswered ? true : undefined;
        });
        await asked;
        assert.ok(max < before + 50, `${max} descriptors, after ${before}`);
        await sameState(cluster);
      },
    );

    await context.test('P38: a leader answers every executed command before a planned stop', async () => {
      const { leader, learner } = await roles(cluster);
      const writer = await connected(leader.redis);
      let answered = 0;
      const writing = (async () => {
        for (;;) answered = Number(await writer.call('INCR', 'count'));
      })();
      await until('some writes', () => (answered > 20 ? true : undefined));
      await Promise.all([assert.rejects(writing, CLOSED), cluster.process(leader.id).stop()]);
      assert.equal(await (await connected(learner.redis)).call('GET', 'count'), `${answered}`);
    });
  });
});
