/**
 * Snapshots of a typed machine are taken from its live state, in chunks, while payments change that state between the
 * slices. This goes on through faults, a deploy with a migration, and a rollback. After each of these, all workers are
 * restored from the newest snapshot, and must have every balance that a client was told.
 */
import { pathToFileURL } from 'node:url';
import type { MachineType } from '../../../src/machine.ts';
import { demand } from '../violation.ts';
import { start } from './archive-scenarios.ts';
import type { Cluster } from './cluster.ts';
import { Process } from './edges/process.ts';
import type { SystemMutant } from './mutants.ts';
import { disturb, PROGRESS, type Scene, snapshot } from './stage.ts';
import type { World } from './world.ts';

const LONG = { deadlineMillis: 120_000 };
/** With their notes, these accounts need more than a MiB. So the snapshot has chunks, and a learner takes it. */
const ACCOUNTS = 2400;
/** Only the last accounts get payments. The others stay unchanged, so that later snapshots reuse their chunks. */
const BUSY_ACCOUNTS = 240;
const PAYERS = 3;

const sourceOf = (version: number): string => `
  const any = { '~standard': { validate: (value) => ({ value }) } };
  export default require("scriptorium/machine").defineMachine({
    name: 'bank',
    version: ${version},
    state: () => ({ accounts: new Map(), ${version === 1 ? '' : "currency: 'EUR'"} }),
    migrations: ${version === 1 ? '{}' : "{ 2: (old) => ({ ...old, currency: 'EUR' }) }"},
    rollback: { keepMillis: 3600000 },
    commands: (command) => ({
      open: command(any, (state, count) => {
        for (let id = 0; id < count; id++) state.accounts.set(id, { balance: 0, note: String(id).padEnd(600, '.') });
      }),
      pay: command(any, (state, id) => ++state.accounts.get(id).balance),
    }),
    queries: (query) => ({
      balances: query((state) => [...state.accounts.values()].map(({ balance }) => balance).join()),
      version: query(() => ${version}),
    }),
  });`;

function write({ world }: Cluster, version: number): URL {
  const path = `/simulated/bank-${version}.js`;
  world.files.write(path, sourceOf(version));
  return pathToFileURL(path);
}

async function openBank(scene: Scene) {
  const { world, cluster, random } = scene;
  const user = new Process(world, 'user');
  const { commands, queries } = user.load('machine.js').machineClient<MachineType>(await cluster.connect(user));
  const told = new Array<number>(ACCOUNTS).fill(0);
  await commands.open!(ACCOUNTS, LONG);

  async function pay(payer: number): Promise<void> {
    const id = ACCOUNTS - 1 - payer - PAYERS * random.integer(0, BUSY_ACCOUNTS / PAYERS);
    const balance = await commands.pay!(id, LONG);
    demand(balance === ++told[id]!, 'answer-not-rebuilt', () => `account ${id} has ${balance} of ${told[id]}`);
  }

  /** Has one snapshot taken, with payments all the while. Resolves with false if the snapshot fails. */
  async function snapshotAmidPayments(): Promise<boolean> {
    let isTaking = true;
    const taking = snapshot(scene).finally(() => {
      isTaking = false;
    });
    const keepPaying = async (payer: number): Promise<void> => {
      // The pauses grow, because a snapshot that takes long is waiting for something else than slices.
      for (let count = 0; isTaking; await world.sleep(random.integer(0, 2 + count++))) await pay(payer);
    };
    await Promise.all(Array.from({ length: PAYERS }, (_, payer) => keepPaying(payer)));
    return await taking;
  }

  /** Takes snapshots while `event` runs, and one more. Then checks the state that new workers restore. */
  async function throughout(event: () => Promise<unknown>, version: number): Promise<void> {
    let isOver = false;
    const snapshots = async (): Promise<void> => {
      for (; !isOver; await world.sleep(random.skewed(1, 3000))) await snapshotAmidPayments();
    };
    await Promise.all([
      snapshots(),
      event().finally(() => {
        isOver = true;
      }),
    ]);
    demand(await world.until(60_000, snapshotAmidPayments), PROGRESS, () => 'no snapshot');
    const failure = world.trace.find((line) => line.includes('failed the check of its snapshot'));
    demand(failure === undefined, 'snapshot-not-frozen', () => `${failure}`);
    for (const worker of cluster.workers) cluster.kill(worker);
    cluster.startAll();
    const balances = await queries.balances!(undefined, LONG).catch(String);
    demand(balances === told.join(), 'answer-not-rebuilt', () => `the balances end in ${`${balances}`.slice(-200)}`);
    const running = await queries.version!(undefined, LONG);
    demand(running === version, 'answer-not-rebuilt', () => `version ${running} runs, and not ${version}`);
  }

  return { throughout };
}

export async function frozenSnapshots(world: World): Promise<void> {
  const scene = await start(world, (cluster) => {
    cluster.workerOptions = { machine: { module: write(cluster, 1) } };
  });
  const { cluster } = scene;
  const { upgradeMachine } = cluster.operator.load('ops/operator/control/upgrade-code.js');
  const { planRollback, rollBack } = cluster.operator.load('roll-back.js');
  const where = { workers: cluster.workers.map(({ port }) => `127.0.0.1:${port}`) };
  const { throughout } = await openBank(scene);
  await throughout(() => disturb(scene).then(() => disturb(scene)), 1);
  await throughout(() => upgradeMachine(cluster.contacts, write(cluster, 2).pathname), 2);
  await throughout(() => disturb(scene), 2);
  await throughout(async () => await rollBack(await planRollback(1, where), where), 1);
  const hasReused = world.trace.some((line) => /"reusedPieces":[1-9]/.test(line));
  demand(hasReused, 'snapshot-not-frozen', () => 'no snapshot has reused a piece of the one before it');
}

const inFrozenSnapshots = { scenario: 'frozenSnapshots', seed: 1 } as const;

export const FROZEN_MUTANTS: readonly SystemMutant[] = [
  {
    name: 'a snapshot misses a change that is made while it is taken',
    ...inFrozenSnapshots,
    caughtBy: 'snapshot-not-frozen',
    patches: [{ file: 'apps/typed/values/pages.js', find: 'page.piece?.detach();', replace: '' }],
  },
  {
    name: 'a frozen session table shows calls from after its snapshot',
    ...inFrozenSnapshots,
    caughtBy: 'snapshot-not-frozen',
    patches: [{ file: 'node/machine/sessions.js', find: 'this.#preserved?.has(session) === false', replace: 'false' }],
  },
  {
    name: 'a snapshot lacks the entries before its end',
    ...inFrozenSnapshots,
    caughtBy: 'answer-not-rebuilt',
    patches: [
      {
        file: 'node/worker/snapshots/frozen-snapshot.js',
        find: 'finish(writer, frozen.described)',
        replace: 'finish(writer, { ...frozen.described, id: this.#worker.driver.applier.base(frozen.described).id })',
      },
    ],
  },
];
