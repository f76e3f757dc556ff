/**
 * A cluster under load writes an encrypted archive to a store that fails. Then all its servers are destroyed. The
 * archive is restored to its end and to a random index, and each state is compared with the answers that clients got.
 */

import assert from 'node:assert/strict';
import { randomBytes } from 'node:crypto';
import { mkdirSync, renameSync, symlinkSync } from 'node:fs';
import { join } from 'node:path';
import { test } from 'node:test';
import { setTimeout as pause } from 'node:timers/promises';
import { Client } from '../../../src/node/client/client.ts';
import { createKeyFile } from '../../../src/ops/archive/key-file.ts';
import { archiveStats } from '../../../src/ops/archive/service/status.ts';
import type { Verified } from '../../../src/ops/operator/archive/verify.ts';
import { Cluster } from '../../../src/tools/cluster/cluster.ts';
import { until } from '../../../src/tools/cluster/until.ts';
import { Random } from '../../../src/tools/stress/random.ts';
import { succeedHere } from '../../cli/in-process.ts';
import { rotation } from '../../harness/rotation.ts';
import { S3_ERRORS, type S3Fault, S3Proxy } from '../../harness/s3-proxy.ts';
import { BUCKET, noS3Server, S3_KINDS, type S3Kind, startS3Server, useEndpoint } from '../../harness/s3-server.ts';
import { temporaryDirectory } from '../../harness/temporary.ts';
import { killLeader } from '../survive.ts';

const AWAY_MILLIS = 1000;
const PHASE_MILLIS = 500;
const random = new Random(rotation.seed);
const machine = join(import.meta.dirname, 'chain-machine.js');

const scratch = temporaryDirectory();
const keyFile = join(scratch, 'archive.key');
await createKeyFile(keyFile);
const keyFlags = ['--archive-key', keyFile];

const connect = ({ workers }: Cluster): Promise<Client> =>
  Client.connect({ workers: workers.map(({ address }) => address) });

async function progressOf(cluster: Cluster) {
  return archiveStats(await cluster.workerStatus((await cluster.leader()).id))?.progress;
}

const archived = (cluster: Cluster, index: number): Promise<true> =>
  until(
    `the archive to reach entry ${index}`,
    async () => ((await progressOf(cluster))?.index ?? 0) >= index || undefined,
  );

const WRITERS = 8;
const COMMANDS = 4;
const COMMAND_BYTES = 1024;
/** Leaves the processors to the servers. */
const PAUSE_MILLIS = 200;

interface Acknowledged {
  readonly index: number;
  readonly state: string;
}

/**
 * Writes to a cluster that runs chain-machine.ts, and records the answers. The answers give the expected state at each
 * index, independently of the archive.
 */
class ChainLoad {
  /** The nth command of the log is at n - 1. */
  readonly acknowledged: Acknowledged[] = [];
  failures = 0;
  #isStopped = false;
  readonly #client: Client;
  readonly #writers: Promise<unknown>;

  constructor(client: Client) {
    this.#client = client;
    this.#writers = Promise.all(Array.from({ length: WRITERS }, () => this.#write()));
  }

  /** Resolves when a write has been acknowledged that began after this call. */
  async more(): Promise<void> {
    const underWay = this.acknowledged.length + WRITERS * COMMANDS;
    await until('more writes', () => this.acknowledged.length > underWay || undefined);
  }

  get lastIndex(): number {
    return this.acknowledged.at(-1)?.index ?? 0;
  }

  stateAt(index: number): string {
    return this.acknowledged.findLast((one) => one !== undefined && one.index <= index)?.state ?? '0:';
  }

  async stop(): Promise<void> {
    this.#isStopped = true;
    await this.#client.close();
    await this.#writers;
  }

  async #write(): Promise<void> {
    for (; !this.#isStopped; await pause(PAUSE_MILLIS)) {
      const commands = Array.from({ length: COMMANDS }, () => randomBytes(COMMAND_BYTES));
      const applied = await this.#client.proposeBatch(commands, { deadlineMillis: 30_000 }).catch(() => null);
      if (applied === null) this.failures += 1;
      for (const [position, result] of applied?.results.entries() ?? []) {
        const state = Buffer.from(result as Uint8Array).toString();
        this.acknowledged[Number.parseInt(state, 10) - 1] = { index: applied!.firstIndex + position, state };
      }
    }
  }
}

// Real stores into which faults can be injected.

type Condition = 'good' | 'away' | 'slow' | 'erring';

interface FailingStore extends AsyncDisposable {
  readonly url: string;
  readonly conditions: readonly Condition[];
  set(condition: Condition): void;
}

const FAULTS: Record<Condition, () => S3Fault> = {
  good: () => 'none',
  away: () => random.pick(['reset', 'reset', 'reset', 'silence']),
  slow: () => 'delay',
  erring: () => (random.chance(0.5) ? 'none' : random.pick(S3_ERRORS)),
};

async function failingBucket(kind: S3Kind): Promise<FailingStore> {
  const server = await startS3Server(kind);
  const proxy = await S3Proxy.start(server.endpoint);
  useEndpoint(proxy.endpoint);
  return {
    url: `s3://${BUCKET}/site`,
    conditions: ['away', 'slow', 'erring'],
    set(condition) {
      proxy.fault = FAULTS[condition];
    },
    async [Symbol.asyncDispose]() {
      proxy[Symbol.dispose]();
      await server[Symbol.asyncDispose]();
    },
  };
}

