/**
 * A scenario for the life cycle of a typed state machine's code: faulty releases that must be refused, a migration, a
 * restore, a rollback during a deploy, and a newer runtime.
 */
import { pathToFileURL } from 'node:url';
import type { MachineType } from '../../../src/machine.ts';
import { FIRST, SECOND } from '../../apps/typed/bank-releases.ts';
import { demand } from '../violation.ts';
import { ARCHIVE, demandArchiveCaughtUp, leaderOf, start } from './archive-scenarios.ts';
import type { Cluster } from './cluster.ts';
import { Process } from './edges/process.ts';
import { restoreCluster } from './epoch-scenarios.ts';
import type { SystemMutant } from './mutants.ts';
import { PROGRESS, type Scene, snapshot } from './stage.ts';
import type { World } from './world.ts';

const LONG = { deadlineMillis: 120_000 };
/** Longer than workers need to agree on a deploy, and to carry it out. */
const DEPLOY_MILLIS = 4000;
const THIRD = SECOND.replace('2, migrations: {', '3, migrations: { 3: (old) => old,');

/** Typos that a dry run must catch: the correct text, the faulty text, and the expected reason for the refusal. */
const SLIPS = [
  ['it.balance', 'it.balanse', /money is undefined/],
  ['accounts.set', 'accounts.put', /fails with the new code: open: /],
  ['money.cents--', 'balance.cents--', /fails with the new code: charge: /],
  ['money.cents +=', 'money.cent +=', /fails with the new code: add: .*money\.cent becomes NaN/],
  ['money.cents)', 'money.cent)', /fails with the new code: cents: result is NaN/],
] as const;

export function write({ world }: Cluster, file: string, source: string): URL {
  world.files.write(`/simulated/${file}`, source.replace(/import (.*) from '(.*)'/, 'const $1 = require("$2")'));
  return pathToFileURL(`/simulated/${file}`);
}

export function install(cluster: Cluster, source: string): void {
  cluster.workerOptions = { archive: ARCHIVE, machine: { module: write(cluster, 'bank.js', source) } };
}

function restartWith(cluster: Cluster, source: string): void {
  install(cluster, source);
  for (const worker of cluster.workers) cluster.kill(worker);
  cluster.startAll();
}

async function demandRefusal(call: Promise<unknown>, invariant: 'slip-deployed' | 'rollback-untold', why: RegExp) {
  const told = await call.then(
    () => 'accepted',
    ({ outcome, message }) => `${outcome}: ${message}`,
  );
  demand(told.startsWith('not-executed') && why.test(told), invariant, () => `${why} is ${told}`);
}

export async function connect({ world, cluster }: Scene) {
  const user = new Process(world, 'user');
  const { machineClient, readState } = user.load('machine.js');
  const client = await cluster.connect(user);
  const { commands } = machineClient<MachineType>(client);
  return { user, commands, version: async () => (await readState(client, LONG)).version };
}

async function migrate(scene: Scene): Promise<void> {
  const { cluster } = scene;
  const { user, commands } = await connect(scene);
  const { upgradeMachine } = cluster.operator.load('ops/operator/control/upgrade-code.js');
  const upgradeCode = (source: string) => upgradeMachine(cluster.contacts, write(cluster, 'bank.js', source).pathname);
  // A call that also fails with the old code must not count against the new code.
  await commands.add!({ id: 'nobody' }, LONG).catch(() => {});
  await commands.open!('ada', LONG);
  await commands.add!({ id: 'ada', cents: 500 }, { ...LONG, idempotencyKey: 'k' });
  await snapshot(scene);
  for (const [sound, slip, why] of SLIPS)
    await demandRefusal(upgradeCode(SECOND.replace(sound, slip)), 'slip-deployed', why);
  // Each order holds writes for its last dry run. Both holds must end, whichever order wins.
  const both = [upgradeCode(SECOND), upgradeCode(SECOND)];
  await Promise.all([Promise.any(both), Promise.allSettled(both)]);
  await demandRefusal(upgradeCode(SECOND.replace('it.balance', '{ cents: 0 }')), 'slip-deployed', /has run already/);
  await commands.add!({ id: 'ada', cents: 20 }, LONG);
  user.kill();
}

