/**
 * The things that a program does with this package, each as an act that can be repeated. An act checks its own results.
 * It repeats a call only if the call's error says that a repetition may succeed, and fails on any other error.
 */
import assert from 'node:assert/strict';
import { randomUUID } from 'node:crypto';
import { readdirSync, rmSync } from 'node:fs';
import { join } from 'node:path';
import { setTimeout as pause } from 'node:timers/promises';
import { pathToFileURL } from 'node:url';
import { silentLogger } from '../../src/base/log.ts';
import { Client, type EmbeddedNode, isScriptoriumError, type NodeOptions, startNode } from '../../src/index.ts';
import { DurableLog } from '../../src/journal.ts';
import { freePorts } from '../../src/net/free-ports.ts';
import { LOOPBACK_ONLY } from '../../src/net/security.ts';
import { bundleModule } from '../../src/node/machine/bundle.ts';
import { takeSnapshot } from '../../src/ops/operator/control/snapshots.ts';
import { ANY_CLUSTER } from '../../src/wire/handshake.ts';
import { temporaryDirectory, writeTree } from '../harness/temporary.ts';
import { SEGMENT_BYTES } from '../storage/temporary.ts';

/** Prepares an act without any shortage, and returns the act. */
type Preparation = () => Promise<() => Promise<void>>;

const MEBIBYTE = 1024 * 1024;
const LONG_DEADLINE = { deadlineMillis: 120_000 };
const POLL_MILLIS = 20;
const NOTHING = new Uint8Array(0);

/** A counter. Any query but the empty one ends its thread. */
const machineText = (version: string): string => `
  export default () => {
    let count = 0;
    return {
      apply: () => Buffer.from(String(++count)),
      read: (query) => (query.length > 0 ? process.exit(1) : Buffer.from(count + ' ${version}')),
      *snapshot() { yield Buffer.from(String(count)); },
      restore(pieces) { for (const piece of pieces) count = Number(Buffer.from(piece)); },
    };
  };`;

const machineOf = (version: string): URL =>
  pathToFileURL(join(writeTree({ 'counter.mjs': machineText(version) }), 'counter.mjs'));

const DIRECTORIES = temporaryDirectory();
const directoryForOneRun = (): string => join(DIRECTORIES, randomUUID());
const LASTING_DIRECTORIES = temporaryDirectory();
/** The name is an id, which shim.cc ignores. So the same file of two nodes counts as one distinct call. */
const directoryForAllRuns = (): string => join(LASTING_DIRECTORIES, randomUUID());

/** Deletes the directories of finished runs. Deleting needs descriptors, so an act cannot do it. */
export function tidyUp(): void {
  for (const name of readdirSync(DIRECTORIES)) rmSync(join(DIRECTORIES, name), { recursive: true });
}

async function patiently<T>(call: () => Promise<T>): Promise<T> {
  for (;;) {
    try {
      return await call();
    } catch (error) {
      if (!isScriptoriumError(error) || !error.retriable) throw error;
    }
    await pause(POLL_MILLIS);
  }
}

/** Nothing listens for the node's event `error`, so a node that fails ends the process. */
const start = (options: NodeOptions): Promise<EmbeddedNode> =>
  patiently(() => startNode({ logger: process.env.VERBOSE ? console : silentLogger, ...options }));

/** Checks that each command takes effect exactly once, and that none is forgotten. */
class Count {
  #expected = 0;

