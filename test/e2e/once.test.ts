/**
 * Tests that a call takes effect exactly once and gets its first answer, although connections break and leaders die
 * while it is in flight. The change feed of the same run is tested too.
 */

import assert from 'node:assert/strict';
import { test } from 'node:test';
import { encodeCommand, encodeQuery } from '../../src/apps/kv/format.ts';
import { compactLog } from '../../src/net/rpc/snapshots.ts';
import { Client } from '../../src/node/client/client.ts';
import { type CommittedCommand, committedCommands } from '../../src/ops/operator/control/committed-commands.ts';
import { takeSnapshot } from '../../src/ops/operator/control/snapshots.ts';
import { until } from '../../src/tools/cluster/until.ts';
import { withCluster } from '../harness/cluster.ts';
import { budget, Throttle } from '../harness/tier.ts';

const CALLERS = 32;
const INTERRUPTIONS = budget(20, 60);
const KILLS = budget(2, 3);
const deadlineMillis = 60_000;
const words = (...all: readonly string[]): Uint8Array[] => all.map((word) => Buffer.from(word));
const INCREMENT = encodeCommand(words('incr', 'n'));

test('C01: a counter counts each call once while connections break and leaders are killed', (context) =>
  withCluster({ workers: budget(2, 3), relayed: 'all' }, async (cluster) => {
    await cluster.leader();
    await using client = await Client.connect({ workers: cluster.workers.map(({ address }) => address) });
    const answers: string[] = [];
    const { clusterId } = await client.status();
    const scribes = cluster.scribes.map(({ address }) => address);
    const increments = async (live: boolean, signal: AbortSignal, found: Set<number>): Promise<void> => {
      for await (const { index, command } of committedCommands({ clusterId, scribes, live, signal })) {
        assert.ok(!found.has(index));
        if (Buffer.compare(command, INCREMENT) === 0) found.add(index);
      }
    };
    const following = new AbortController();
    const followed = new Set<number>();
    const follower = increments(true, following.signal, followed);
    const indexes = new Set<number>();
    let stopped = false;
    const throttle = new Throttle();
    const callers = Array.from({ length: CALLERS }, async () => {
      while (!stopped) {
        const { index, result } = await client.propose(INCREMENT, { deadlineMillis });
        answers.push(Buffer.from(result).toString());
        indexes.add(index);
        await throttle.next();
      }
    });
    const all = Promise.all(callers);
    const answered = (count: number): Promise<true> =>
      throttle.fullDuring(until(`${count} answers`, () => answers.length >= count || undefined));
    for (let kill = 0; kill < KILLS; kill++) {
      for (let interruption = 0; interruption < INTERRUPTIONS / KILLS; interruption++) {
        await answered(answers.length + CALLERS);
        cluster.interrupt();
      }
      const { id } = await throttle.fullDuring(cluster.leader());
      await cluster.process(id).killHard();
      await answered(answers.length + CALLERS);
      await cluster.startWorker(id);
    }
    stopped = true;
    await all;

    const expected = answers.map((_, position) => `:${position + 1}\r\n`);
    assert.deepEqual(new Set(answers), new Set(expected), 'every number was answered, and to one caller');
    assert.equal(indexes.size, answers.length, 'every call has an index of its own');
    await context.test(
      'the change feed delivers each call once, although retried calls are in the log twice',
      async () => {
        const committed = new Set<number>();
        await increments(false, following.signal, committed);
        assert.deepEqual(committed, indexes, 'calls that were sent again are in the log twice, and were read once');
        await until('the live reader to have read them', () => (followed.size === indexes.size ? true : undefined));
        following.abort();
        await follower;
        assert.deepEqual(followed, indexes);
      },
    );

    const since = async (time: number | Date): Promise<CommittedCommand[]> => {
      const commands: CommittedCommand[] = [];
      for await (const command of committedCommands({ clusterId, scribes, since: time })) commands.push(command);
      return commands;
    };
    const everything = await since(0);
    const time = everything[everything.length >> 1]!.timestampMillis;
    await context.test('the change feed can start at a point in time', async () => {
      const late = everything.filter(({ timestampMillis }) => timestampMillis >= time);
      assert.deepEqual(await since(new Date(time)), late);
    });

    await context.test('the change feed fails with RANGE_GONE for a time whose entries were compacted', async () => {
      const workers = cluster.workers.map(({ address }) => address);
      await compactLog({ clusterId }, await takeSnapshot({ clusterId, scribes, workers }));
      await until('the scribes to have dropped these commands, and to say so', () =>
        since(time).then(
          () => undefined,
          ({ code }) => code === 'RANGE_GONE' || undefined,
        ),
      );
      assert.deepEqual(await since(Date.now() + 60_000), []);
    });

    const value = await client.read(encodeQuery([words('get', 'n')]), { deadlineMillis });
    assert.match(Buffer.from(value).toString('latin1'), new RegExp(`\\r\\n${answers.length}\\r\\n$`));
    const { commitIndex } = await client.status();
    context.diagnostic(`${answers.length} calls made ${commitIndex} log entries`);
  }));
