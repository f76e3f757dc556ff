/**
 * Runs each docstring example outside `scriptorium/journal` against real servers.
 *
 * `GIVEN` makes the names that the examples use without declaring them, and `ADDRESSES` the servers at the addresses
 * that they name. An example gets only what it uses. Most servers are shared, because starting one is slow. An example
 * that needs something else, such as a server of its own that it may stop, has a row in `SPECIAL`.
 */

import assert from 'node:assert/strict';
import { EventEmitter, once } from 'node:events';
import { copyFileSync, mkdirSync, writeFileSync } from 'node:fs';
import { createServer } from 'node:http';
import { join } from 'node:path';
import { after, test } from 'node:test';
import { pathToFileURL } from 'node:url';
import { type FastifyReply, fastify } from 'fastify';
import { Registry } from 'prom-client';
import { z } from 'zod';
import { Dice } from '../../examples/dice-engine.ts';
import seats from '../../examples/seats/seats.ts';
import version2 from '../../examples/seats/version-2/seats.ts';
import { Rig } from '../../src/apps/testing/rig.ts';
import * as main from '../../src/index.ts';
import { DurableLog } from '../../src/journal.ts';
import * as logs from '../../src/logs.ts';
import * as machine from '../../src/machine.ts';
import { freePorts } from '../../src/net/free-ports.ts';
import { openSharedPort } from '../../src/net/shared-port.ts';
import { newRealm } from '../../src/net/tls/certified-name.ts';
import { writeClusterFile } from '../../src/ops/operator/files/cluster-file.ts';
import { createAuthorityDirectory } from '../../src/ops/operator/pki/authority.ts';
import { certify } from '../../src/ops/operator/pki/certificates.ts';
import * as service from '../../src/service.ts';
import * as testing from '../../src/testing.ts';
import { until } from '../../src/tools/cluster/until.ts';
import { linkDependencies, linkPackage } from '../cli/document-programs.ts';
import { succeedHere } from '../cli/in-process.ts';
import { LONG_DEADLINE } from '../embed/node/rig.ts';
import { ROOT } from '../harness/root.ts';
import { temporaryDirectory, writeTree } from '../harness/temporary.ts';
import { assertExist, CLUSTER_EXAMPLES, type Example, load, printsInLoop } from './examples.ts';
import failingTimer from './failing-timer.ts';

const PATIENCE_MILLIS = 120_000;
const SMALL_DISK = { segmentBytes: 16 * 1024 * 1024, allowBuffered: true };
const CLAIM = { seat: 'B2', user: 'bob' };

/** Stops servers and closes clients, the newest first. */
class Owner {
  readonly #ends: (() => unknown)[] = [];

  atEnd(end: () => unknown): void {
    this.#ends.push(end);
  }

  async own<Thing extends { stop(): unknown } | { close(): unknown }>(made: Thing | Promise<Thing>): Promise<Thing> {
    const thing = await made;
    this.atEnd(() => ('stop' in thing ? thing.stop() : thing.close()));
    return thing;
  }

  async end(): Promise<void> {
    for (const end of this.#ends.splice(0).reverse()) await end();
  }
}

/** One run of one example. */
class Run extends Owner {
  readonly example: Example;
  readonly printed: unknown[] = [];
  /** Ends the example's loop. It is aborted when the example prints or fetches, or has handled all records of its group. */
  readonly finished = new AbortController();
  readonly makers: Makers;
  readonly #made = new Map<string, unknown>();

  constructor(example: Example, makers: Makers) {
    super();
    this.example = example;
    this.makers = makers;
  }

