/**
 * A test rig that starts and stops real scribes and workers in this process, one by one. It gives them free ports and a
 * temporary directory. `close` leaves no directory, port or thread behind.
 */
import { mkdirSync, mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import type { NamedMachine, Quorums } from '../../core/types.ts';
import { addressOf } from '../../net/address.ts';
import { freePorts } from '../../net/free-ports.ts';
import { ScribeNode } from '../../node/scribe/node.ts';
import type { ScribeNodeOptions } from '../../node/scribe/options.ts';
import type { WorkerNode, WorkerOverrides } from '../../node/worker/node.ts';
import { createMachine } from '../../ops/operator/control/machines.ts';
import { type ClusterFile, createCluster, formatScribe } from '../../ops/operator/files/cluster-file.ts';
import { type LaunchOptions, launchWorker } from '../../start-worker.ts';

/** The options for formatting a test scribe's journal: use the smallest segments, and do not require direct I/O. */
export const FORMAT = { allowBuffered: true, segmentBytes: 16 * 1024 * 1024 } as const;

export interface RigOptions {
  /** Number of members, which are called `s0`, `s1` and so on; default 1. */
  readonly scribes?: number;
  /** The sizes of the commit quorum and the vote quorum. Default: majorities. */
  readonly quorums?: Quorums;
  /** The host on which all servers listen. Default: 127.0.0.1. */
  readonly host?: string;
}

export class Rig {
  /** The cluster's id and members. A test may replace this before `format`, for example with a restored cluster's. */
  file!: ClusterFile;
  /** The most recently started instance of each scribe, by number. It may have stopped since. */
  readonly scribes: ScribeNode[] = [];
  /** The most recently started instance of each worker, by id. It may have stopped since. */
  readonly workers = new Map<string, WorkerNode>();
  readonly #host: string;
  readonly #ports = new Map<string, Promise<number[]>>();
  readonly #directory = mkdtempSync(join(tmpdir(), 'scriptorium-test-'));

  private constructor(host: string) {
    this.#host = host;
    process.once('exit', this.#removeDirectory);
  }

  /** Creates a rig and its cluster file. It does not format or start any server. */
  static async create({ scribes = 1, quorums, host = '127.0.0.1' }: RigOptions = {}): Promise<Rig> {
    const rig = new Rig(host);
    const members = [];
    for (let number = 0; number < scribes; number++)
      members.push({ scribeId: `s${number}`, address: await rig.addressOf(`s${number}`) });
    rig.file = createCluster(members, quorums);
    return rig;
  }

  get contacts(): { clusterId: string; scribes: string[] } {
    return { clusterId: this.file.clusterId, scribes: this.file.scribes.map(({ address }) => address) };
  }

  /** Returns the port of the server `id`. A server gets the same port at each start. */
  async portOf(id: string): Promise<number> {
    if (!this.#ports.has(id)) this.#ports.set(id, freePorts(1));
    return (await this.#ports.get(id)!)[0]!;
  }

  async addressOf(id: string): Promise<string> {
    return addressOf(this.#host, await this.portOf(id));
  }

  /** Returns a path in the rig's temporary directory. A scribe's directory is named after the scribe's id. */
  pathOf(name: string): string {
    return join(this.#directory, name);
  }

  async format(): Promise<void> {
    for (const { scribeId } of this.file.scribes)
      await formatScribe(this.file, scribeId, this.pathOf(scribeId), FORMAT);
  }

  /** Starts the scribe `s<number>`, which must not be running. It need not be a member of the cluster. */
  async startScribe(number: number, options: Partial<ScribeNodeOptions> = {}): Promise<ScribeNode> {
    const place = { directory: this.pathOf(`s${number}`), host: this.#host, port: await this.portOf(`s${number}`) };
    this.scribes[number] = await ScribeNode.start({ ...place, allowBuffered: true, ...options });
    return this.scribes[number];
  }

  /** Starts a worker, after stopping any running worker with this id. Does not wait for the new worker to be ready. */
  async startWorker(
    workerId: string,
    options: Partial<LaunchOptions> & Pick<LaunchOptions, 'machine'>,
    overrides?: WorkerOverrides,
  ): Promise<WorkerNode> {
    await this.workers.get(workerId)?.stop();
    const place = { workerId, host: this.#host, port: await this.portOf(workerId) };
    const directory = this.pathOf(`crashes-${workerId}`);
    mkdirSync(directory, { recursive: true });
    const worker = await launchWorker({ ...this.contacts, ...place, directory, ...options }, overrides);
    this.workers.set(workerId, worker);
    return worker;
  }

  /**
   * Creates a named machine. A worker of shard 0 must be running. To serve the machine's shard at some position, call
   * `startWorker` with `shard: firstShard + position`, and with an id that no other worker of this rig has.
   */
  createMachine(name: string, shards = 1, quotaBytes?: number): Promise<NamedMachine> {
    return createMachine({ ...this.contacts, workers: [] }, { name, shards, quotaBytes });
  }

  /** Stops all servers. Kills the workers, because in a graceful stop the leader would look for a successor in vain. */
  async stopAll(): Promise<void> {
    const workers = [...this.workers.values()];
    this.workers.clear();
    await Promise.all(workers.map((worker) => worker.kill()));
    await Promise.all(this.scribes.splice(0).map((scribe) => scribe.stop()));
  }

  async close(): Promise<void> {
    await this.stopAll();
    process.off('exit', this.#removeDirectory);
    this.#removeDirectory();
  }

  readonly #removeDirectory = (): void => rmSync(this.#directory, { recursive: true, force: true });
}
