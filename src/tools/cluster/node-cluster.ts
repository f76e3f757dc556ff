/**
 * A cluster of three embedded nodes, into which faults can be injected. Each node runs in an application that calls
 * `startNode` (node-main.ts). One id names the node's scribe, its worker, and the process that both run in.
 */
import { rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { pathToFileURL } from 'node:url';
import { randomHex } from '../../base/random.ts';
import { isStable } from '../../core/membership.ts';
import { isVoter } from '../../core/quorum.ts';
import type { NodeSettings } from '../../embed/settings.ts';
import { splitAddress } from '../../net/address.ts';
import { freePorts } from '../../net/free-ports.ts';
import { peersAt } from '../../ops/bootstrap/peers.ts';
import { readClusterFile } from '../../ops/operator/files/cluster-file.ts';
import { Cluster, type ClusterOptions, makeHome } from './cluster.ts';
import { mustRun } from './command.ts';
import { until } from './until.ts';

interface NodeClusterOptions extends Pick<ClusterOptions, 'machine' | 'lazyDisk' | 'logDirectory'> {
  readonly machineSettings: object | undefined;
  readonly settings: NodeSettings;
}

const NODES = 3;
/** How long a blank node may take to rejoin. It must copy the log and data blobs, which can take minutes under load. */
const JOIN_MILLIS = 600_000;
const program = join(import.meta.dirname, 'node-main.js');

export class NodeCluster extends Cluster {
  declare readonly options: Cluster['options'] & Pick<NodeClusterOptions, 'machineSettings' | 'settings'>;
  readonly #secretFile = join(this.machineDirectory, 'secret');
  readonly #peers = this.scribes.map(({ address }) => address);
  readonly #starting = new Map<string, Promise<void>>();

  /** Starts the nodes. Resolves when they have formed a cluster, and its cluster file and admin certificate exist. */
  static async startNodes(options: NodeClusterOptions): Promise<NodeCluster> {
    const { scratch, directory, disk } = await makeHome(options);
    const free = (await freePorts(3 * NODES)).map((port) => `127.0.0.1:${port}`);
    const nodes = peersAt(free.splice(0, NODES)).map(({ scribeId: id, address }) => ({
      id,
      address,
      http: free.pop()!,
    }));
    const scribes = nodes.map(({ id, address, http }) => {
      return { id, address, admin: `${http}/scribe`, behind: free.pop()!, directory: join(directory, id) };
    });
    const workers = nodes.map((node) => ({ ...node, admin: `${node.http}/worker`, redis: '' }));
    const layout = { clusterId: '', directory, scribes, workers };
    return await new NodeCluster(layout, { ...options, program, tls: true }, scratch, disk).formOrEnd();
  }

  protected override async form(): Promise<void> {
    writeFileSync(this.#secretFile, randomHex(32), { mode: 0o600 });
    await this.startRelays();
    await super.form();
    const where = ['--peers', this.#peers.join(), '--secret-file', this.#secretFile, '--out-dir', this.directory];
    await mustRun(['certificate', 'from-secret', 'stress', '--role', 'admin', ...where]);
    this.clusterId = (await readClusterFile(this.clusterFile)).clusterId;
  }

  /** Starts the node, unless it is already running or starting. */
  override async startScribe(id: string): Promise<void> {
    if (!this.isRunning(id) && !this.#starting.has(id))
      this.#starting.set(
        id,
        this.#start(id).finally(() => this.#starting.delete(id)),
      );
    await this.#starting.get(id);
  }

  override startWorker(id: string): Promise<void> {
    return this.startScribe(id);
  }

  /** Restarts a node on a blank disk, and waits until it votes again. The node must rejoin without an operator. */
  override async replaceDisk(id: string): Promise<void> {
    await this.process(id).killHard();
    rmSync(join(this.directory, id), { recursive: true });
    await this.startScribe(id);
    const votes = async (): Promise<true | undefined> => {
      const status = await this.scribeStatus(id);
      if (status === undefined) return undefined;
      const { configuration, storageUuid, commitIndex } = status;
      const isSettled = isStable(configuration) && commitIndex >= configuration.index;
      return (isSettled && isVoter(configuration, storageUuid)) || undefined;
    };
    await until(`${id} to vote again with its blank disk`, votes, JOIN_MILLIS);
  }

  #start(id: string): Promise<void> {
    const { address, behind: listen, directory } = this.scribes.find((it) => it.id === id)!;
    const http = splitAddress(this.workers.find((it) => it.id === id)!.http).port;
    const machine = { module: pathToFileURL(this.options.machine!), settings: this.options.machineSettings };
    const own = { directory, address, listen, peers: this.#peers, secretFile: this.#secretFile, machine, http };
    return this.launch(id, [JSON.stringify({ ...this.options.settings, ...own })]);
  }
}
