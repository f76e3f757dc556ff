/**
 * Reads and writes `fleet.json`, the file on the operator's machine that records a fleet's hosts and settings.
 * `fleet up` writes it before it changes any host, so that `fleet down` can always find what must be removed.
 */
import { readFile } from 'node:fs/promises';
import { join } from 'node:path';
import { ScriptoriumError } from '../../base/errors.ts';
import { createFile, replaceFile } from '../../ops/operator/files/directories.ts';

/**
 * The life cycle of a fleet:
 * - `preparing`: no server has ever been started, so the fleet holds no data.
 * - `forming`: servers may have been started, but are not yet known to have formed their cluster.
 * - `formed`: the cluster exists. A restored cluster skips `forming`.
 * - `removing`: `fleet down` has begun.
 */
const PHASES = ['preparing', 'forming', 'formed', 'removing'] as const;

export interface HostEntry {
  /** The host's name as passed to `ssh`. */
  readonly name: string;
  /** The address at which the other hosts reach this host. Empty until `fleet up` has determined it. */
  readonly address: string;
  /** The address on which the servers listen. It differs from `address` behind NAT. Empty until it is determined. */
  readonly listen: string;
  /** The user who runs the servers. */
  readonly user: string;
  readonly usesSystemd: boolean;
}

export interface FleetFile {
  readonly schema: 1;
  /** A random id. It is part of the name of every folder and systemd unit that this fleet creates. */
  readonly fleetId: string;
  readonly phase: (typeof PHASES)[number];
  /** The directory on the hosts in which the fleet has its folder. */
  readonly directory: string;
  /** The port of the scribes. The workers use `port + 1`. */
  readonly port: number;
  /** The configuration file for `ssh -F`. Null to use the user's default configuration. */
  readonly sshConfiguration: string | null;
  /** The URL of the archive from which the cluster is restored. Absent if the cluster starts empty. */
  readonly from?: string;
  /**
   * Whether the restored cluster starts on hold (`--hold`): no record of a named log expires, and no timer of a typed
   * machine fires, until an operator releases the hold.
   */
  readonly hold?: boolean;
  /** The zone of each host, in the order of `hosts`. */
  readonly zones?: readonly string[];
  /**
   * Extra flags of the workers, with their values. Paths are relative to the folder that holds `fleet.json`. The value
   * of `--http` is only a port number, without a host.
   */
  readonly workerFlags?: Readonly<Record<string, string>>;
  readonly hosts: readonly HostEntry[];
}

export const fleetFileIn = (home: string): string => join(home, 'fleet.json');

const isHostEntry = (entry: Partial<HostEntry> | null): boolean =>
  [entry?.name, entry?.address, entry?.listen, entry?.user].every((text) => typeof text === 'string') &&
  typeof entry?.usesSystemd === 'boolean';

const isWellFormed = ({
  fleetId,
  phase,
  directory,
  port,
  sshConfiguration,
  from,
  hosts,
  ...rest
}: FleetFile): boolean =>
  /^[\da-f]{12}$/.test(fleetId) &&
  PHASES.includes(phase) &&
  directory.startsWith('/') &&
  Number.isInteger(port) &&
  (sshConfiguration === null || typeof sshConfiguration === 'string') &&
  [from ?? '', ...(rest.zones ?? []), ...Object.values(rest.workerFlags ?? {})].every((it) => typeof it === 'string') &&
  hosts.length > 0 &&
  hosts.every(isHostEntry);

/** Reads `fleet.json` in the folder `home`. Returns null if it is absent, and rejects with BAD_OPTION if malformed. */
export async function readFleetFile(home: string): Promise<FleetFile | null> {
  const path = fleetFileIn(home);
  try {
    const file = JSON.parse(await readFile(path, 'utf8')) as FleetFile;
    if (file.schema !== 1) throw new Error(`its schema is ${file.schema}, but this build reads only schema 1`);
    if (!isWellFormed(file)) throw new Error('a field is missing or malformed');
    return file;
  } catch (cause) {
    if ((cause as NodeJS.ErrnoException).code === 'ENOENT') return null;
    throw new ScriptoriumError('BAD_OPTION', `cannot read ${path}: ${(cause as Error).message}`, { cause });
  }
}

const print = (file: FleetFile): string => `${JSON.stringify(file, null, 2)}\n`;

export const createFleetFile = (home: string, file: FleetFile): Promise<void> =>
  createFile(fleetFileIn(home), print(file));

export const replaceFleetFile = (home: string, file: FleetFile): Promise<void> =>
  replaceFile(fleetFileIn(home), print(file));
