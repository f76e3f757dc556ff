/** The only worker is killed under load, and one with another name and address is started. No call may fail or count twice. */
import assert from 'node:assert/strict';
import { Cluster } from '../../../src/tools/cluster/cluster.ts';
import { until } from '../../../src/tools/cluster/until.ts';
import { callers, command, connect, described, LONG_DEADLINE } from './load.ts';

const ROUNDS = 10;
const ACCOUNTS = 7;

export async function replacements(): Promise<void> {
  const cluster = await Cluster.create({ workers: ROUNDS + 1 });
  try {
    await Promise.all([...cluster.scribes.map(({ id }) => cluster.startScribe(id)), cluster.startWorker('w1')]);
    await using client = await connect(cluster);
    const balances = new Array<number>(ACCOUNTS).fill(0);
    let transfers = 0;
    let isOver = false;
    const load = callers(
      16,
      () => !isOver,
      async (caller) => {
        const [from, to, amount] = [caller % ACCOUNTS, transfers % ACCOUNTS, 1 + (transfers % 100)];
        await client.proposeBatch(
          [command('decrby', `${from}`, `${amount}`), command('incrby', `${to}`, `${amount}`), command('incr', 'n')],
          LONG_DEADLINE,
        );
        balances[from]! -= amount;
        balances[to]! += amount;
        transfers++;
      },
    );
    const gaps: number[] = [];
    for (let round = 1; round <= ROUNDS; round++) {
      const wanted = transfers + 1000;
      await until('transfers', () => (transfers >= wanted ? true : undefined));
      const start = performance.now();
      await cluster.process(`w${round}`).killHard();
      await Promise.all([
        cluster.startWorker(`w${round + 1}`),
        client.propose(command('set', 'first', 'write'), LONG_DEADLINE),
      ]);
      gaps.push(performance.now() - start);
    }
    isOver = true;
    await load;
    const { results } = await client.proposeBatch(
      [...balances.keys(), 'n'].map((key) => command('incrby', `${key}`, '0')),
    );
    assert.deepEqual(
      results.map(String),
      [...balances, transfers].map((number) => `:${number}\r\n`),
    );
    console.log(
      `${ROUNDS} replacements: ${transfers} transfers, each once; from the kill to the first write ${described(gaps)}`,
    );
  } finally {
    await cluster.end();
  }
}
