/**
 * A fleet is a cluster that `scriptorium fleet up` installs over ssh, with one scribe and one worker on each host.
 *
 * The commands run on the operator's machine. There, a home folder holds `fleet.json` (fleet-file.ts), the cluster file
 * and the certificates. On each host, the fleet owns one folder (host.ts). That folder holds the servers' data, and one
 * or more releases: copies of this package with the servers' settings (release.ts).
 *
 * - up.ts, upgrade.ts and down.ts implement the commands.
 * - probe.ts inspects a host, install.ts copies files to it, and supervision.ts starts and stops its servers.
 * - shell.ts builds shell scripts, and ssh.ts runs them. agent.ts runs the checks that need Node on a host.
 * - tunnels.ts lets other commands reach the servers through ssh.
 */
import { dirname, join } from 'node:path';
import { addressOf } from '../../net/address.ts';
import { type FleetFile, readFleetFile, replaceFleetFile } from './fleet-file.ts';
import { Host } from './host.ts';
import { sh } from './shell.ts';

export interface Server {
  readonly id: string;
  readonly role: 'scribe' | 'worker';
  readonly host: Host;
  /** The address at which other servers reach this one, as `host:port`. */
  readonly address: string;
  /**
   * The server's directory on its host. It holds the certificates in `tls` and, for a scribe, the journal. A scribe
   * that finds no journal there copies the log from its peers.
   */
  readonly directory: string;
}

/**
 * Shell commands that control a server. Run them on its host, as the server's user or as root. `start` does nothing if
 * the server is running, and `stop` does nothing if it is stopped.
 */
export interface ServerCommands {
  readonly start: string;
  /** Stops the server, even if its process is suspended, and waits until the process has exited. */
  readonly stop: string;
  /** Prints the server's process id. Fails if the server is not running. */
  readonly pid: string;
}

/**
 * Returns the paths of a server's files on its host:
 * - `script`: the script that starts and stops the server.
 * - `release`: a symbolic link to the server's release.
 * - `process`: a symbolic link whose target identifies the server's most recent process.
 * - `log`: the server's output.
 */
export const filesOf = ({ host, id }: Server) => ({
  script: host.path('run', `${id}.sh`),
  release: host.path('run', `${id}.release`),
  process: host.path('run', `${id}.process`),
  log: host.path('logs', `${id}.log`),
});

export class Fleet {
  /** The folder on the operator's machine with `fleet.json`, the cluster file and the certificate authority. */
  readonly home: string;
  readonly hosts: readonly Host[];
  #file: FleetFile;

  constructor(home: string, file: FleetFile) {
    this.home = home;
    this.#file = file;
    this.hosts = file.hosts.map((entry) => new Host(file, entry));
  }

  /** Loads the `fleet.json` next to a cluster file, without contacting any host. Returns null if there is none. */
  static async beside(clusterFile: string): Promise<Fleet | null> {
    const file = await readFleetFile(dirname(clusterFile));
    return file === null ? null : new Fleet(dirname(clusterFile), file);
  }

  get file(): FleetFile {
    return this.#file;
  }

  get clusterFile(): string {
    return join(this.home, 'cluster.json');
  }

  /** The files that `fleet up` copied for the workers, relative to `home`. Other files in `files/` are the user's. */
  get workerFiles(): readonly string[] {
    return Object.values(this.#file.workerFlags ?? {}).filter((value) => value.startsWith('files/'));
  }

  /** The scribes, in the order of the hosts. Their ids are `a`, `b`, and so on. */
  get scribes(): readonly Server[] {
    return this.#servers('scribe', this.#file.port, (at) => String.fromCharCode('a'.charCodeAt(0) + at));
  }

  get workers(): readonly Server[] {
    return this.#servers('worker', this.#file.port + 1, (at) => `w${at + 1}`);
  }

  get servers(): readonly Server[] {
    return [...this.scribes, ...this.workers];
  }

  #servers(role: Server['role'], port: number, idAt: (position: number) => string): Server[] {
    return this.hosts.map((host, at) => {
      return { id: idAt(at), role, host, address: addressOf(host.address, port), directory: host.path(idAt(at)) };
    });
  }

  serversOn(host: Host): readonly [scribe: Server, worker: Server] {
    return this.servers.filter((server) => server.host === host) as [Server, Server];
  }

  commands(server: Server): ServerCommands {
    const command = (verb: string): string => sh`sh ${filesOf(server).script} ${verb}`;
    return { start: command('start'), stop: command('stop'), pid: command('pid') };
  }

  /** Durably writes `fleet.json` with this phase and the hosts' current entries. */
  async save(phase: FleetFile['phase']): Promise<void> {
    const file = { ...this.#file, phase, hosts: this.hosts.map(({ entry }) => entry) };
    await replaceFleetFile(this.home, file);
    this.#file = file;
  }
}
