/** A migration loses money without a single error, and is rolled back amid calls and faults. */
import { pathToFileURL } from 'node:url';
import type { RollbackReport } from '../../../src/index.ts';
import type { MachineType } from '../../../src/machine.ts';
import { demand } from '../violation.ts';
import { leaderOf, start } from './archive-scenarios.ts';
import type { Cluster } from './cluster.ts';
import { Process } from './edges/process.ts';
import { rebuildFromSnapshot } from './epoch-scenarios.ts';
import type { SystemMutant } from './mutants.ts';
import { disturb, PROGRESS } from './stage.ts';
import type { World } from './world.ts';

const LONG = { deadlineMillis: 120_000 };
const PATH = '/simulated/till.js';

const sourceOf = (version: number, keepMillis: number): string => `
  const any = { '~standard': { validate: (value) => ({ value }) } };
  export default require("scriptorium/machine").defineMachine({
    name: 'till',
    version: ${version},
    state: () => ({ paid: [], settled: [] }),
    migrations: ${version === 1 ? '{}' : '{ 2: (old) => ({ ...old, paid: old.paid.slice(1) }) }'},
    rollback: { keepMillis: ${keepMillis} },
    events: { settled: any },
    timers: (command) => ({
      settle: command(any, (state, payment, context) => {
        state.settled.push(payment);
        context.emit('settled', payment);
      }),
    }),
    commands: (command) => ({
      pay: command(any, (state, id, context) => {
        const payment = [id, context.now, context.random()].join();
        state.paid.push(payment);
        context.after(2000, 'settle', payment);
        return payment;
      }),
      ${version === 1 ? '' : "tip: command((state) => state.paid.push('tip'))"}
    }),
    queries: (query) => ({ state: query((state) => state), version: query(() => ${version}) }),
  });`;

function install(cluster: Cluster, version: number, keepMillis = 3_600_000): void {
  cluster.world.files.write(PATH, sourceOf(version, keepMillis));
  const flushing = { flushBytes: 128 * 1024, flushMillis: 3000 };
  cluster.workerOptions = { machine: { module: pathToFileURL(PATH) }, flushing };
}

export async function rollback(world: World): Promise<void> {
  const scene = await start(world, (cluster) => install(cluster, 1));
  const { cluster, random } = scene;
  const user = new Process(world, 'user');
  const { commands, queries, logs } = user.load('machine.js').machineClient<MachineType>(await cluster.connect(user));
  const { planRollback, rollBack } = cluster.operator.load('roll-back.js');
  const where = { workers: cluster.workers.map(({ port }) => `127.0.0.1:${port}`) };
  const version = () => queries.version!(undefined, LONG);
  const pay = (id: number) => commands.pay!(id, { ...LONG, idempotencyKey: `${id}` });
  const restartWith = (version: number, keepMillis?: number): void => {
    install(cluster, version, keepMillis);
    for (const worker of cluster.workers) cluster.kill(worker);
    cluster.startAll();
  };
  const migrate = async (keepMillis?: number): Promise<void> => {
    restartWith(2, keepMillis);
    demand(await world.until(60_000, async () => (await version()) === 2, 500), PROGRESS, () => 'no migration');
  };
  /** An operator repeats what a fault has interrupted. Null if it is refused. */
  const retry = async (call: () => Promise<RollbackReport>): Promise<RollbackReport | null> => {
    for (let left = 20; ; left--) {
      try {
        return await call();
      } catch (error) {
        world.note(`rollback: ${error}`);
        if (/the plan lacks|is not kept/.test(String(error))) return null;
        demand(left > 0, PROGRESS, () => String(error));
        await world.sleep(2000);
      }
    }
  };

  const told = [await pay(0)];
  let isPaying = true;
  const paying = (async () => {
    for (; isPaying; await world.sleep(random.skewed(20, 1500))) told.push(await pay(told.length));
  })();
  world.spawn(() => paying);
  await migrate();
  await disturb(scene);
  await rebuildFromSnapshot(scene);

  const stale = await retry(() => planRollback(1, where));
  demand(stale !== null, 'rollback-loses', () => 'the state is not kept');
  await commands.tip!(undefined, LONG);
  await retry(() => rollBack(stale!, where));
  demand((await version()) === 2, 'rollback-untold', () => 'a call is lost that the plan did not name');
  restartWith(1);
  await world.until(20_000, () => leaderOf(cluster)?.deploy?.refusal != null);
  demand((await version()) === 2, 'rollback-untold', () => 'a stale image has undone the migration');
  restartWith(2);

  const plan = await retry(() => planRollback(1, where));
  const fault = world.sleep(random.skewed(1, 1000)).then(() => disturb(scene));
  const done = await retry(() => rollBack(plan!, where));
  await fault;
  const losses = done?.calls.map(({ name, fate }) => `${name} ${fate}`).join();
  demand(losses === 'tip lost', 'rollback-loses', () => `the report has ${losses}`);
  isPaying = false;
  await paying;
  await rebuildFromSnapshot(scene);
  const repeated = await Promise.all(told.map((_, id) => pay(id)));
  await world.sleep(5000);
  demand((await version()) === 1, 'rollback-loses', () => 'restarted workers have migrated again');
  const events: unknown[] = [];
  for await (const { bytes } of logs.log('settled').read()) events.push(JSON.parse(Buffer.from(bytes).toString()));
  const state = (await queries.state!(undefined, LONG)) as Record<string, unknown[]>;
  for (const [name, found] of Object.entries({ ...state, repeated, events }))
    demand(found.join() === told.join(), 'rollback-loses', () => `${name} has ${found.length} of ${told.length}`);

  await migrate(2000);
  await world.sleep(4000);
  demand((await retry(() => planRollback(1, where))) === null, 'never-expires', () => 'the old state is still kept');
}

const inRollback = { scenario: 'rollback', seed: 1 } as const;

export const ROLLBACK_MUTANTS: readonly SystemMutant[] = [
  {
    name: 'a rollback does not replay timers that have fired',
    ...inRollback,
    caughtBy: 'rollback-loses',
    patches: [
      {
        file: 'apps/typed/runtime/roll-back-state.js',
        find: 'of past.runs)',
        replace: 'of past.runs) if (!run.isTimer)',
      },
    ],
  },
  {
    name: 'a rollback is ordered whatever has happened since its plan',
    ...inRollback,
    caughtBy: 'rollback-untold',
    patches: [
      { file: 'apps/typed/runtime/roll-back-state.js', find: '!planned.has(groupKey(group))', replace: 'false' },
    ],
  },
];
