/**
 * `fleet up | status | logs | upgrade | down`: installs, watches, upgrades and removes a fleet, which is a cluster on
 * hosts that are reachable with `ssh`. This file has the options and the output; src/tools/fleet does the work.
 */

import { posix, resolve } from 'node:path';
import { isScriptoriumError } from '../../../base/errors.ts';
import { MAX_SCRIBES } from '../../../core/limits.ts';
import { fleetDown } from '../../../tools/fleet/down.ts';
import { Fleet, filesOf } from '../../../tools/fleet/fleet.ts';
import { statesOn, workersOf } from '../../../tools/fleet/health.ts';
import { type Host, onEach, outputOf, type Progress } from '../../../tools/fleet/host.ts';
import { DEFAULT_PORT, fleetUp } from '../../../tools/fleet/up.ts';
import { fleetUpgrade } from '../../../tools/fleet/upgrade.ts';
import { type Command, defineCommand, EXIT } from '../../command.ts';
import { abortOnStopSignal } from '../../lifetime.ts';
import {
  badOption,
  directoryPath,
  filePath,
  hosts,
  identifier,
  identifiers,
  integer,
  list,
  SSH_DESTINATION,
  toggle,
} from '../../options/options.ts';
import { FLEET_CLUSTER_FILE } from '../../options/shared.ts';
import { formatTable, note, print, printable } from '../../output.ts';
import { archiveSource, hold, startEmptyBeside } from '../../services/archive/options.ts';
import { forWorkers, workerOptions } from './fleet-workers.ts';

const parent = 'fleet';

const sshNames = list(SSH_DESTINATION);

const cluster = filePath({ description: 'Cluster file that `fleet up` created.', defaultValue: FLEET_CLUSTER_FILE });

const progress: Progress = (host, text) => note(printable(`${host.name}: ${text}`));

/** Opens the fleet described by the `fleet.json` next to `clusterFile`. Throws BAD_OPTION if that file is missing. */
async function open(clusterFile: string): Promise<Fleet> {
  const fleet = await Fleet.beside(clusterFile);
  if (fleet === null)
    throw badOption(`--cluster: there is no fleet.json next to ${clusterFile}; run \`fleet up\` to create a fleet`);
  return fleet;
}

/** Like `open`, but also refuses a fleet whose `fleet up` or `fleet down` has not finished. */
async function openFormed(clusterFile: string): Promise<Fleet> {
  const fleet = await open(clusterFile);
  if (fleet.file.phase === 'formed') return fleet;
  throw badOption(`\`fleet ${fleet.file.phase === 'removing' ? 'down' : 'up'}\` has not finished: run it again`);
}

const up = defineCommand({
  parent,
  name: 'up',
  summary: 'install and start a scribe and a worker on each host; run it again to start stopped servers',
  examples: ['--ssh vm1,vm2,vm3 --dir /mnt/nvme'],
  options: {
    ssh: sshNames({ description: 'The hosts, as you would pass them to `ssh`.' }),
    dir: directoryPath({ description: 'Directory on the hosts in which the fleet creates its folder.' }),
    outDir: directoryPath({
      description: 'Local directory for the cluster file and the certificates.',
      defaultValue: './fleet',
    }),
    addresses: hosts({
      description: 'Addresses at which the hosts reach each other, in the order of --ssh; detected by default.',
    }),
    port: integer({
      description: `Port of the scribes; ${DEFAULT_PORT} by default. The workers use this port plus 1.`,
      minimum: 1024,
      maximum: 65_534,
    }),
    sshConfig: filePath({ description: 'Configuration file for `ssh`, to use instead of the default one.' }),
    zones: identifiers({ description: 'The zone of each host, in the order of --ssh.' }),
    ...workerOptions,
    from: archiveSource({
      description: 'Restore the new cluster from this archive or export. The URL or path must be valid on the hosts.',
    }),
    hold,
    startEmptyBeside,
    replace: sshNames({ description: 'Hosts whose disk is lost: each gets a new scribe in place of its old one.' }),
  },
  async run(settings) {
    const { ssh, dir, outDir, addresses, port, sshConfig, zones, from, hold: holds, replace } = settings;
    if (holds && from === undefined) throw badOption('--hold requires --from');
    if (new Set(ssh).size < ssh.length) throw badOption('--ssh names a host twice');
    if (ssh.length > MAX_SCRIBES) throw badOption(`--ssh must name at most ${MAX_SCRIBES} hosts`);
    if (dir !== undefined && !/^\/\P{Cc}*$/u.test(dir)) throw badOption('--dir must be an absolute path on the hosts');
    const fleet = await fleetUp({
      home: outDir,
      hosts: ssh,
      directory: dir === undefined ? undefined : posix.resolve(dir),
      port,
      addresses,
      sshConfiguration: sshConfig === undefined ? undefined : resolve(sshConfig),
      zones,
      ...(await forWorkers(settings)),
      from,
      hold: holds,
      startEmptyBeside: settings.startEmptyBeside,
      replace,
      progress,
    });
    print(`the cluster is healthy; next: scriptorium bench --cluster ${fleet.clusterFile}`);
    return EXIT.done;
  },
});

