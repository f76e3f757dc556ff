/**
 * What an operator sees of an outage: its story in a few lines of the logs at their default level, a `status` that fails, and workers that
 * say that they are not ready, and why. Ordinary clients leave no trace.
 */

import assert from 'node:assert/strict';
import { test } from 'node:test';
import { encodeCommand } from '../../src/apps/kv/format.ts';
import { Client } from '../../src/node/client/client.ts';
import type { Cluster } from '../../src/tools/cluster/cluster.ts';
import { scriptorium } from '../../src/tools/cluster/command.ts';
import type { ServerProcess } from '../../src/tools/cluster/server-process.ts';
import { until } from '../../src/tools/cluster/until.ts';
import { withCluster } from '../harness/cluster.ts';

const CLIENTS = 40;
/** Of all processes together, from the loss of a leader and a scribe to the last word of their return. */
const MAX_LINES = 14;
const DEADLINE_MILLIS = 20_000;

interface Line {
  readonly name: string;
  readonly level: number;
  readonly msg: string;
}

/** What was logged from the moment this was made. */
class Story {
  readonly #cluster: Cluster;
  readonly #told = new Map<ServerProcess, number>();

  constructor(cluster: Cluster) {
    this.#cluster = cluster;
    for (const server of this.#processes()) this.#told.set(server, server.output.length);
  }

  get lines(): readonly Line[] {
    for (const server of this.#processes()) if (!this.#told.has(server)) this.#told.set(server, 0);
    return [...this.#told].flatMap(([server, from]) =>
      server.output
        .slice(from)
        .split('\n')
        .filter((line) => line.startsWith('{'))
        .map((line) => JSON.parse(line) as Line),
    );
  }

  count = (msg: string): number => this.lines.filter((line) => line.msg === msg).length;

  async hears(msg: string, times: number): Promise<void> {
    await until(`'${msg}' to be logged ${times} times`, () => (this.count(msg) >= times ? true : undefined));
  }

  #processes(): readonly ServerProcess[] {
    return [...this.#cluster.scribes, ...this.#cluster.workers].map(({ id }) => this.#cluster.process(id));
  }
}

async function write(cluster: Cluster): Promise<void> {
  await using client = await Client.connect({ workers: cluster.workers.map(({ address }) => address) });
  await client.propose(encodeCommand([Buffer.from('incr'), Buffer.from('n')]), { deadlineMillis: DEADLINE_MILLIS });
}

const ask = async (admin: string, path: string): Promise<string> => {
  const answer = await fetch(`http://${admin}${path}`);
  return `${answer.status} ${await answer.text()}`;
};

const allReady = (cluster: Cluster): Promise<true> =>
  until('all workers to be ready', async () => {
    const told = await Promise.all(cluster.workers.map(({ admin }) => ask(admin, '/readyz')));
    return told.every((answer) => answer === '200 ok\n') ? true : undefined;
  });

test('O06 P31: an outage is told in a few lines, and a lost quorum by every worker, `status` and /readyz', () =>
  withCluster({}, async (cluster) => {
    await allReady(cluster);
    for (const { id } of cluster.workers)
      await until(`${id} to tell who leads`, () =>
        /leads|follows/.test(cluster.process(id).output) ? true : undefined,
      );
    const outage = new Story(cluster);
    for (let client = 0; client < CLIENTS; client++) await write(cluster);
    assert.deepEqual(outage.lines, [], 'clients that come and go are no news');

    const { id: leader } = await cluster.leader();
    await Promise.all([leader, 'c'].map((id) => cluster.process(id).killHard()));
    await cluster.leader([leader]);
    await write(cluster);
    await outage.hears('scribe lost', 2);
    await outage.hears('leads: the leader before was lost', 1);
    await cluster.startScribe('c');
    await cluster.startWorker(leader);
    await outage.hears('scribe back', 2);
    await outage.hears('follows a leader', 2);
    await allReady(cluster);
    assert.ok(outage.lines.length <= MAX_LINES, JSON.stringify(outage.lines, null, 1));

    const lost = new Story(cluster);
    await Promise.all(['b', 'c'].map((id) => cluster.process(id).killHard()));
    await lost.hears('quorum lost', 3);
    for (const { admin } of cluster.workers) {
      assert.match(await ask(admin, '/readyz'), /^503 not ready: NO_QUORUM: .*only 1 of 3 scribes/);
      assert.equal(await ask(admin, '/livez'), '200 ok\n');
    }
    const status = await scriptorium('status', '--cluster', cluster.clusterFile);
    assert.equal(status.code, 4);
    assert.match(status.stdout, /leader none/);
    for (const { id } of cluster.workers) assert.match(status.stdout, new RegExp(`^${id} .*NO_QUORUM`, 'm'));
    assert.match(status.stderr, /^scriptorium: NO_QUORUM: only 1 of 3 scribes/);

    for (const id of ['b', 'c']) await cluster.startScribe(id);
    await lost.hears('quorum back', 3);
    await allReady(cluster);
    assert.deepEqual([lost.count('quorum lost'), lost.count('quorum back')], [3, 3], 'each once');
    const healed = await until('`status` to end with 0', async () => {
      const finished = await scriptorium('status', '--cluster', cluster.clusterFile, '--json');
      return finished.code === 0 ? finished : undefined;
    });
    const { workers, quorum } = JSON.parse(healed.stdout) as { workers: unknown[]; quorum: boolean };
    assert.deepEqual([workers.length, quorum], [3, true]);
  }));
