/** Chooses the ids, the ports and the directories of a cluster on this machine. A server keeps them across restarts. */

import { existsSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { ScriptoriumError } from '../../base/errors.ts';
import { splitAddress } from '../../net/address.ts';
import { freePorts } from '../../net/free-ports.ts';
import { openSharedPort } from '../../net/shared-port.ts';
import { peerAt } from '../../ops/bootstrap/peers.ts';
import { readClusterFile } from '../../ops/operator/files/cluster-file.ts';
import { createFile, makeDirectory } from '../../ops/operator/files/directories.ts';

/**
 * How the servers are spread over processes:
 * - `separate`: each scribe and each worker has a process, which runs the command `scribe` or `worker`.
 * - `nodes`: each process is an application that calls `startNode`, and so has a scribe and a worker with one id. The
 *   nodes share a secret, and use TLS.
 */
export type Shape = 'separate' | 'nodes';

interface LocalServer {
  readonly id: string;
  /** `host:port` for links and clients. */
  readonly address: string;
  /**
   * `host:port` of the admin server, optionally followed by a path. The status is at `http://${admin}/status`. A
   * separate server opens the port only with the option `hasAdminPorts`.
   */
  readonly admin: string;
  /** The address at which the server really listens, if a TCP relay is at `address`. Default: `address`. */
  readonly behind?: string;
}

export interface LocalScribe extends LocalServer {
  /** The scribe's data directory. The caller may change it before the scribe starts, to use another disk. */
  directory: string;
}

export interface LocalWorker extends LocalServer {
  /** `host:port` for Redis clients. The port is opened only if `LocalCluster.hasRedisPorts` is true. */
  readonly redis: string;
  /** `host:port` for Durable Streams. A separate worker opens the port only if `LocalCluster.hasHttpPorts` is true. */
  readonly http: string;
  /** The addresses that `dev` gives to an engine. */
  readonly engine?: readonly string[];
}

export interface Layout {
  readonly shape: Shape;
  /** The directory that holds the cluster file and the certificates. */
  readonly directory: string;
  readonly scribes: LocalScribe[];
  readonly workers: readonly LocalWorker[];
}

export interface LayoutOptions {
  /** Default `separate`. */
  readonly shape?: Shape | undefined;
  /** The number of scribes, or of nodes. Default 3. */
  readonly scribes?: number | undefined;
  /** The number of separate workers. Default 3. */
  readonly workers?: number | undefined;
}

const HOST = '127.0.0.1';
const DEFAULT_COUNT = 3;
const DEFAULT_BASE_PORT = 7100;
const FIRST_WORKER_PORT = 20;
/**
 * The admin port of the first scribe, as an offset from the base port. The scribes' admin ports (25, 35, …) lie in the
 * gaps between the workers' ports (20 to 24, 30 to 34, …).
 */
const FIRST_SCRIBE_ADMIN_PORT = 25;
const PORT_STEP = 10;
export const MAX_LOCAL_WORKERS = 16;

export const clusterFileIn = (directory: string): string => join(directory, 'cluster.json');

const scribeName = (position: number): string => String.fromCharCode('a'.charCodeAt(0) + position);
const listOf = <T>(length: number, make: (position: number) => T): T[] => Array.from({ length }, (_, at) => make(at));

/** The scribe and the worker of a node. */
export interface LocalNode {
  readonly scribe: LocalScribe;
  readonly worker: LocalWorker;
}

/** `http` is the address of the application, which also serves the node's statuses. */
function nodeAt(directory: string, address: string, http: string, behind?: string): LocalNode {
  const id = peerAt(address).scribeId;
  return {
    scribe: { id, address, admin: `${http}/scribe`, directory: join(directory, id), ...(behind && { behind }) },
    worker: { id, address, http, admin: `${http}/worker`, redis: '' },
  };
}

const layoutOfNodes = (directory: string, nodes: readonly LocalNode[]): Layout => ({
  shape: 'nodes',
  directory,
  scribes: nodes.map(({ scribe }) => scribe),
  workers: nodes.map(({ worker }) => worker),
});

const freeAddresses = async (count: number): Promise<string[]> =>
  (await freePorts(count)).map((port) => `${HOST}:${port}`);

/** Chooses free ports for a node, and leaves room for a relay in front of it if `isRelayed` is true. */
export async function nodeOnFreePorts(directory: string, isRelayed: boolean): Promise<LocalNode> {
  const [address = '', http = '', behind] = await freeAddresses(isRelayed ? 3 : 2);
  return nodeAt(directory, address, http, behind);
}

/** Like `nodeOnFreePorts`, for a separate scribe. */
export async function scribeOnFreePorts(directory: string, id: string, isRelayed: boolean): Promise<LocalScribe> {
  const [address = '', admin = '', behind] = await freeAddresses(isRelayed ? 3 : 2);
  return { id, address, admin, directory: join(directory, id), ...(behind && { behind }) };
}

/**
 * Lays a new cluster out on free ports.
 * @param relayed True leaves room for a relay in front of each scribe, and `'all'` also in front of each worker.
 */
export async function onFreePorts(
  directory: string,
  options: LayoutOptions,
  relayed: boolean | 'all',
): Promise<Layout> {
  const { shape = 'separate', scribes = DEFAULT_COUNT, workers = DEFAULT_COUNT } = options;
  const ports = await freeAddresses(3 * scribes + 5 * workers);
  const take = (): string => ports.pop()!;
  const behind = (isRelayed: boolean) => (isRelayed ? { behind: take() } : {});
  if (shape === 'nodes')
    return layoutOfNodes(
      directory,
      listOf(scribes, () => nodeAt(directory, take(), take(), behind(relayed !== false).behind)),
    );
  return {
    shape,
    directory,
    scribes: listOf(scribes, scribeName).map((id) => {
      return { id, address: take(), admin: take(), ...behind(relayed !== false), directory: join(directory, id) };
    }),
    workers: listOf(workers, (at) => {
      return {
        id: `w${at + 1}`,
        address: take(),
        admin: take(),
        ...behind(relayed === 'all'),
        redis: take(),
        http: take(),
      };
    }),
  };
}

export interface FixedPorts extends LayoutOptions {
  /** Scribes use ports from `basePort` + 1 on, workers from `basePort` + 20 on. Default 7100 for a new cluster. */
  readonly basePort?: number | undefined;
}

/**
 * Lays a cluster out on fixed ports. If `directory` has a cluster already, its scribes keep their ids and addresses.
 * Throws BAD_OPTION if the options contradict that cluster, and PORT_IN_USE if a scribe's port is taken.
 */
export async function onFixedPorts(directory: string, options: FixedPorts): Promise<Layout> {
  const { shape = 'separate', workers = DEFAULT_COUNT } = options;
  const known = await membersIn(directory, options);
  const members = known ?? newMembers(options);
  for (const member of members) await checkPort(member);
  makeDirectory(directory);
  if (known === null) await createFile(peersFileIn(directory), `${JSON.stringify(members)}\n`);
  const at = (offset: number, position: number): string =>
    `${HOST}:${basePortOf(members) + offset + position * PORT_STEP}`;
  if (shape === 'nodes')
    return layoutOfNodes(
      directory,
      members.map(({ address }, position) => nodeAt(directory, address, at(FIRST_WORKER_PORT + 4, position))),
    );
  return {
    shape,
    directory,
    scribes: members.map(({ scribeId: id, address }, position) => {
      return { id, address, admin: at(FIRST_SCRIBE_ADMIN_PORT, position), directory: join(directory, id) };
    }),
    workers: listOf(workers, (position) => ({
      id: `w${position + 1}`,
      address: at(FIRST_WORKER_PORT, position),
      redis: at(FIRST_WORKER_PORT + 1, position),
      admin: at(FIRST_WORKER_PORT + 2, position),
      http: at(FIRST_WORKER_PORT + 4, position),
      engine: [at(FIRST_WORKER_PORT + 1, position), at(FIRST_WORKER_PORT + 3, position)],
    })),
  };
}

type Members = readonly { readonly scribeId: string; readonly address: string }[];

const basePortOf = (members: Members): number => splitAddress(members[0]!.address).port - 1;

const newMembers = ({ scribes = DEFAULT_COUNT, basePort = DEFAULT_BASE_PORT }: FixedPorts): Members =>
  listOf(scribes, (at) => ({ scribeId: scribeName(at), address: `${HOST}:${basePort + 1 + at}` }));

/** A cluster gets its cluster file only when it has formed. This file has its scribes from before their first start. */
const peersFileIn = (directory: string): string => join(directory, 'peers.json');

/**
 * Throws PORT_IN_USE if the scribe's port is taken. A scribe of another local cluster may listen there, and the other
 * scribes of a new cluster would then join that cluster.
 */
async function checkPort({ scribeId, address }: Members[number]): Promise<void> {
  const port = await openSharedPort(splitAddress(address)).catch((cause: ScriptoriumError) => {
    throw new ScriptoriumError(
      cause.code,
      `${scribeId}: ${cause.message}; stop it, or give a new cluster another --base-port`,
      { cause },
    );
  });
  await port.close();
}

/** Returns the scribes of the cluster in `directory`; null if it has none. Throws BAD_OPTION if the options contradict them. */
async function membersIn(directory: string, { scribes: count, basePort }: FixedPorts): Promise<Members | null> {
  const path = [clusterFileIn(directory), peersFileIn(directory)].find(existsSync);
  if (path === undefined) return null;
  const scribes: Members =
    path === clusterFileIn(directory) ? (await readClusterFile(path)).scribes : JSON.parse(readFileSync(path, 'utf8'));
  if (count !== undefined && count !== scribes.length)
    throw new ScriptoriumError('BAD_OPTION', `${path} has ${scribes.length} scribes, not ${count}`);
  if (basePort !== undefined && basePort !== basePortOf(scribes))
    throw new ScriptoriumError('BAD_OPTION', `${path} was made with base port ${basePortOf(scribes)}, not ${basePort}`);
  return scribes;
}
