/**
 * Implements `fleet up`, which installs and starts a cluster over ssh, with one scribe and one worker on each host.
 * Running it again completes an interrupted installation, or starts servers that have stopped.
 *
 * The servers get the list of their peers, and form the cluster by themselves, as any others do. A scribe that has lost its
 * journal rejoins in the same way. The cluster file is written afterwards, so that other commands can find the cluster.
 */

import { existsSync } from 'node:fs';
import { readdir } from 'node:fs/promises';
import { join } from 'node:path';
import { ScriptoriumError } from '../../base/errors.ts';
import { formatBytes } from '../../base/format.ts';
import { randomHex } from '../../base/random.ts';
import { addressOf } from '../../net/address.ts';
import { newRealm } from '../../net/tls/certified-name.ts';
import { checkSdkFor } from '../../ops/archive/store/s3-sdk.ts';
import { describePoint } from '../../ops/operator/archive/error-messages.ts';
import {
  createCluster,
  readClusterFile,
  replaceClusterFile,
  writeClusterFile,
} from '../../ops/operator/files/cluster-file.ts';
import { makeDirectory, OWNER_ONLY, replaceFile } from '../../ops/operator/files/directories.ts';
import { Authority, hasAuthority } from '../../ops/operator/pki/authority.ts';
import {
  certificateAt,
  certificatesBelow,
  certify,
  certifyCluster,
  DEFAULT_DAYS,
  isDue,
  renew,
} from '../../ops/operator/pki/certificates.ts';
import { ask } from './agent.ts';
import { clearHost, removeFleet } from './down.ts';
import { Fleet } from './fleet.ts';
import { createFleetFile, type FleetFile, fleetFileIn, readFleetFile } from './fleet-file.ts';
import { statesOn, untilFormed, untilHealthy } from './health.ts';
import { type Host, onEach, type Progress, withOutcome } from './host.ts';
import { bringRelease, installUnits, makeFolder, putFiles, useRelease } from './install.ts';
import { type HostFacts, probe } from './probe.ts';
import { type Release, releasesFor } from './release.ts';

export const DEFAULT_PORT = 7101;
/** How long a scribe that replaces a lost one may take to copy the log. */
const COPY_MILLIS = 600_000;

/** The options of `fleet up`. For an existing fleet, an empty or undefined option keeps its recorded value. */
export interface UpOptions extends Required<Pick<FleetFile, 'zones' | 'workerFlags'>> {
  /** The folder on this machine for `fleet.json`, the cluster file and the certificates. */
  readonly home: string;
  readonly hosts: readonly string[];
  readonly directory: string | undefined;
  readonly port: number | undefined;
  readonly addresses: readonly string[];
  readonly sshConfiguration: string | undefined;
  /** The contents of the files to which `workerFlags` refer, by their paths relative to `home`. */
  readonly files: Readonly<Record<string, string>>;
  /** The archive to which the workers write. Any path in it is a path on the hosts, not on this machine. */
  readonly archive: { readonly url: string | undefined; readonly keyFile: string | undefined };
  /** The URL of the archive to restore from, as seen from the hosts. */
  readonly from: string | undefined;
  /** Whether the restored cluster starts on hold: nothing in named logs expires, and no timer fires. */
  readonly hold: boolean;
  /**
   * The ids of earlier clusters whose backups are in the workers' archive. By listing them, the user confirms that the
   * new cluster is meant to start empty, and not to be restored from those backups.
   */
  readonly startEmptyBeside: readonly string[];
  /** The hosts whose scribes have lost their journals, and must be replaced by new scribes. */
  readonly replace: readonly string[];
  readonly progress: Progress;
}

/** The context that all steps of one `fleet up` share. */
interface Work {
  readonly fleet: Fleet;
  readonly facts: ReadonlyMap<Host, HostFacts>;
  readonly releaseFor: (system: string) => Release;
  readonly progress: Progress;
}

const badOption = (message: string): ScriptoriumError => new ScriptoriumError('BAD_OPTION', message);
const unchanged = (error: unknown): Promise<never> => Promise.reject(withOutcome(error, 'Nothing was changed'));