  async get<Thing>(name: string): Promise<Thing> {
    if (!this.#made.has(name)) this.#made.set(name, this.makers[name]!(this));
    return (await this.#made.get(name)) as Thing;
  }
}

type Makers = Readonly<Record<string, (run: Run) => unknown>>;

const everyRun = new Owner();
after(() => everyRun.end());

/** Returns a function that makes a thing at its first call, for all examples together. */
function shared<Thing>(make: (owner: Owner) => Promise<Thing>): () => Promise<Thing> {
  let thing: Promise<Thing> | undefined;
  return () => (thing ??= make(everyRun));
}

const freeAddresses = async (count: number): Promise<string[]> =>
  (await freePorts(count)).map((port) => `127.0.0.1:${port}`);
const freeAddress = async (): Promise<string> => (await freeAddresses(1))[0]!;

/** A state machine that accepts any bytes, and counts its commands. */
const COUNTER = {
  module: pathToFileURL(
    join(
      writeTree({
        'counter.mjs': `export default () => {
        let count = 0;
        return {
          apply: () => Buffer.from(String(++count)),
          read: () => Buffer.from(String(count)),
          *snapshot() { yield Buffer.from(String(count)); },
          restore(pieces) { for (const piece of pieces) count = Number(Buffer.from(piece)); },
        };
      };`,
      }),
      'counter.mjs',
    ),
  ),
};

async function startScribe(owner: Owner): Promise<Rig> {
  const rig = await owner.own(Rig.create());
  await rig.format();
  await rig.startScribe(0);
  return rig;
}

/** A scribe and a worker that runs `COUNTER`, with 100 commands. */
const counting = shared(async (owner) => {
  const rig = await startScribe(owner);
  const worker = await rig.startWorker('first', { machine: COUNTER });
  await worker.proposeBatch(Array(100).fill(Buffer.from('add 1')), LONG_DEADLINE);
  return { rig, worker };
});

/** Starts a node for an example that does not call the state machine. `COUNTER` loads much faster than the seats. */
const startCounter = (owner: Owner, place: { address: string; peers?: string[] }) =>
  owner.own(main.startNode({ directory: temporaryDirectory(), machine: COUNTER, ...SMALL_DISK, ...place }));

/** Starts a lone node that runs the seats of examples/, and named logs beside them. */
async function startSeats(owner: Owner) {
  const address = await freeAddress();
  const node = await owner.own(
    main.startNode({ directory: temporaryDirectory(), machine: seats, address, ...SMALL_DISK }),
  );
  await node.commands.hold(CLAIM, LONG_DEADLINE);
  return node;
}

const lone = shared(startSeats);

const trio = shared(async (owner) => {
  const peers = await freeAddresses(3);
  const nodes = await Promise.all(peers.map((address) => startCounter(owner, { address, peers })));
  await Promise.all(nodes.map((node) => node.ready({ deadlineMillis: PATIENCE_MILLIS })));
  return nodes;
});

const testCluster = shared((owner) => owner.own(testing.testCluster(seats)));

const withFailedTimer = shared(async (owner) => {
  const cluster = await owner.own(testing.testCluster(failingTimer));
  await cluster.client.commands.set(null, LONG_DEADLINE);
  await assert.rejects(cluster.clock.advance(1000), { code: 'COMMAND_FAILED' });
  return cluster;
});

const migrated = shared(async (owner) => {
  const cluster = await owner.own(testing.testCluster(seats));
  await cluster.client.commands.hold(CLAIM, LONG_DEADLINE);
  await cluster.deploy(version2);
  return cluster;
});

/** Starts a cluster that has the named machine `seats`, with one shard, and returns the address of a worker. */
async function startNamed(owner: Owner, machine: typeof COUNTER): Promise<string> {
  const rig = await startScribe(owner);
  const port = await openSharedPort({ host: '127.0.0.1', port: 0 }, 'worker');
  owner.atEnd(() => rig.stopAll().then(port.close));
  const serve = (shard: number) =>
    rig.startWorker(`of-${shard}`, { port: port.port, share: port.share('worker', shard), shard, machine });
  const { address } = await serve(0);
  await using client = await main.Client.connect({ workers: [address] });
  await client.changeMembers({ kind: 'createMachine', name: 'seats', shards: 1 });
  await (await serve(1)).ready(LONG_DEADLINE);
  return address;
}

const isOfApplication = ({ example }: Run): boolean => /^(apps|embed)\//.test(example.file);
const workerAddress = async (run: Run): Promise<string> =>
  isOfApplication(run) ? (await lone()).address : (await counting()).worker.address;

let logCount = 0;
const emptyLog = async (run: Run): Promise<logs.NamedLog> =>
  (await run.get<logs.NamedLogs>('logs')).log(`order-${++logCount}`);

/** Returns a consumer group that has moved one record to the dead-letter log `failed`. */
async function groupWithDeadLetter(run: Run): Promise<logs.ConsumerGroup> {
  const orders = await run.get<logs.NamedLog>('orders');
  const group = orders.group('mail', { maxDeliveries: 1, deadLetter: 'failed' });
  await until('a dead letter', async () => {
    for (const message of await group.receive()) await message.release();
    return (await group.deadLetters().next()).value;
  });
  return group;
}

/** Resolves with the reply to a request that has reached a route of Fastify. It is sent after the example. */
function receiveRequest(run: Run): Promise<Pick<FastifyReply, 'code'>> {
  return new Promise((resolve) => {
    const app = fastify().get('/', (_request, reply) => {
      run.atEnd(() => void reply.send());
      resolve({ code: reply.code.bind(reply) }); // The reply itself has a method `then`, so a promise would wait for it.
    });
    void app.inject('/');
  });
}

/** Wraps a function that starts a server, so that the server is stopped after the example. */
const stopping =
  <Arguments extends unknown[]>(start: (...given: Arguments) => Promise<{ stop(): unknown } | { close(): unknown }>) =>
  (run: Run) =>
  (...given: Arguments) =>
    run.own(start(...given));

const EXPORTS = Object.entries({ ...main, ...logs, ...machine, ...service, ...testing });

const GIVEN: Makers = {
  ...Object.fromEntries(EXPORTS.map(([name, value]) => [name, () => value])),
  Client: (run) => ({ connect: (options: main.ClientOptions) => run.own(main.Client.connect(options)) }),
  startNode: stopping(main.startNode),
  startWorker: stopping(main.startWorker),
  serveAdmin: stopping(main.serveAdmin),
  serveStreams: stopping(main.serveStreams),

  // The program around an example
  console: (run) => ({
    log(line: unknown) {
      run.printed.push(line);
      run.finished.abort();
    },
    error: assert.fail,
  }),
  signal: (run) => run.finished.signal,
  after: (run) => (end: () => unknown) => run.atEnd(end),
  process(run) {
    const process = new EventEmitter();
    run.atEnd(() => process.emit('SIGTERM'));
    return process;
  },
  server: () => createServer(),
  reply: receiveRequest,
  registry: () => new Registry(),
  error: () => new main.ScriptoriumError('DEADLINE_EXCEEDED', 'no answer came'),
  isOperator: () => () => true,
  startNewConsumer: () => () => {},
  fetch: (run) => async () => run.finished.abort(),
  exportOrders: () => async () => {},
  assert: () => assert,
  z: () => z,

  // State machines
  seats: () => seats,
  machine: () => seats,
  version2: () => version2,
  engine: () => new Dice(),
  state: () => ({ seats: new Map([['A1', {}]]) }),
  seat: () => 'A1',

  // Servers and clients
  node: lone,
  worker: async () => (await counting()).worker,
  cluster: async (run) => (isOfApplication(run) ? await testCluster() : (await counting()).rig.file),
  client: async (run) => run.own(main.Client.connect({ workers: [await workerAddress(run)] })),
  admin: async (run) => run.own(main.serveAdmin(await run.get('worker'), { host: '127.0.0.1', port: 0 })),
  streams: async (run) => run.own(main.serveStreams(await run.get('worker'), { host: '127.0.0.1', port: 0 })),

  // Named logs
  logs: async (run) => new logs.NamedLogs(await run.get('client'), LONG_DEADLINE),
  async orders(run) {
    const orders = await emptyLog(run);
    await orders.appendBatch(['created', 'paid', 'shipped'].map((word) => Buffer.from(word)));
    return orders;
  },
  async group(run) {
    const group = (await run.get<logs.NamedLog>('orders')).group('mail');
    await group.create();
    return group;
  },
  message: async (run) => (await (await run.get<logs.ConsumerGroup>('group')).receive({ waitMillis: 60_000 }))[0],
};

/** What replaces each address or port in an example. */
const ADDRESSES: Makers = {
  '127.0.0.1:7100': freeAddress,
  '127.0.0.1:7101': async () => (await counting()).rig.contacts.scribes[0],
  '127.0.0.1:7120': workerAddress,
  '127.0.0.1:7130': workerAddress,
  'port: 7120': async () => `port: ${await freePorts(1)}`,
  'port: 4437': () => 'port: 0',
  'port: 9100': () => 'port: 0',
};

interface Special {
  /** Replacements for names of `GIVEN`. */
  readonly given?: Makers;
  readonly addresses?: Makers;
  readonly before?: (run: Run) => Promise<unknown>;
  /** True for an example that runs until its client is closed. It has passed once `finished` is aborted. */
  readonly isEndless?: boolean;
  /** The code of the error that the example is meant to throw. */
  readonly throws?: string;
  /** The code of an error after which the example is run again, because its cause passes by itself. */
  readonly repeatsAfter?: string;
}

const WITH_ORDERS: Special = { before: (run) => run.get('orders') };
const OWN_WORKER: Special = {
  given: { worker: async (run) => run.own((await counting()).rig.startWorker('second', { machine: COUNTER })) },
};
const WITH_LOGS: Special = {
  given: {
    worker: async (run) => (await startScribe(run)).startWorker('logs', { machine: logs.NAMED_LOGS }),
  },
};
const NEW_SCRIBE: Special = {
  addresses: {
    async '127.0.0.1:7101'(run) {
      const address = await freeAddress();
      await run.own(main.startNode({ directory: temporaryDirectory(), address, roles: ['scribe'], ...SMALL_DISK }));
      return address;
    },
  },
};
const withNamed = (module: URL): Special => ({
  given: { client: async (run) => run.own(main.Client.connect({ workers: [await startNamed(run, { module })] })) },
});
const FAILED_TIMER: Special = { given: { cluster: withFailedTimer } };
const MIGRATED: Special = { addresses: { '127.0.0.1:7120': async () => (await migrated()).workers.join("', '") } };

const SPECIAL: Readonly<Record<string, Special>> = {
  'apps/logs/client/consumer-group.ts consume': {
    async before(run) {
      const group = await run.get<logs.ConsumerGroup>('group');
      const isHandled = async () => (await group.status())?.floor === 3 || undefined;
      void until('the acknowledgements', isHandled, PATIENCE_MILLIS).then(() => run.finished.abort());
    },
  },
  'apps/logs/client/consumer-group.ts deadLetters': { given: { group: groupWithDeadLetter } },
  'apps/logs/client/consumer-group.ts retryDeadLetters': { given: { group: groupWithDeadLetter } },
  'apps/logs/client/message.ts signal': { isEndless: true },
  'apps/logs/client/named-log.ts append': { given: { orders: emptyLog } },
  'apps/logs/client/named-log.ts groups': { before: (run) => run.get('group') },
  'apps/logs/client/named-log.ts importFrom': {
    given: { DurableLog: () => DurableLog },
    async before() {
      await using old = await DurableLog.open({ directory: './orders', create: true });
      await old.append(Buffer.from('created'));
    },
  },
  'apps/logs/client/named-log.ts saveSnapshot': { given: { state: () => ({ index: 3, map: new Map([['tea', 5]]) }) } },
  'apps/logs/client/named-log.ts truncatePrefix': {
    before: async (run) => (await run.get<logs.NamedLog>('orders')).appendBatch(Array(100).fill(Buffer.from('paid'))),
  },
  'apps/logs/client/named-log.ts readers': { before: (run) => run.get('group') },
  'apps/logs/client/named-logs.ts list': WITH_ORDERS,
  'apps/logs/client/named-logs.ts follow': WITH_ORDERS,
  'apps/logs/format/dead-letter.ts parseDeadLetter': { before: groupWithDeadLetter },
  'apps/streams/serve-streams.ts close': WITH_LOGS,
  'apps/streams/serve-streams.ts serveStreams': WITH_LOGS,
  'apps/testing/cluster.ts deploy': { given: { cluster: (run) => run.own(testing.testCluster(seats)) } },
  'apps/testing/cluster.ts close': { given: { cluster: (run) => run.own(testing.testCluster(COUNTER.module)) } },
  'apps/typed/client/failed-timers.ts list': FAILED_TIMER,
  'apps/typed/client/failed-timers.ts retry': FAILED_TIMER,
  'apps/typed/client/failed-timers.ts drop': FAILED_TIMER,
  'apps/typed/client/machine-client.ts machineClient': withNamed(
    pathToFileURL(join(ROOT, 'dist/examples/seats/seats.js')),
  ),
  'apps/typed/format/refusal.ts constructor': { throws: 'TAKEN' },
  'apps/typed/format/refusal.ts isRefusal': { given: { error: () => new machine.Refusal('TAKEN', { seat: 'A1' }) } },
  'base/errors.ts constructor': { throws: 'NO_LEADER' },
  'embed/node.ts removeMember': {
    given: { node: async () => (await trio())[0] },
    addresses: { '10.0.0.3:7101': async () => (await trio())[2]!.address },
    repeatsAfter: 'CHANGE_REFUSED', // A voter may be behind for a moment.
  },
  'embed/node.ts decommission': {
    given: { node: async () => (await trio())[1] },
    repeatsAfter: 'CHANGE_REFUSED',
  },
  'embed/node.ts stop': { given: { node: async (run) => startCounter(run, { address: await freeAddress() }) } },
  'embed/replicated-log.ts close': {
    given: {
      log: async () => main.ReplicatedLog.open({ directory: temporaryDirectory(), address: await freeAddress() }),
    },
  },
  'embed/settings.ts peerCount': {
    addresses: { 'shop.svc:7101': async () => `localhost:${await freePorts(1)}` },
    async before() {
      const clusterId = newRealm();
      const authority = await createAuthorityDirectory('authority', clusterId, false);
      for (const role of ['scribe', 'worker'] as const)
        await certify(authority, join('tls', role), { name: { clusterId, role, id: 'a' }, hosts: [], days: 1 });
    },
  },
  'node/client/client.ts machine': withNamed(COUNTER.module),
  'node/worker/engine.ts Engine': NEW_SCRIBE,
  'node/worker/node.ts setScribeAddresses': OWN_WORKER,
  'node/worker/node.ts stop': OWN_WORKER,
  'node/worker/node.ts kill': OWN_WORKER,
  'apps/typed/client/logged-calls.ts callsIn': {
    // The shared node may have dropped its commands for a snapshot.
    given: { node: startSeats },
  },
  'committed-commands.ts committedCommands': {
    // The shared cluster may have dropped these commands for a snapshot.
    given: {
      async rig(run) {
        const rig = await startScribe(run);
        const worker = await rig.startWorker('feed', { machine: COUNTER });
        await worker.proposeBatch(Array(100).fill(Buffer.from('add 1')), LONG_DEADLINE);
        return rig;
      },
      cluster: async (run) => (await run.get<Rig>('rig')).file,
    },
    addresses: { '127.0.0.1:7101': async (run) => (await run.get<Rig>('rig')).contacts.scribes[0] },
  },
  'ops/operator/files/cluster-file.ts readClusterFile': {
    async before() {
      mkdirSync('data');
      await writeClusterFile('data/cluster.json', (await counting()).rig.file);
    },
  },
  'read-backup.ts readBackup': {
    async before() {
      const { rig, worker } = await counting();
      await worker.takeSnapshot();
      await succeedHere('snapshot', 'export', '--peers', rig.contacts.scribes.join(), '--out', 'monday');
    },
  },
  'roll-back.ts planRollback': MIGRATED,
  'roll-back.ts rollBack': MIGRATED,
  'start-worker.ts startWorker': NEW_SCRIBE,
};

/** Makes a project in which the package is installed, with the seats as `src/seats.ts` and as `seats.js`. */
function makeProject(): string {
  const folder = temporaryDirectory();
  linkPackage(folder);
  linkDependencies(folder, ['zod']);
  writeFileSync(join(folder, 'package.json'), '{ "type": "module" }');
  mkdirSync(join(folder, 'src'));
  copyFileSync(join(ROOT, 'examples/seats/seats.ts'), join(folder, 'src/seats.ts'));
  copyFileSync(join(ROOT, 'dist/examples/seats/seats.js'), join(folder, 'seats.js'));
  return folder;
}

async function runExample(run: Run, special: Special): Promise<void> {
  const { addresses, before, isEndless, throws, repeatsAfter } = special;
  const { example } = run;
  process.chdir(makeProject());
  let { code } = example;
  for (const [address, make] of Object.entries({ ...ADDRESSES, ...addresses }))
    if (code.includes(address)) code = code.replaceAll(address, String(await make(run)));
  const program = await load({ ...example, code }, '.', run.makers, '`GIVEN` in test/docstrings/cluster.test.ts');
  const given: Record<string, unknown> = {};
  for (const name of program.names) given[name] = await run.get(name);
  await before?.(run);
  if (isEndless) return void (await Promise.race([once(run.finished.signal, 'abort'), program.run(given)]));
  if (throws !== undefined) return await assert.rejects(program.run(given), { code: throws });
  const attempt = (): Promise<true | undefined> =>
    program.run(given).then(
      () => true,
      (error) => (repeatsAfter !== undefined && error.code === repeatsAfter ? undefined : Promise.reject(error)),
    );
  await until('the example', attempt, PATIENCE_MILLIS);
  assert.ok(
    run.printed.length > 0 || !printsInLoop(example),
    'the loop has printed nothing; give it data in `SPECIAL`',
  );
}

assertExist(Object.keys(SPECIAL));

for (const example of CLUSTER_EXAMPLES)
  test(`the example of ${example.name} runs`, { timeout: 2 * PATIENCE_MILLIS }, async () => {
    const special = SPECIAL[example.name] ?? {};
    for (let attempt = 1; ; attempt++) {
      const run = new Run(example, { ...GIVEN, ...special.given });
      try {
        return await runExample(run, special);
      } catch (error) {
        // Examples have short deadlines, which a busy host can miss.
        if (attempt === 3 || !main.isScriptoriumError(error) || !error.code.startsWith('DEADLINE')) throw error;
      } finally {
        await run.end();
      }
    }
  });