  async add(service: Pick<Client, 'propose'>): Promise<void> {
    const { result } = await service.propose(Buffer.from('add'), LONG_DEADLINE);
    assert.equal(Number(Buffer.from(result)), ++this.#expected);
  }
}

async function runningNode() {
  const node = await start({ directory: directoryForAllRuns(), machine: machineOf('a') });
  const count = new Count();
  await count.add(node);
  return { node, count };
}

const snapshotOf = ({ address }: EmbeddedNode) =>
  takeSnapshot({ clusterId: ANY_CLUSTER, security: LOOPBACK_ONLY, scribes: [address], workers: [address] });

const durableLog: Preparation = async () => {
  const entry = (index: number): Buffer => Buffer.alloc(MEBIBYTE, index);
  return async () => {
    const options = { directory: directoryForOneRun(), create: true, segmentBytes: SEGMENT_BYTES };
    const log = await patiently(() => DurableLog.open(options));
    const acknowledged = new Map<number, number>();
    for (let fill = 1; fill <= SEGMENT_BYTES / MEBIBYTE + 1; fill++)
      acknowledged.set(await patiently(() => log.append(entry(fill))), fill);
    await patiently(() => log.truncatePrefix(1));
    acknowledged.delete(1);
    await log.close();
    await using again = await patiently(() => DurableLog.open(options));
    for (const [index, fill] of acknowledged) {
      const bytes = await patiently(() => again.get(index));
      assert.ok(bytes && entry(fill).equals(bytes), `entry ${index}`);
    }
  };
};

/** Starts esbuild as a child process, which needs pipes. */
const bundle: Preparation = async () => {
  const machine = machineOf('a');
  const { hash } = await bundleModule(machine);
  return async () => assert.equal((await patiently(() => bundleModule(machine))).hash, hash);
};

const firstStart: Preparation = async () => {
  const machine = machineOf('a');
  return async () => {
    await using node = await start({ directory: directoryForOneRun(), machine });
    await new Count().add(node);
  };
};

/** Restarts a node with other code each time, which the node then deploys. */
const deploy: Preparation = async () => {
  const directory = directoryForAllRuns();
  const machines = [machineOf('0'), machineOf('1')];
  const count = new Count();
  let starts = 0;
  const restart = async (): Promise<void> => {
    const version = starts++ % machines.length;
    await using node = await start({ directory, machine: machines[version]! });
    const answer = async () => Buffer.from(await node.read(NOTHING, LONG_DEADLINE)).toString();
    while (!(await answer()).endsWith(` ${version}`)) await pause(POLL_MILLIS);
    await count.add(node);
  };
  await restart();
  return restart;
};

/** The state machine's thread reads its memory from /proc at least once a second while it applies commands. */
const writes: Preparation = async () => {
  const { node, count } = await runningNode();
  const { incarnation } = (await node.status()).worker!;
  const value = new Uint8Array(MEBIBYTE / 2);
  return async () => {
    for (let command = 0; command < 12; command++) {
      await count.add(node);
      await count.add({ propose: (_, options) => node.propose(value, options) });
      await pause(100);
    }
    assert.equal((await node.status()).worker?.incarnation, incarnation);
  };
};

const snapshot: Preparation = async () => {
  const { node, count } = await runningNode();
  return async () => {
    await count.add(node);
    await patiently(() => snapshotOf(node));
  };
};

/** Kills the state machine's thread. The worker restores a snapshot in a new thread, and connects to its scribe. */
const rebuild: Preparation = async () => {
  const { node, count } = await runningNode();
  await snapshotOf(node);
  return async () => {
    await assert.rejects(node.read(Buffer.from(randomUUID()), LONG_DEADLINE), { code: 'STATE_MACHINE_FAILED' });
    await count.add(node);
  };
};

const client: Preparation = async () => {
  const { node, count } = await runningNode();
  return async () => {
    await using connected = await patiently(() => Client.connect({ workers: [node.address] }));
    await count.add(connected);
  };
};

const probe: Preparation = async () => {
  const { node } = await runningNode();
  const ask = (path: string) => node.admin({ allow: () => true }).fetch(new Request(`http://localhost${path}`));
  return async () => {
    for (const path of ['/readyz', '/metrics']) while ((await ask(path)).status !== 200) await pause(POLL_MILLIS);
  };
};

/** Restarts one of three nodes, which connects to its peers over TLS. All three nodes share the shortage. */
const reconnect: Preparation = async () => {
  const peers = (await freePorts(3)).map((port) => `127.0.0.1:${port}`);
  const common = { peers, secret: randomUUID(), machine: machineOf('a') };
  const options = peers.map((address) => ({ ...common, address, directory: directoryForAllRuns() }));
  const nodes = await Promise.all(options.map(start));
  const count = new Count();
  for (const node of nodes) await count.add(node);
  let restarts = 0;
  return async () => {
    const position = restarts++ % nodes.length;
    await nodes[position]!.stop();
    nodes[position] = await start(options[position]!);
    for (const node of nodes) await count.add(node);
  };
};

export const ACTS = { durableLog, bundle, firstStart, deploy, writes, snapshot, rebuild, client, probe, reconnect };