/** Checks the options for a new fleet, and returns its `fleet.json` without writing it. */
async function plan(options: UpOptions): Promise<FleetFile> {
  const { home, hosts, directory, port, addresses, sshConfiguration, from, hold, zones, workerFlags } = options;
  if (hosts.length === 0 || directory === undefined) throw badOption('a new fleet needs --ssh and --dir');
  if (addresses.length > 0 && addresses.length !== hosts.length)
    throw badOption('--addresses must have one address for each host');
  if (zones.length > 0 && zones.length !== hosts.length) throw badOption('--zones must have one zone for each host');
  const confirmed = options.startEmptyBeside.join();
  const other = (existsSync(home) ? await readdir(home) : []).find((name) =>
    /^(?:cluster\.json|ca|tls|files|[a-o]|w\d+)$/.test(name),
  );
  if (other !== undefined)
    throw new ScriptoriumError(
      'NOT_EMPTY',
      `${home} contains ${other}, but no fleet: choose another folder with --out-dir`,
    );
  return {
    schema: 1,
    fleetId: randomHex(6),
    phase: 'preparing',
    directory,
    port: port ?? DEFAULT_PORT,
    sshConfiguration: sshConfiguration ?? null,
    ...(from !== undefined && { from }),
    ...(hold && { hold }),
    zones,
    workerFlags: { ...workerFlags, ...(confirmed !== '' && { '--start-empty-beside': confirmed }) },
    hosts: hosts.map((name, at) => ({ name, address: addresses[at] ?? '', listen: '', user: '', usesSystemd: false })),
  };
}

/** Throws BAD_OPTION if an option contradicts the existing `fleet.json`, or if the fleet is being removed. */
function assertSame(file: FleetFile, options: UpOptions): void {
  if (file.phase === 'removing') throw badOption(`the fleet in ${options.home} is half removed: run \`fleet down\``);
  for (const [flag, given, known] of [
    ['--ssh', options.hosts, file.hosts.map(({ name }) => name)],
    ['--dir', options.directory, file.directory],
    ['--port', options.port, file.port],
    ['--addresses', options.addresses, file.hosts.map(({ address }) => address)],
    ['--ssh-config', options.sshConfiguration, file.sshConfiguration ?? 'unset'],
    ['--from', options.from, file.from ?? 'unset'],
    ['--hold', options.hold || undefined, file.hold ?? 'unset'],
    ['--zones', options.zones, file.zones?.join() || 'unset'],
    ...Object.entries(options.workerFlags).map(([flag, value]) => [flag, value, file.workerFlags?.[flag] ?? 'unset']),
  ] as const)
    if (String(given ?? '') !== '' && String(given) !== String(known))
      throw badOption(
        `${fleetFileIn(options.home)} describes a fleet with ${flag} ${known}: to make another fleet, use --out-dir`,
      );
}

function describe({ system, node, fileSystem, freeBytes }: HostFacts, { entry }: Host): string {
  const supervisor = entry.usesSystemd ? 'under systemd' : 'as background processes, which nothing restarts';
  const disk = `${fileSystem} with ${formatBytes(freeBytes)} free`;
  const runtime = node === null ? 'no suitable Node' : `Node ${node.version}`;
  return `${system}, ${runtime}, ${disk}; servers run ${supervisor}`;
}

async function probeAll(fleet: Fleet, progress: Progress): Promise<ReadonlyMap<Host, HostFacts>> {
  // First connect to one host at a time, because `ssh` may prompt for a password or about a host key.
  if (process.stdin.isTTY) for (const host of fleet.hosts) await host.run('true');
  const found = await onEach(fleet.hosts, async (host) => {
    const facts = await probe(fleet, host);
    if (fleet.file.phase === 'preparing' || !facts.hasFolder)
      host.entry = { ...host.entry, user: facts.user, usesSystemd: facts.hasSystemd && facts.mayBeRoot };
    progress(host, describe(facts, host));
    return [host, facts] as const;
  });
  return new Map(found);
}

