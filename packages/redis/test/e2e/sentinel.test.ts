/**
 * Tests the replies and announcements of the workers' Sentinel ports over raw connections. The folder sentinel-clients
 * tests real client libraries.
 */

import assert from 'node:assert/strict';
import { connect } from 'node:net';
import { test } from 'node:test';
import { command } from '../../../../src/apps/resp/encode.ts';
import { freePorts } from '../../../../src/net/free-ports.ts';
import { until } from '../../../../src/tools/cluster/until.ts';
import { withCluster } from '../../../../test/harness/cluster.ts';
import { NEEDS_REDIS, option, portOf, roles, withEngine } from './servers.ts';

/** Opens a connection that collects everything it receives as words, without the length prefixes of strings. */
function talkTo(port: number) {
  const socket = connect(port, '127.0.0.1').on('error', () => {});
  let got = '';
  socket.on('data', (bytes) => (got += bytes));
  const words = (): string => got.replaceAll(/\$\d+\r\n/g, '').replaceAll('\r\n', ' ');
  return {
    words,
    send: (...lines: readonly string[]) => void lines.map((line) => socket.write(command(...line.split(' ')))),
    hears: (text: string) => until(text, () => words().includes(text) || undefined),
    close: () => socket.destroy(),
  };
}

async function ask(port: number, ...lines: readonly string[]): Promise<string> {
  const client = talkTo(port);
  client.send(...lines, 'QUIT');
  await until('the answers', () => client.words().endsWith('+OK ') || undefined);
  client.close();
  return client.words().slice(0, -' +OK '.length);
}

