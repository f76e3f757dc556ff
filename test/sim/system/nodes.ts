/** A simulated cluster of nodes that are given only a directory and a list of peers, as `startNode` does. */
import type { Servers } from '../../../src/embed/servers.ts';
import type { ScriptoriumError } from '../../../src/index.ts';
import { demand } from '../violation.ts';
import { addressOf, Cluster, SNAPSHOT_LOG_BYTES, type Worker } from './cluster.ts';
import type { Disk } from './edges/disk.ts';
import { Process } from './edges/process.ts';
import { PROGRESS } from './stage.ts';
import type { World } from './world.ts';

/** A cluster in which each element of `workers` is a whole node, with a scribe and a worker. */
export class Nodes extends Cluster {
  readonly #servers = new Map<Process | null, Servers>();
  readonly #failures = new Map<Process | null, string>();
  readonly #wipes = new Map<string, number>();

  constructor(world: World) {
    super(world, { version: 1, hasDigest: true, ballastBytes: 0, flaw: 'none', flawFrom: 0 }, 3);
    this.scribes.length = 0;
  }

  override startWorker(
    node: Worker,
    given: object = { address: addressOf(node), peers: this.workers.map(addressOf) },
  ): void {
    const process = new Process(this.world, node.name);
    const machine = { module: this.install(node, this.image) };
    const { snapshotLogBytes = SNAPSHOT_LOG_BYTES } = this.workerOptions;
    const tuning = { electionTimeoutMillis: 1000, snapshotLogBytes };
    const settings = { directory: this.#pathOf(node), secret: 'simulated', machine, ...tuning, ...given };
    node.process = process;
    this.world.note(`${node.name} starts`);
    const run = async (): Promise<never> => {
      const servers = await process.load('embed/servers.js').startServers(settings, { log: process.logger });
      this.#servers.set(process, servers);
      throw await servers.failed;
    };
    this.world.spawn(() =>
      run().catch((error: ScriptoriumError) => {
        if (!error.code?.startsWith('WRONG_')) throw error;
        this.world.note(`${node.name} gives up: ${error.message}`);
        this.#failures.set(process, error.code);
        process.kill();
      }),
    );
  }

  /** Kills the node and gives it a blank directory, or a copy of `disk`. */
  wipe(node: Worker, disk?: Disk): void {
    this.kill(node);
    this.world.note(`fault: ${node.name} gets ${disk === undefined ? 'a blank' : 'a copied'} disk`);
    this.#wipes.set(node.name, (this.#wipes.get(node.name) ?? 0) + 1);
    if (disk !== undefined) this.world.disks.set(this.#pathOf(node), disk.copy());
  }

  copyOf(node: Worker): Disk {
    return this.volumeOf(node).copy();
  }

  volumeOf(node: Worker): Disk {
    return this.world.disks.get(this.#pathOf(node))!;
  }

  serversOf({ process }: Worker): Servers | undefined {
    return this.#servers.get(process);
  }

  async demandFailure(nodes: readonly Worker[], code: string, invariant: string): Promise<void> {
    const hasFailed = await this.world.until(20_000, () =>
      nodes.some(({ process }) => this.#failures.get(process) === code),
    );
    demand(hasFailed, invariant, () => `no ${code} from ${nodes.map(({ name }) => name)}`);
  }

  /** Starts the stopped nodes in a random order, and waits until all nodes are the voters of one cluster. */
  async complete(): Promise<void> {
    const { world, workers } = this;
    const start = (node: Worker) => world.sleep(world.random.integer(0, 3000)).then(() => this.startWorker(node));
    await Promise.all(workers.filter(({ process }) => process === null).map(start));
    const states = () => workers.map((node) => this.serversOf(node)?.whyNotReady());
    const hasAll = (node: Worker): boolean => {
      const { scribes, outgoing, target } = this.serversOf(node)!.scribe!.status().configuration;
      return scribes.length === workers.length && (outgoing ?? target) === undefined;
    };
    const isWhole = await world.until(60_000, () => states().every((why) => why === null) && workers.every(hasAll));
    demand(isWhole, PROGRESS, () => states().join('; '));
  }

  #pathOf({ name }: Worker): string {
    return `/simulated/${name}/data-${this.#wipes.get(name) ?? 0}`;
  }
}