async function install({ fleet, facts, releaseFor, progress }: Work, host: Host): Promise<void> {
  const own = facts.get(host)!;
  const release = releaseFor(own.system);
  await makeFolder(fleet, host);
  await bringRelease(host, own, release, progress);
  await host.must('link the package', useRelease(fleet, host, release.name));
}

/**
 * Returns for each host an address at which all hosts can reach it. The addresses are tested with temporary listeners
 * on the ports that the servers will use.
 *
 * @param candidates For each host, the addresses to try, in order of preference.
 */
async function findAddresses(fleet: Fleet, candidates: readonly (readonly string[])[]): Promise<string[]> {
  const { hosts, file } = fleet;
  const ports = [file.port, file.port + 1];
  const targets = hosts.flatMap(({ name }, at) =>
    candidates[at]!.flatMap((host) => ports.map((port) => ({ host, port, greeting: `${file.fleetId} ${name}`, at }))),
  );
  const stop = new AbortController();
  const listeners: Promise<unknown>[] = [];
  const listen = (host: Host): Promise<unknown> =>
    new Promise((resolve, reject) => {
      const onLine = (line: string): unknown => line === 'listening' && resolve(null);
      const question = { ports, greeting: `${file.fleetId} ${host.name}` };
      listeners.push(ask(host, 'listen', question, { onLine, signal: stop.signal }).then(resolve, reject));
    });
  try {
    await onEach(hosts, listen);
    const answers = await onEach(hosts, (host) => ask(host, 'reach', { targets }));
    const failures = targets.flatMap((target, position) =>
      hosts.flatMap(({ name }, from) => {
        const why = answers[from]![position];
        const text = `${name} does not reach ${addressOf(target.host, target.port)} (${why})`;
        return why === null ? [] : { ...target, text };
      }),
    );
    return await onEach(hosts, async (_, at) => {
      const failureOf = (address: string) => failures.find((it) => it.at === at && it.host === address)?.text;
      const best = candidates[at]!.find((address) => failureOf(address) === undefined);
      if (best !== undefined) return best;
      const why = candidates[at]!.map(failureOf).join(', ') || 'the host reports no address';
      const remedy = `open the ports ${ports.join(' and ')} between the hosts, or give --addresses`;
      throw new ScriptoriumError('UNREACHABLE', `${why}: ${remedy}`);
    });
  } finally {
    stop.abort();
    await Promise.all(listeners);
  }
}

/** Determines the hosts' addresses, and records them in `fleet.json`. */
async function chooseAddresses({ fleet, facts, progress }: Work): Promise<void> {
  const ownAddresses = (host: Host): readonly string[] => facts.get(host)!.addresses;
  const candidates = fleet.hosts.map((host) => (host.address === '' ? ownAddresses(host) : [host.address]));
  for (const [at, address] of (await findAddresses(fleet, candidates)).entries()) {
    const host = fleet.hosts[at]!;
    const anyAddress = address.includes(':') ? '::' : '0.0.0.0';
    host.entry = { ...host.entry, address, listen: ownAddresses(host).includes(address) ? address : anyAddress };
    progress(host, `all hosts reach it at ${address}`);
  }
  await fleet.save('preparing');
}

const membersOf = ({ scribes }: Fleet) => scribes.map(({ id, address }) => ({ scribeId: id, address }));

/** Returns the id that the fleet's certificates name: that of its earlier ones, of a restored cluster, or a new realm. */
async function certifiedIdOf(fleet: Fleet): Promise<string> {
  const known = await certificateAt(join(fleet.home, fleet.scribes[0]!.id, 'tls'));
  return (
    known?.name.clusterId ??
    (fleet.file.from === undefined ? newRealm() : (await readClusterFile(fleet.clusterFile)).clusterId)
  );
}