test("the workers' Sentinel ports behave like Redis Sentinels", NEEDS_REDIS, async (context) => {
  const ports = await freePorts(3);
  const at = ({ id }: { readonly id: string }): number => ports[Number(id.slice(1)) - 1]!;
  const flagsOf = (id: string) => [
    ...option('sentinel', `127.0.0.1:${at({ id })}`),
    ...option('sentinel-name', 'shop'),
  ];
  const workerFlags = ['--election-timeout-millis', '500'];
  const spaced = ({ redis }: { readonly redis: string }): string => `127.0.0.1 ${portOf(redis)}`;
  const answers = (port: number, question: string, expected: RegExp) =>
    until(`${expected} for ${question}`, async () => expected.test(await ask(port, question)) || undefined);
  const WHERE = 'SENTINEL get-master-addr-by-name shop';

  await withCluster(withEngine({ workers: 3, relayed: true, flagsOf, workerFlags }), async (cluster) => {
    await context.test(
      'each port names the leader and the other Sentinels, only under the configured name',
      async () => {
        const { leader, learner } = await roles(cluster);
        for (const worker of cluster.workers) {
          await answers(at(worker), WHERE, new RegExp(`^\\*2 ${spaced(leader)}$`));
          await answers(at(worker), 'SENTINEL masters', /name shop .* flags master .* num-other-sentinels 2/);
          const listed = (await ask(at(worker), 'SENTINEL sentinels shop')).match(/(?<= port )\d+/g)?.map(Number);
          assert.deepEqual(listed?.toSorted(), ports.filter((port) => port !== at(worker)).toSorted());
        }
        assert.equal(
          await ask(at(learner), 'SENTINEL get-master-addr-by-name other', 'SENTINEL master other', 'ROLE'),
          '*-1 -ERR No such master with that name *2 sentinel *1 shop',
        );
      },
    );

    await context.test('a subscriber may ping and unsubscribe', async () => {
      const port = ports[0]!;
      assert.equal(
        await ask(port, 'SUBSCRIBE a', 'PSUBSCRIBE b', 'PING', 'UNSUBSCRIBE', 'PUNSUBSCRIBE b', 'UNSUBSCRIBE', 'PING'),
        '*3 subscribe a :1 *3 psubscribe b :2 *2 pong  *3 unsubscribe a :1 *3 punsubscribe b :0 *3 unsubscribe $-1 :0 +PONG',
      );
      assert.match(await ask(port, 'SUBSCRIBE a', 'ROLE'), /-ERR Can't execute 'role'/);
      assert.match(await ask(port, 'HELLO 3', 'SUBSCRIBE a', 'PING'), /proto :3 .* >3 subscribe a :1 \+PONG$/);
    });

    await context.test('a subscription to a very long channel name is refused', async () => {
      const port = ports[0]!;
      assert.match(await ask(port, `SUBSCRIBE ${'x'.repeat(200)}`), /^-ERR nothing was subscribed/);
    });

    await context.test(
      'all ports announce the successor of a frozen leader, its own port when it resumes',
      async () => {
        const { leader, learner } = await roles(cluster);
        const listeners = cluster.workers.map((worker) => ({
          worker,
          plain: talkTo(at(worker)),
          matching: talkTo(at(worker)),
        }));
        const late = talkTo(at(learner));
        late.send(WHERE);
        await late.hears(spaced(leader));
        for (const { plain, matching } of listeners) {
          plain.send('SUBSCRIBE +switch-master');
          matching.send('HELLO 3', 'PSUBSCRIBE [-+]sl*');
          await Promise.all([plain.hears('subscribe'), matching.hears('psubscribe')]);
        }
        cluster.process(leader.id).kill('SIGSTOP');
        // Under load, two workers may lead one after the other. So a port may announce a successor that is not the last.
        const announcesLatest = (plain: { words(): string }) =>
          until('the announcement of the latest leader', async () => {
            const latest = await cluster.leader([leader.id]);
            return plain.words().endsWith(` ${spaced(latest)} `) || undefined;
          });
        for (const { worker, plain } of listeners) if (worker !== leader) await announcesLatest(plain);
        cluster.process(leader.id).kill('SIGCONT');
        for (const { plain, matching } of listeners) {
          await announcesLatest(plain);
          const successor = cluster.workers.find((worker) =>
            plain.words().includes(`*3 message +switch-master shop ${spaced(leader)} ${spaced(worker)} `),
          );
          assert.ok(successor !== undefined && successor !== leader, plain.words());
          await matching.hears(
            `>4 pmessage [-+]sl* +slave slave ${leader.redis} ${spaced(leader)} @ shop ${spaced(successor)}`,
          );
          assert.doesNotMatch(plain.words(), /\+slave/);
        }
        late.send('SUBSCRIBE +switch-master');
        await late.hears(`+switch-master shop ${spaced(leader)}`);
      },
    );

    await context.test('a worker that is cut off stops naming the old leader', async () => {
      const { leader, learner } = await roles(cluster);
      for (const worker of [learner, leader]) cluster.cutOff(worker.id);
      const next = await cluster.leader([leader.id, learner.id]);
      for (const worker of [learner, leader]) await answers(at(worker), WHERE, new RegExp(`^\\*-1$|${spaced(next)}`));
      cluster.heal();
    });

    await context.test('a dead worker is listed as down, and is announced when it returns', async () => {
      const { leader, learner } = await roles(cluster);
      const listener = talkTo(at(leader));
      listener.send('SUBSCRIBE +sentinel');
      await cluster.process(learner.id).killHard();
      await answers(at(leader), 'SENTINEL sentinels shop', new RegExp(`port ${at(learner)} runid \\w+ flags s_down`));
      await cluster.startWorker(learner.id);
      await answers(at(leader), 'SENTINEL sentinels shop', new RegExp(`port ${at(learner)} runid \\w+ flags sentinel`));
      await listener.hears(`127.0.0.1 ${at(learner)} @ shop`);
    });

    await context.test('a port that knows no leader answers as if it did not monitor the name', async () => {
      const [last, ...others] = cluster.workers;
      await Promise.all([...others, ...cluster.scribes].map(({ id }) => cluster.process(id).killHard()));
      await answers(at(last!), WHERE, /^\*-1$/);
      assert.equal(
        await ask(at(last!), 'SENTINEL masters', 'SENTINEL master shop'),
        '*0 -ERR No such master with that name',
      );
    });
  });
});