/** Returns a table row for each server on the host. The third column is `runs`, `stopped` or `unknown`. */
async function rowsOf(fleet: Fleet, host: Host): Promise<(string | number)[][]> {
  const supervisor = host.entry.usesSystemd ? 'systemd' : 'none';
  try {
    return (await statesOn(fleet, host)).map(({ server: { role, id }, pid, release }) => [
      ...[host.name, `${role} ${id}`, pid === null ? 'stopped' : 'runs', pid ?? ''],
      ...[printable(release) || 'not installed', supervisor],
    ]);
  } catch (error) {
    if (!isScriptoriumError(error)) throw error;
    progress(host, error.message);
    return fleet.serversOn(host).map(({ role, id }) => [host.name, `${role} ${id}`, 'unknown']);
  }
}

const status = defineCommand({
  parent,
  name: 'status',
  summary: 'show the processes on each host, and the status of the cluster as a host sees it',
  examples: ['--cluster fleet/cluster.json'],
  options: { cluster },
  async run(settings) {
    const fleet = await openFormed(settings.cluster);
    const rows = (await onEach(fleet.hosts, (host) => rowsOf(fleet, host))).flat();
    print(formatTable([['host', 'server', 'process', 'pid', 'release', 'supervisor'], ...rows]));
    if (rows.some((row) => row[2] === 'stopped'))
      note('run `fleet logs` to see why a server stopped, and `fleet up` to start it again');
    const host = fleet.hosts.find(({ name }) => rows.some((row) => row[0] === name && row[2] === 'runs'));
    if (host === undefined) return EXIT.environment;
    const { code } = await host.scriptorium(
      ['status', '--cluster', 'cluster.json', '--workers', workersOf(fleet).join()],
      {
        onLine: (line, stream) => (stream === 'stdout' ? print : note)(printable(line)),
      },
    );
    if (code !== EXIT.done) return code === EXIT.foundWrong ? code : EXIT.environment;
    return rows.every((row) => row[2] === 'runs') ? EXIT.done : EXIT.foundWrong;
  },
});

const logs = defineCommand({
  parent,
  name: 'logs',
  summary: 'print what the servers have logged',
  examples: ['--id w1 --follow'],
  options: {
    cluster,
    id: identifier({ description: 'Print only the log of this server.' }),
    lines: integer({
      description: 'Number of lines to print from the end of each log.',
      defaultValue: 20,
      minimum: 0,
      maximum: 1_000_000,
    }),
    follow: toggle({ description: 'Keep printing new lines as they are logged.' }),
  },
  async run({ cluster: clusterFile, id, lines, follow }) {
    const fleet = await openFormed(clusterFile);
    const servers = fleet.servers.filter((server) => id === undefined || server.id === id);
    if (servers.length === 0)
      throw badOption(`--id must be one of ${fleet.servers.map((server) => server.id).join(', ')}`);
    const signal = follow ? abortOnStopSignal() : undefined;
    await onEach(
      servers.map(({ host }) => host),
      async (host, at) => {
        const server = servers[at]!;
        const show = (line: string): void => print(printable(id === undefined ? `${server.id} ${line}` : line));
        const words = ['tail', '-n', String(lines), ...(follow ? ['-F'] : []), filesOf(server).log];
        const finished = await host.program(words, { signal, onLine: (line, from) => from === 'stdout' && show(line) });
        if (signal?.aborted !== true) outputOf(`read the log of ${server.id}`, finished);
      },
    );
    return EXIT.done;
  },
});

const upgrade = defineCommand({
  parent,
  name: 'upgrade',
  summary: 'install this package and settings.toml, restarting one server at a time while the cluster stays healthy',
  examples: ['--cluster fleet/cluster.json'],
  options: { cluster },
  async run(settings) {
    const restarted = await fleetUpgrade(await openFormed(settings.cluster), progress);
    print(restarted === 0 ? 'all servers already run this release' : `upgraded ${restarted} servers`);
    return EXIT.done;
  },
});

const down = defineCommand({
  parent,
  name: 'down',
  summary: 'stop the servers, and remove everything that `fleet up` created',
  examples: ['--cluster fleet/cluster.json'],
  options: { cluster, yes: toggle({ description: "Confirm that you want to destroy the cluster's data." }) },
  async run(settings) {
    await fleetDown(await open(settings.cluster), settings.yes, progress);
    print('the fleet was removed');
    return EXIT.done;
  },
});

export const FLEET_COMMANDS: readonly Command[] = [up, status, logs, upgrade, down];