/** Creates the certificates that are missing, and renews those that expire soon. */
async function certifyAll(fleet: Fleet): Promise<void> {
  const { home } = fleet;
  // No certificate can be issued if the operator has moved the certificate authority away to a safer place.
  if (fleet.file.phase === 'formed' && !hasAuthority(join(home, 'ca'))) return;
  const cluster = { clusterId: await certifiedIdOf(fleet), scribes: membersOf(fleet) };
  await certifyCluster(cluster, home, join(home, 'ca'));
  const authority = await Authority.open(join(home, 'ca'));
  for (const { id, role, host } of fleet.servers) {
    const request = { name: { clusterId: cluster.clusterId, role, id }, hosts: [host.address], days: DEFAULT_DAYS };
    if ((await certificateAt(join(home, id, 'tls'))) === null) await certify(authority, join(home, id, 'tls'), request);
  }
  for (const known of await certificatesBelow(home, authority)) if (await isDue(known)) await renew(authority, known);
}

/** Uploads the files of a new, empty cluster, after checking that its archive holds no earlier cluster to restore. */
async function prepareEmpty({ fleet }: Work, options: UpOptions): Promise<void> {
  const { url } = options.archive;
  await onEach(fleet.hosts.slice(0, 1), async (host) => {
    const why = url === undefined ? null : await ask(host, 'emptyStart', { url, confirmed: options.startEmptyBeside });
    if (why !== null) throw new ScriptoriumError('CHANGE_REFUSED', why);
  });
  await onEach(fleet.hosts, (host) => putFiles(fleet, host));
}

/**
 * Restores every scribe from the archive. The first host is restored before the others, and determines the last entry
 * to restore. That entry is recorded in the cluster file, so that the other hosts restore the same log.
 */
async function restoreScribes(
  { fleet, facts, progress }: Work,
  url: string,
  keyFile: string | undefined,
): Promise<void> {
  if (fleet.hosts.some((host) => facts.get(host)!.hasJournal))
    throw new ScriptoriumError('NOT_EMPTY', 'an interrupted restore cannot resume: rerun `fleet up` to start over');
  const restoreOn = async (host: Host) => {
    const [{ id: scribeId, directory }] = fleet.serversOn(host);
    await putFiles(fleet, host);
    const onLine = (line: string): unknown =>
      line.startsWith('progress ') && progress(host, line.replace('progress ', ''));
    const { cluster, reached, warnings } = await ask(
      host,
      'restore',
      { url, keyFile, home: { scribeId, directory }, hold: fleet.file.hold === true },
      { onLine },
    );
    for (const warning of warnings) progress(host, `warning: ${warning}`);
    progress(host, `scribe ${scribeId} is restored up to ${describePoint(reached)}`);
    return cluster;
  };
  await onEach(fleet.hosts.slice(0, 1), async (host) => {
    await replaceClusterFile(fleet.clusterFile, await restoreOn(host));
    await putFiles(fleet, host);
  });
  await onEach(fleet.hosts.slice(1), restoreOn);
}

/**
 * Does all steps before the first server starts. If a step fails, this removes the whole fleet, which is safe because
 * the cluster has not accepted any writes yet.
 */
async function prepare(work: Work, options: UpOptions): Promise<void> {
  const { fleet, progress } = work;
  try {
    await onEach(fleet.hosts, (host) => install(work, host));
    if (fleet.hosts.some(({ entry }) => entry.listen === '')) await chooseAddresses(work);
    const { from } = fleet.file;
    if (from === undefined && existsSync(fleet.clusterFile))
      throw new ScriptoriumError('NOT_EMPTY', 'version 0.3.0 has begun this fleet: rerun `fleet up` to start over');
    if (from !== undefined && !existsSync(fleet.clusterFile))
      await writeClusterFile(fleet.clusterFile, createCluster(membersOf(fleet)));
    await certifyAll(fleet);
    await (from === undefined ? prepareEmpty(work, options) : restoreScribes(work, from, options.archive.keyFile));
  } catch (error) {
    const outcome = await removeFleet(fleet, progress).then(
      () => 'No server was started, and nothing is left on the hosts',
      () => 'No server was started; run `fleet up` to continue, or `fleet down` to remove what is left',
    );
    throw withOutcome(error, outcome);
  }
  await fleet.save(fleet.file.from === undefined ? 'forming' : 'formed');
}

