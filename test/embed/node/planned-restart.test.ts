/** Tests that nodes which are stopped and started on purpose log no warning, and that a lost node still causes one. */
import assert from 'node:assert/strict';
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { type TestContext, test } from 'node:test';
import { pathToFileURL } from 'node:url';
import type { Logger } from '../../../src/base/log.ts';
import { freePorts } from '../../../src/net/free-ports.ts';
import { reaches } from '../../../src/net/status/zones.ts';
import { until } from '../../../src/tools/cluster/until.ts';
import { temporaryDirectory } from '../../harness/temporary.ts';
import { project } from '../../platforms/programs.ts';
import { SEGMENT_BYTES } from '../../storage/temporary.ts';
import { LONG_DEADLINE, start } from './rig.ts';

/** Long enough that a busy host causes no election, which would be a fault of its own. */
const ELECTION_MILLIS = 2000;

const untilTrue = (what: string, holds: () => boolean | Promise<boolean>) =>
  until(what, async () => (await holds()) || undefined);

/** Returns a state machine whose query `count` tells its version. */
function machineOf(version: number): URL {
  const file = join(project(), 'machine.mjs');
  writeFileSync(
    file,
    `import { defineMachine } from 'scriptorium/machine';
    export default defineMachine({
      name: 'tally',
      state: () => ({ count: 0 }),
      commands: (command) => ({ tick: command((state) => ++state.count) }),
      queries: (query) => ({ count: query(() => ${version}) }),
    });`,
  );
  return pathToFileURL(file);
}

async function nodesOf(context: TestContext, count: number) {
  const peers = (await freePorts(count)).map((port) => `127.0.0.1:${port}`);
  const directories = peers.map(() => temporaryDirectory());
  const running = new Map<number, Awaited<ReturnType<typeof start>>>();
  const warnings: string[] = [];
  const news: string[] = [];
  const loggerOf = (at: number): Logger => {
    const warn = (fields: object, message: string) => warnings.push(`${at}: ${message} ${JSON.stringify(fields)}`);
    return { debug() {}, info: (_, message) => news.push(`${at}: ${message}`), warn, error: warn };
  };
  context.after(() => Promise.all([...running.values()].map(({ node }) => node.stop())));
  const nodes = {
    warnings,
    running,
    all: [...peers.keys()],
    at: (at: number) => running.get(at)!.node,
    leader: async () => peers.indexOf(await until('a leader', () => nodes.at(0).leader?.address)),
    async start(machine: URL, ...places: number[]): Promise<void> {
      const common = { peers, machine, segmentBytes: SEGMENT_BYTES, electionTimeoutMillis: ELECTION_MILLIS };
      for (const at of places)
        running.set(
          at,
          await start({ ...common, directory: directories[at], address: peers[at], logger: loggerOf(at) }),
        );
      for (const at of places) await nodes.at(at).commands.tick(undefined, LONG_DEADLINE);
      await untilTrue('a link from each worker to each scribe', nodes.areLinked);
    },
    /** A cluster serves before every worker has dialled every scribe, and a goodbye reaches only those that have. */
    async areLinked(): Promise<boolean> {
      const all = await Promise.all(nodes.all.map((at) => nodes.at(at).status()));
      return all.every(({ worker }) =>
        all.every(({ scribe }) => worker && scribe && reaches(worker, scribe.storageUuid)),
      );
    },
    /** Stops a node, and waits until each of the `witnesses` has logged that. */
    async stop(at: number, witnesses: readonly number[]): Promise<void> {
      news.length = 0;
      await nodes.at(at).stop();
      await nodes.hear(witnesses, 'scribe stopped as planned');
    },
    hear: (witnesses: readonly number[], message: string) =>
      untilTrue(`"${message}"`, () => witnesses.every((witness) => news.includes(`${witness}: ${message}`))),
    async restart(at: number, machine: URL): Promise<void> {
      const others = nodes.all.filter((other) => other !== at);
      await nodes.stop(at, others);
      await nodes.start(machine, at);
      await nodes.hear(others, 'scribe restarted');
    },
  };
  return nodes;
}

const FIRST = machineOf(1);
const SECOND = machineOf(2);

test('a node without peers restarts without a warning, also with new code', async (context) => {
  const nodes = await nodesOf(context, 1);
  await nodes.start(FIRST, 0);
  await nodes.restart(0, SECOND);
  await nodes.stop(0, []);
  assert.deepEqual(nodes.warnings, []);
});

test('three nodes', async (context) => {
  const nodes = await nodesOf(context, 3);
  await nodes.start(FIRST, ...nodes.all);
  // A node that is slow to start may join a cluster that has just formed, which is not the subject here.
  nodes.warnings.length = 0;

  await context.test('log no warning while the leader and the followers restart with new code', async () => {
    const leader = await nodes.leader();
    for (const step of [1, 0, 2]) await nodes.restart((leader + step) % 3, SECOND);
    await untilTrue('the deploy', async () => (await nodes.at(0).queries.count(undefined, LONG_DEADLINE)) === 2);
    assert.deepEqual(nodes.warnings.splice(0), []);
  });

  await context.test(
    'log no warning when they stop one after the other, the leader last, and start again',
    async () => {
      const leader = await nodes.leader();
      await nodes.at(leader).commands.tick(undefined, LONG_DEADLINE);
      await nodes.stop((leader + 1) % 3, [leader]);
      await nodes.stop((leader + 2) % 3, [leader]);
      await nodes.stop(leader, []);
      await nodes.start(SECOND, ...nodes.all);
      assert.deepEqual(nodes.warnings.splice(0), []);
    },
  );

  await context.test('log no warning when they stop at once, and start again', async () => {
    await Promise.all(nodes.all.map((at) => nodes.stop(at, [])));
    await nodes.start(SECOND, ...nodes.all);
    assert.deepEqual(nodes.warnings.splice(0), []);
  });

  await context.test('warn when one of them dies after a planned restart', async () => {
    await nodes.restart(2, SECOND);
    nodes.at(2).on('error', () => {});
    await nodes.running.get(2)!.thread.terminate();
    const hasWarned = (at: number) => nodes.warnings.some((line) => line.startsWith(`${at}: scribe lost`));
    await untilTrue('the warnings', () => hasWarned(0) && hasWarned(1));
  });
});