/**
 * Rolls back while a deploy begins. The scribes of the restored cluster lack the old code, so the operator supplies it.
 */
async function rollBackAmidDeploy({ world, random, cluster }: Scene): Promise<void> {
  const { planRollback, rollBack } = cluster.operator.load('roll-back.js');
  const workers = cluster.workers.map(({ port }) => `127.0.0.1:${port}`);
  await demandRefusal(planRollback(1, { workers }), 'rollback-untold', /under another name/);
  const where = { workers, module: write(cluster, 'old.js', FIRST) };
  const plan = await planRollback(1, where);
  const running = write(cluster, 'bank.js', SECOND);
  await demandRefusal(rollBack(plan, { workers, module: running }), 'rollback-untold', /would not go back/);
  restartWith(cluster, THIRD);
  // The deploy begins about then, and may come first.
  await world.sleep(random.integer(1350, 1550));
  await rollBack(plan, where).catch(async () => rollBack(await planRollback(1, where), where));
}

export async function typedDeploys(world: World): Promise<void> {
  const scene = await start(world, (cluster) => {
    cluster.workers.length = 1;
    install(cluster, FIRST);
  });
  const { cluster } = scene;
  await migrate(scene);
  await demandArchiveCaughtUp(scene);
  install(cluster, SECOND);
  await restoreCluster(scene, { clusterId: cluster.file.clusterId, index: leaderOf(cluster)!.commitIndex });
  const { commands, version } = await connect(scene);
  let cents = 520;
  const demandFirst = async (after: string): Promise<void> => {
    const sum = await commands.add!({ id: 'ada', cents: 1 }, LONG);
    demand(sum === ++cents, 'rollback-loses', () => `after ${after}, there are ${sum} of ${cents} cents`);
    await world.sleep(DEPLOY_MILLIS);
    demand((await version()) === 1, 'order-undone', () => `by ${after}`);
  };
  await version();
  await rollBackAmidDeploy(scene);
  await demandFirst('a deploy that had begun');

  const { code } = leaderOf(cluster)!;
  world.runtimesAhead = 1;
  restartWith(cluster, THIRD);
  await demandFirst('a newer runtime');
  restartWith(cluster, FIRST);
  const isUpgraded = (now = leaderOf(cluster)) =>
    now !== undefined && now.code !== code && now.code === now.startedCode;
  await version();
  demand(await world.until(60_000, isUpgraded), PROGRESS, () => 'the newer runtime is not deployed');
  await demandFirst('the upgrade');
}

const mutant = (
  name: string,
  caughtBy: SystemMutant['caughtBy'],
  file: string,
  find: string,
  replace: string,
): SystemMutant => ({
  name,
  scenario: 'typedDeploys',
  seed: 1,
  caughtBy,
  patches: [{ file: `node/worker/code/${file}.js`, find, replace }],
});

export const TYPED_DEPLOY_MUTANTS: readonly SystemMutant[] = [
  mutant('new code gets no probes', 'slip-deployed', 'dry-run', 'probe of probes', 'probe of []'),
  mutant('new code gets no recent commands', 'slip-deployed', 'dry-run', 'recent?.findFailure', 'null?.findFailure'),
  mutant(
    'a rollback to the running code is ordered',
    'rollback-untold',
    'deploys',
    'condition ?? (',
    'isSameCode(from, to) ? undefined : condition ?? (',
  ),
  mutant("a deploy goes on after an operator's order", 'order-undone', 'deploys', '|| this.#wanted === null', ''),
  mutant(
    'a newer runtime makes new code of what was replaced',
    'order-undone',
    'deploys',
    'library.isOwnSource(code)',
    'isSameCode(own, code)',
  ),
];