/**
 * Updates the files of a formed fleet, and reinstalls the hosts in `replace` that have no journal. Throws if a host
 * without a journal is not in `replace`: its disk may just be unmounted, so it must not be reinstalled unasked.
 */
async function refresh(work: Work, replace: readonly string[]): Promise<void> {
  const { fleet, facts, releaseFor, progress } = work;
  await onEach(fleet.hosts, async (host) => {
    if (facts.get(host)!.hasJournal || replace.includes(host.name)) return;
    const [{ id, directory }] = fleet.serversOn(host);
    const remedy = `mount its disk, or if that is lost, run \`fleet up --replace ${host.name}\``;
    throw new ScriptoriumError('NOT_FORMATTED', `scribe ${id} has no journal in ${directory}: ${remedy}`);
  }).catch(unchanged);
  if (replace.length > 0) await fleet.save('formed'); // a replaced host's user or use of systemd may have changed
  await certifyAll(fleet);
  await onEach(fleet.hosts, async (host) => {
    const { hasJournal, hasFolder, release, system } = facts.get(host)!;
    if (!hasJournal) {
      if (hasFolder && release !== null)
        for (const server of fleet.serversOn(host)) await host.run(fleet.commands(server).stop);
      else await clearHost(fleet, host); // kills servers that may still be running from the lost disk
      await install(work, host);
    } else if (release !== releaseFor(system).name)
      progress(host, `runs ${release}; run \`fleet upgrade\` to install this machine's package and settings`);
    await putFiles(fleet, host);
  });
}

async function startServers({ fleet, progress }: Work, host: Host): Promise<void> {
  await installUnits(fleet, host);
  for (const { server, pid } of await statesOn(fleet, host)) {
    if (pid === null) await host.must(`start ${server.role} ${server.id}`, fleet.commands(server).start);
    progress(host, `${server.role} ${server.id} ${pid === null ? 'started' : 'runs'} at ${server.address}`);
  }
}

/** Writes the cluster file once the scribes have formed their cluster, and gives the hosts their copies. */
async function recordCluster({ fleet, progress }: Work): Promise<void> {
  if (!existsSync(fleet.clusterFile))
    await writeClusterFile(fleet.clusterFile, await untilFormed(fleet, fleet.hosts[0]!, progress));
  await fleet.save('formed');
  await onEach(fleet.hosts, (host) => putFiles(fleet, host));
}

/** Creates, completes or repairs a fleet, and resolves when its cluster is healthy. */
export async function fleetUp(options: UpOptions): Promise<Fleet> {
  const { home, replace, progress } = options;
  // The hosts get the S3 client from this machine, so it must be installed here.
  for (const url of [options.archive.url, options.from]) await checkSdkFor(url);
  const known = await readFleetFile(home);
  if (known !== null) assertSame(known, options);
  const fleet = new Fleet(home, known ?? (await plan(options)));
  const isFormed = fleet.file.phase === 'formed';
  const replaced = fleet.hosts.filter(({ name }) => replace.includes(name));
  if (replaced.length < replace.length || (replace.length > 0 && !isFormed))
    throw badOption('--replace must name a host of an existing fleet that has been started before');
  const facts = await probeAll(fleet, progress).catch(unchanged);
  const work = { fleet, facts, releaseFor: releasesFor(home), progress };
  if (known === null) {
    makeDirectory(home);
    await createFleetFile(home, fleet.file);
  }
  makeDirectory(join(home, 'files'));
  for (const [path, text] of Object.entries(options.files)) await replaceFile(join(home, path), text, OWNER_ONLY);
  if (isFormed) await refresh(work, replace);
  else if (fleet.file.phase === 'preparing') await prepare(work, options);
  try {
    await onEach(fleet.hosts, (host) => startServers(work, host));
    if (fleet.file.phase === 'forming' || !existsSync(fleet.clusterFile)) await recordCluster(work);
    await untilHealthy(fleet, fleet.hosts[0]!, progress, replace.length > 0 ? COPY_MILLIS : undefined);
  } catch (error) {
    throw withOutcome(error, 'The fleet is installed: run `fleet logs` for details, and `fleet up` to try again');
  }
  return fleet;
}
