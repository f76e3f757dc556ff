/**
 * A scenario for a caller with new code, whose calls are in flight while the cluster goes back and forth between the old
 * and the new code. The caller is a client with the check of an embedded node, because a node's thread is not simulated.
 */
import { pathToFileURL } from 'node:url';
import type { MachineType } from '../../../src/machine.ts';
import { hashOf } from '../../../src/node/machine/code.ts';
import { demand } from '../violation.ts';
import { start } from './archive-scenarios.ts';
import { Process } from './edges/process.ts';
import type { SystemMutant } from './mutants.ts';
import { PROGRESS, snapshot } from './stage.ts';
import type { World } from './world.ts';

const LONG = { deadlineMillis: 120_000 };
const SHORT = { deadlineMillis: 300 };

/** `count` is the same in every release. `price` and `offer` answer with the number of the release. */
const sourceOf = (release: number): string => `const { defineMachine } = require("scriptorium/machine");
  const any = { '~standard': { version: 1, vendor: 'test', validate: (value) => ({ value }) } };
  export default defineMachine({
    name: 'shop', state: () => ({ count: 0, prices: 0 }),
    commands: (command) => ({
      count: command(any, (state) => ++state.count),
      price: command(any, (state) => ++state.prices && ${release}, { revision: ${release} }),
    }),
    queries: (query) => ({ offer: query(() => ${release}, { revision: ${release} }), prices: query((state) => state.prices) }),
  });`;

export async function rollouts(world: World): Promise<void> {
  const pathOf = (release: number): string => `/simulated/shop-${release}.js`;
  for (const release of [1, 2]) world.files.write(pathOf(release), sourceOf(release));
  const scene = await start(world, (cluster) => {
    cluster.workerOptions = { machine: { module: pathToFileURL(pathOf(1)) } };
  });
  const { cluster, random } = scene;
  const user = new Process(world, 'user');
  const { machineClient, MACHINE_RUNTIME } = user.load('machine.js');
  const { CodeCheck } = user.load('apps/typed/client/code-check.js');
  const hashOfRelease = (release: number): string => hashOf(MACHINE_RUNTIME.seal(`${sourceOf(release)}\n`));
  const client = await cluster.connect(user);
  const codeCheck = new CodeCheck(client, {
    hash: hashOfRelease(2),
    revisions: async () => new Map(Object.entries({ 'command count': 1, 'command price': 2, 'query offer': 2 })),
  });
  const { commands, queries } = machineClient<MachineType>(Object.assign(client, { codeCheck }));

  // Until the log names its code, a worker answers queries with its own code. Only on a real node is that the caller's.
  const counts: Promise<unknown>[] = [commands.count!(0, LONG)];
  await counts[0];
  const prices: Promise<unknown>[] = [];
  const offers: Promise<unknown>[] = [];
  const failureOf = ({ outcome }: { outcome: string }): string => outcome;
  let isOver = false;
  const calling = (async () => {
    while (!isOver) {
      counts.push(commands.count!(0, LONG).catch(failureOf));
      prices.push(commands.price!(0, SHORT).catch(failureOf));
      offers.push(queries.offer!(undefined, SHORT).catch(() => 2));
      await world.sleep(random.integer(1, 12));
    }
  })();
  const { upgradeMachine } = cluster.operator.load('ops/operator/control/upgrade-code.js');
  for (const release of [2, 1, 2, 1]) {
    await world.sleep(random.integer(100, 400));
    await upgradeMachine(cluster.contacts, pathOf(release));
  }
  isOver = true;
  await calling;

  const counted = await Promise.all(counts);
  const wrong = counted.findIndex((count, at) => count !== at + 1);
  demand(wrong < 0, 'calls-reordered', () => `the unchanged call ${wrong + 1} got ${counted[wrong]}`);
  const priced = await Promise.all(prices);
  const answers = [...priced, ...(await Promise.all(offers))];
  demand(!answers.includes(1), 'other-rules', () => 'a changed call has run under the old code');
  demand(
    priced.includes(2) && priced.includes('not-executed'),
    PROGRESS,
    () => 'no changed call ran, or none was refused',
  );

  // Workers that replay the log must skip the same calls.
  if (random.integer(0, 1) === 1) await snapshot(scene);
  for (const worker of cluster.workers) cluster.kill(worker);
  cluster.startAll();
  const ran = (await queries.prices!(undefined, LONG)) as number;
  const told = priced.filter((answer) => answer === 2).length;
  const unknown = priced.filter((answer) => answer === 'unknown').length;
  demand(
    told <= ran && ran <= told + unknown,
    'other-rules',
    () => `${ran} changed calls ran, and ${told} were answered`,
  );
}

export const ROLLOUT_MUTANTS: readonly SystemMutant[] = [
  {
    name: 'a call runs under other code than it names',
    scenario: 'rollouts',
    seed: 1,
    caughtBy: 'other-rules',
    patches: [{ file: 'apps/typed/runtime/code-history.js', find: 'wanted === undefined ||', replace: 'true ||' }],
  },
];