/**
 * An archive in a folder that is reached through a symbolic link. While the link points to no directory, every call
 * fails, even a call that has already begun. This store cannot be made slow.
 */
function failingFolder(directory: string): FailingStore {
  const url = join(directory, 'archive');
  const real = join(directory, 'real');
  const link = (isThere: boolean): void => {
    symlinkSync(isThere ? real : '/dev/null', `${url}.new`);
    renameSync(`${url}.new`, url);
  };
  mkdirSync(real);
  link(true);
  let flicker: NodeJS.Timeout | undefined;
  return {
    url,
    conditions: ['away', 'erring'],
    set(condition) {
      clearInterval(flicker);
      link(condition !== 'away');
      if (condition === 'erring') flicker = setInterval(() => link(random.chance(0.7)), 2);
    },
    [Symbol.asyncDispose]: async () => clearInterval(flicker),
  };
}

async function writeWhile(cluster: Cluster, load: ChainLoad, store: FailingStore, condition: Condition): Promise<void> {
  store.set(condition);
  await pause(condition === 'away' ? AWAY_MILLIS : PHASE_MILLIS);
  if (condition === 'away')
    await until(
      'the status to show the lag',
      async () => ((await progressOf(cluster))?.lagMillis ?? 0) > 1000 + AWAY_MILLIS / 2 || undefined,
    );
  await load.more();
  store.set('good');
  await archived(cluster, load.lastIndex);
  assert.equal(load.failures, 0, `writes failed while the store was ${condition}`);
}

/** The next leader must find the end of the archive through the errors, and may write entries a second time. */
async function replaceLeader(cluster: Cluster, load: ChainLoad, store: FailingStore): Promise<void> {
  store.set('erring');
  await killLeader(cluster);
  await pause(PHASE_MILLIS);
  store.set('good');
  await archived(cluster, load.lastIndex);
  assert.equal(load.failures, 0);
}

/**
 * Writes under each condition of the store, replaces the leader, and then kills all servers. Resolves with an index
 * that the leader had reported as archived.
 */
async function runAndDestroy(cluster: Cluster, load: ChainLoad, store: FailingStore): Promise<number> {
  for (const condition of store.conditions) await writeWhile(cluster, load, store, condition);
  await replaceLeader(cluster, load, store);
  await until('a snapshot in the archive', async () => (await progressOf(cluster))?.snapshotIndex || undefined);
  const { lastIndex } = load;
  await archived(cluster, lastIndex);
  await pause(random.integer(0, PHASE_MILLIS));
  for (const server of cluster.processes.values()) server.kill('SIGKILL');
  return lastIndex;
}

/** Resolves with the last index of the archive. */
async function verify(store: FailingStore): Promise<number> {
  const stdout = await succeedHere('archive', 'verify', store.url, ...keyFlags, '--json');
  const { spans, checked } = JSON.parse(stdout) as Verified;
  assert.ok(spans.length === 1 && spans[0]?.first.index === 1 && checked.snapshots > 0, stdout);
  return spans.at(-1)?.last.index ?? 0;
}

/** Restores a new cluster from the archive, and resolves with its state. */
async function restore(store: FailingStore, scribes: number, ...flags: readonly string[]): Promise<string> {
  const cluster = await Cluster.start({
    scribes,
    workers: 1,
    machine,
    restore: ['--from', store.url, ...keyFlags, ...flags],
  });
  return await cluster.endAfter(async () => {
    await using client = await connect(cluster);
    const state = Buffer.from(await client.read(new Uint8Array(1), { deadlineMillis: 30_000 })).toString();
    await client.propose(Buffer.from('it goes on'));
    return state;
  });
}

for (const kind of rotation.shareOf(['folder', ...S3_KINDS] as const)) {
  const skip = kind !== 'folder' && noS3Server(kind);
  test(`writes continue while the archive's store (${kind}) fails, and restores give the acknowledged states`, {
    skip,
  }, async () => {
    await using store = kind === 'folder' ? failingFolder(scratch) : await failingBucket(kind);
    const workerFlags = ['--archive', store.url, ...keyFlags, '--snapshot-log-mib', '1'];
    let load!: ChainLoad;
    let reportedIndex = 0;
    await Cluster.with({ scribes: 1, workers: 2, machine, workerFlags }, async (cluster) => {
      await archived(cluster, 1);
      load = new ChainLoad(await connect(cluster));
      reportedIndex = await runAndDestroy(cluster, load, store).finally(() => load.stop());
    });
    const lastIndex = await verify(store);
    assert.ok(lastIndex >= reportedIndex);
    const state = await restore(store, 3);
    // The archive may have entries whose answers the kill has cut off.
    if (lastIndex <= load.lastIndex) assert.equal(state, load.stateAt(lastIndex));
    const index = 1 + random.integer(0, reportedIndex);
    assert.equal(await restore(store, 1, '--until', String(index)), load.stateAt(index), `until ${index}`);
  });
}
