/**
 * The modules that a simulated process gets for its imports from outside the package. Any module not listed is empty.
 */
import * as crypto from 'node:crypto';
import { createRequire } from 'node:module';
import { fileURLToPath } from 'node:url';
import { crc32c, sumBlocks } from '../../../../src/base/addon/addon.ts';
import type { selectTransport } from '../../../../src/net/links/transport/select.ts';
import { type Bundle, hashOf, type Program } from '../../../../src/node/machine/code.ts';
import { ALARMS, alarmsIn } from './alarms.ts';
import type { Descriptor } from './folder.ts';
import { journalsOf } from './journal.ts';
import { peerQueryOf, secretOf, sharedPorts } from './peers.ts';
import type { Process } from './process.ts';
import { EXPORT_URL } from './store.ts';
import { mailboxes, poolsOf, threadsOf } from './threads.ts';

const real = createRequire(import.meta.url);
/** These modules do no I/O, so a simulated process gets the real ones. */
const PURE = ['node:assert', 'node:buffer', 'node:events', 'node:path', 'node:url', 'node:util', 'node:zlib'];
const GIBIBYTE = 2 ** 30;

export function modulesFor(owner: Process): (name: string) => unknown {
  const { world } = owner;
  const randomBytes = (length: number): Buffer =>
    Buffer.from(Array.from({ length }, () => owner.random.integer(0, 256)));
  const runtimeOf = (text: string) => owner.load('node/machine/code.js').runtimeOf({ text });
  const makers: Readonly<Record<string, () => unknown>> = {
    'simulated:base/addon/binary.js': () => ({
      loadBinary: () => ({
        ...journalsOf(owner),
        crc32c,
        sumBlocks,
        allocate: (file: Descriptor, bytes: number) => file.allocate(bytes),
        readAt: (...reads: never[]) =>
          Promise.all(
            reads.flatMap((file: Descriptor, at) => (at % 3 === 0 ? file.read(reads[at + 1]!, reads[at + 2]!) : [])),
          ),
        offsetInPage: () => 0,
        async releaseFreedMemory() {},
        releaseFreedMemorySync() {},
        limitOldGeneration: () => false,
        bootMillis: () => owner.readClock(),
      }),
    }),
    'simulated:ops/archive/store/open.js': () => ({
      checkStoreUrl: (url: string) => url,
      openStore: (url: string) => (url === EXPORT_URL ? world.exported : world.bucket).storeOf(owner),
    }),
    'simulated:net/links/transport/select.js': () => ({
      selectTransport: async (...[, , , share]: Parameters<typeof selectTransport>) =>
        world.network.transportOf(owner, share),
    }),
    'simulated:net/shared-port.js': () => sharedPorts,
    'simulated:ops/bootstrap/peer-query.js': () => peerQueryOf(owner),
    'simulated:net/tls/secret.js': () => secretOf(owner),
    'simulated:node/machine/bundle.js': () => ({
      async bundleModule(module: URL): Promise<Bundle> {
        const source = world.files.read(fileURLToPath(module)).toString();
        const text = (await runtimeOf(source))?.seal(`${source}\n`) ?? source;
        return { hash: hashOf(text), text, map: '', packages: [] };
      },
    }),
    'simulated:node/machine/mailbox.js': () => mailboxes,
    'simulated:node/machine/programs/load.js': () => ({
      // Built-in state machines come from the thread's copy of the code, which has the mutants.
      loadProgram: async (program: Program) => {
        if (!('module' in program)) {
          const run = async () => evaluate(program.text, owner);
          return await ((await runtimeOf(program.text))?.load(program.text, run) ?? run());
        }
        if (program.module === ALARMS.module.href) return alarmsIn(owner);
        const logs = owner.load('apps/logs/state/machine.js');
        return program.version === undefined ? logs.default : logs.factoryOfVersion(program.version);
      },
      rethrowExplained: (error: unknown) => Promise.reject(error),
    }),
    // The real one replaces globals, which all simulated processes share.
    'simulated:apps/typed/runtime/determinism.js': () => ({
      installDeterminismGuards() {},
      guardForRuntime() {},
      whileLoading: (_bundle: string, load: () => unknown) => load(),
      withoutClockOrRandomness: (_what: string, work: () => unknown) => work(),
      within: (_scope: unknown, work: () => unknown) => work(),
      refusalCount: () => 0,
      refusalSince: () => null,
      placeOf() {},
      hostNanos: () => 0n,
      isChangeOfFrozen: () => false,
    }),
    'scriptorium/machine': () => owner.load('machine.js'),
    piscina: () => poolsOf(owner),
    'node:worker_threads': () => threadsOf(owner),
    'node:crypto': () => ({
      createHash: crypto.createHash,
      hash: crypto.hash,
      createHmac: crypto.createHmac,
      timingSafeEqual: crypto.timingSafeEqual,
      randomBytes,
    }),
    'node:diagnostics_channel': () => ({ channel: () => ({ publish() {}, subscribe() {}, unsubscribe() {} }) }),
    'node:dns': () => ({
      promises: {
        lookup: () =>
          owner.later(1, () => {
            const { answers } = world.network;
            return (answers.get(owner.name) ?? answers.get(null) ?? []).map((address) => ({ address, family: 4 }));
          }),
      },
    }),
    'node:fs': () => world.files.syncCalls(owner),
    'node:fs/promises': () => world.files.asyncCalls(owner),
    'node:net': () => ({ isIP: real('node:net').isIP, isIPv4: real('node:net').isIPv4 }),
    'node:timers/promises': () => ({ setTimeout: (millis: number) => owner.later(millis, () => {}) }),
    'node:os': () => ({
      availableParallelism: () => 4,
      hostname: () => (world.hasOneHost ? 'simulated' : owner.name),
      release: () => '6',
      tmpdir: () => `/simulated/temporary/${owner.name}`,
      cpus: () => [],
      totalmem: () => 8 * GIBIBYTE,
      getPriority: () => 0,
      setPriority: () => {},
      constants: { priority: {} },
    }),
    'node:vm': () => ({ runInNewContext: () => () => {} }),
    'node:v8': () => ({
      setFlagsFromString: () => {},
      getHeapStatistics: () => ({
        heap_size_limit: GIBIBYTE,
        used_heap_size: 2 ** 24,
        total_heap_size: 2 ** 25,
        external_memory: 0,
      }),
      getHeapSpaceStatistics: () => [],
      GCProfiler: class {
        start(): void {}
        stop = () => ({ statistics: [] });
      },
    }),
  };
  const loaded = new Map<string, unknown>();
  const load = (name: string): unknown => {
    if (PURE.includes(name)) return real(name);
    return makers[name]?.() ?? {};
  };
  return (name) => {
    if (!loaded.has(name)) loaded.set(name, load(name));
    return loaded.get(name);
  };
}

/** Runs the module of a state machine, which ends with its default export, and may require `scriptorium/machine`. */
const evaluate = (text: string, thread: Process): unknown =>
  new Function('process', 'require', text.replace('export default', 'return'))(
    {
      title: thread.name,
      version: String(thread.nodeMajor),
      exit: () => thread.kill(),
      abort: () => thread.abort(),
      work: (millis: number) => thread.work(millis),
    },
    () => thread.load('machine.js'),
  );
