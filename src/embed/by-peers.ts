/**
 * Runs a scribe, a worker or both, given only the addresses of their peers and the cluster's secret. `startNode` and
 * every CLI command with `--peers` use this file. These callers differ only in the other options that they pass to the
 * servers.
 *
 * The scribe starts first. If its directory is blank, it forms a new cluster with its peers, or prepares to join their
 * cluster. The worker then finds out the cluster's id, and starts on the same port. The steps themselves are in
 * ops/bootstrap.
 */

import { setMaxListeners } from 'node:events';
import { isIP } from 'node:net';
import { hostname } from 'node:os';
import { shown } from '../base/alarms/alarms.ts';
import { LOST_QUORUM } from '../base/alarms/kinds.ts';
import { periodicJob } from '../base/alarms/periodic-job.ts';
import { untilHolds } from '../base/changes.ts';
import { ScriptoriumError } from '../base/errors.ts';
import type { Logger } from '../base/log.ts';
import { PeriodicTask } from '../base/periodic-task.ts';
import { randomHex } from '../base/random.ts';
import { retry } from '../base/shortage.ts';
import { addressOf, isAnyHost, isLoopback, splitAddress } from '../net/address.ts';
import type { Shortcut } from '../net/links/links.ts';
import { serversAt } from '../net/name-lookup.ts';
import { LOOPBACK_ONLY, type Security } from '../net/security.ts';
import { openSharedPort, type PortShare, type SharedPort } from '../net/shared-port.ts';
import type { Secret } from '../net/tls/secret.ts';
import type { ScribeNode } from '../node/scribe/node.ts';
import { NO_LEADER_HEARD } from '../node/scribe/readiness.ts';
import type { WorkerNode } from '../node/worker/node.ts';
import { signUnderNewSecret } from '../ops/bootstrap/changed-secret.ts';
import { findCluster, OutsiderCalls, reportUnlisted, whyLeftBehind } from '../ops/bootstrap/discovery.ts';
import type { Peer } from '../ops/bootstrap/forming.ts';
import { IssuedCertificates } from '../ops/bootstrap/issued-certificates.ts';
import { Joining } from '../ops/bootstrap/joining.ts';
import { isLed, survey, whyLost } from '../ops/bootstrap/lost-disks.ts';
import { runWithoutSecret, takeFirstSecret } from '../ops/bootstrap/no-secret.ts';
import { checkOwnership, whyTwinWins } from '../ops/bootstrap/ownership.ts';
import { localAmong, PeerName } from '../ops/bootstrap/peer-name.ts';
import { NO_CLUSTER } from '../ops/bootstrap/peer-query.ts';
import { PeerWaiter } from '../ops/bootstrap/peer-waiter.ts';
import { Peering } from '../ops/bootstrap/peering.ts';
import { checkReachable, type OptionNames, ownPeer, peerAt, peersAt } from '../ops/bootstrap/peers.ts';
import { type Formatted, form, type LocalVolume, readVolume, type Volume } from '../ops/bootstrap/volume.ts';
import type { JournalIdentity } from '../storage/journal-types.ts';
import type { ServedMachines } from './machines/served-machines.ts';

/** The default port of a worker that runs without a scribe and was given no address. */
const WORKER_PORT = 7120;
/** How often the running servers compare the list of peers with the actual members of the cluster. */
const CHECK_MILLIS = 5000;
/** How often a voter calls the listed peers that are no members. */
const CALL_MILLIS = 500;
/** How often the DNS name of the peers is resolved, and how often a scribe without a leader asks the other hosts why. */
const LOOK_MILLIS = 2000;
/** The id of a scribe that was given neither an address nor peers. Such a scribe listens on a free loopback port. */
const FIRST = 'first';

/** The network options of a server, as derived from the address, the peers and the secret. */
interface Place {
  readonly host: string;
  readonly port: number;
  /** If the scribe and the worker share one port, the handle through which this server uses that port. */
  readonly share?: PortShare | undefined;
  readonly advertise: string | undefined;
  readonly tls: Security;
  readonly listedPeers?: (() => readonly string[]) | undefined;
}

interface ScribePlace extends Place {
  readonly identity?: Partial<JournalIdentity>;
  readonly contacts?: () => readonly string[];
  readonly peerCount?: number | undefined;
  readonly hasWorker?: boolean;
  readonly hasWorkerOf?: (label: string) => boolean;
  readonly awaitedShards?: () => readonly string[];
}

export interface WorkerPlace extends Place {
  readonly workerId: string;
  readonly clusterId: string;
  readonly scribes: readonly string[];
  /** The scribe's directory, if the process has a scribe. */
  readonly directory?: string | undefined;
  readonly ownScribe?: () => Shortcut | undefined;
}

/** The directory of the scribe, and the caller's function that starts the scribe. */
export interface ScribeRole extends Volume {
  /** A spare is not among the peers, and does not ask to join. It waits until the leader or an operator adds it. */
  readonly isSpare?: boolean;
  /** True if the scribe's transport must open the port itself, as uWebSockets.js must. A node's scribe cannot. */
  readonly wantsOwnPort?: boolean;
  /** Rejects if this build must not open the directory. It changes nothing. */
  check(): Promise<void>;
  start(place: ScribePlace): Promise<ScribeNode>;
}

/** The options of the worker, and the caller's function that starts the worker. */
export interface WorkerRole {
  /** The worker's id. Default: the id in its certificate, else the id of this node's scribe, else a new id. */
  readonly id?: string | undefined;
  /** The URL of the cluster's archive, if it has an archive. */
  readonly archive: string | undefined;
  /**
   * A new, empty cluster normally does not start if its archive holds the history of an earlier cluster. To allow the
   * start anyway, list the id of that earlier cluster here.
   */
  readonly startEmptyBeside: readonly string[];
  /** The named machines that the process serves too. They are started after the worker of shard 0, and stopped with it. */
  readonly machines?: ServedMachines | undefined;
  start(place: WorkerPlace): Promise<WorkerNode>;
}

/** Which servers to run, and where. `address`, `listen` and `peers` have the meanings of the options in settings.ts. */
export interface Plan {
  readonly address: string | undefined;
  readonly listen: string | undefined;
  readonly peers: readonly string[];
  /** If set, `peers` is one DNS name, and this is the declared number of voters. */
  readonly peerCount?: number | undefined;
  /** The cluster's secret, or null if there is none. `Servers.stop` calls its `close` method. */
  readonly secret: Secret | null;
  /** The directory with certificates from an authority, in place of a secret. */
  readonly tls?: string | undefined;
  /** Whether to run on addresses other than loopback without a secret or certificates. */
  readonly insecure?: boolean | undefined;
  readonly scribe: ScribeRole | null;
  readonly worker: WorkerRole | null;
  /** The names by which error messages refer to the options. */
  readonly names: OptionNames;
  readonly log: Logger;
  /**
   * Runs the step of the start that takes the port and the directory, and may repeat it while another process holds
   * them. Without this function, such a start fails at once.
   */
  readonly whenFree?: (step: () => Promise<void>, signal: AbortSignal) => Promise<void>;
}

/**
 * Returns the host's name with a random suffix. The name alone is not unique, since two pods may have the same name.
 */
export const newWorkerId = (): string =>
  `${hostname()
    .replace(/\..*|[^\w-]/g, '')
    .slice(-40)}-${randomHex(2)}`;

/**
 * Returns the host to listen on, given the advertised host. A loopback address is used as it is. Otherwise the server
 * listens on all interfaces, because in a pod or behind NAT the advertised address may belong to no local interface.
 */
const listeningHost = (host: string): string => (isLoopback(host) ? host : host.includes(':') ? '::' : '0.0.0.0');

function listenOf({ listen }: Plan, address: string): { readonly host: string; readonly port: number } {
  const { host, port } = splitAddress(listen ?? address);
  return { host: listen === undefined ? listeningHost(host) : host, port };
}

/** Returns the DNS name that stands for all peers, or null for a fixed list. Throws BAD_OPTION. */
function peerNameOf({ address, peers, peerCount, scribe, names }: Plan): PeerName | null {
  if (peerCount === undefined) return null;
  const bad = (name: string, why: string) => new ScriptoriumError('BAD_OPTION', `${name}: ${why}`);
  const [name] = peers;
  if (name === undefined || peers.length > 1 || isIP(splitAddress(name).host) !== 0)
    throw bad(names.peerCount, `it requires that ${names.peers} is one DNS name with a port`);
  checkReachable(name, names.peers);
  if (scribe === null || address === undefined) return new PeerName(name, peerCount, () => serversAt(name));
  const { host, port } = splitAddress(address);
  if (isIP(host) === 0 || port !== splitAddress(name).port)
    throw bad(names.address, `with ${names.peerCount}, give this node's IP address and the port of ${name}`);
  return new PeerName(name, peerCount, () => serversAt(name, isIP(host)));
}

/**
 * Splits the peers into this node's scribe (`own`) and the others. `own` is absent if the node has no scribe, or the
 * scribe has no address yet. Throws BAD_OPTION if the options are inconsistent.
 */
function peersOf(plan: Plan): {
  readonly own?: Peer | undefined;
  readonly others: readonly Peer[];
  readonly name: PeerName | null;
} {
  const { address, listen, peers, secret, scribe, names } = plan;
  const bad = (name: string, why: string) => new ScriptoriumError('BAD_OPTION', `${name}: ${why}`);
  if (address !== undefined) checkReachable(address, names.address);
  const isListed = address !== undefined && peers.includes(address);
  if (scribe === null && peers.length === 0)
    throw bad(names.peers, 'it is missing; a node that runs only a worker needs the addresses of the scribes');
  if (scribe === null && isListed)
    throw bad(names.peers, `${address} runs only a worker; on every node, name only the scribes in this list`);
  if (scribe?.isSpare === true && (address === undefined || isListed || plan.peerCount !== undefined))
    throw bad(names.address, `a spare needs an address of its own, and a fixed list of ${names.peers} without it`);
  const name = peerNameOf(plan);
  const fixed = name === null ? peers : [];
  const all = peersAt(scribe === null || address === undefined || isListed ? fixed : [...fixed, address], names.peers);
  const own = scribe === null ? undefined : ownPeer(all, address ?? listen, hostname());
  if (scribe !== null && own === undefined && all.length > 0)
    throw bad(
      names.peers,
      `no peer matches this host's name, ${hostname()}; set ${names.address} to this node's own address in the list, ` +
        `or set ${names.peerCount} if one name stands for all peers`,
    );
  if (scribe !== null && own === undefined && listen !== undefined && name === null)
    throw bad(names.listen, `it requires ${names.address}`);
  const others = all.filter((peer) => peer !== own);
  const open = [...peers, address, listen].find((at) => at && !isLoopback(splitAddress(at).host));
  if (secret !== null && plan.tls !== undefined) throw bad(names.secret, `it cannot be combined with ${names.tls}`);
  if (secret === null && plan.tls === undefined && plan.insecure !== true && open !== undefined)
    throw bad(
      names.secret,
      `it is needed for ${open}; create a secret with \`openssl rand -hex 32\`, and give the same one to every node; ` +
        `or give certificates with ${names.tls}, or let anyone connect with ${names.insecure}`,
    );
  return { own, others, name };
}

/** The running scribe and worker of one node. */
export class Servers {
  /** Null while no scribe runs. A removed scribe that joins again is replaced by a new object. */
  scribe: ScribeNode | null = null;
  /** Null until the worker runs, or if the node has no worker. */
  worker: WorkerNode | null = null;
  /**
   * `host:port` at which other nodes reach these servers. For a worker without an address, empty until it starts. For a
   * scribe that has yet to find its address in DNS, the name of the peers.
   */
  address: string;
  /**
   * The TLS credentials that were made last. Until the cluster's id is known, they name no cluster. Each server that
   * starts replaces them with its own.
   */
  security: Security = LOOPBACK_ONLY;
  /** Resolves when all servers run. Rejects with the error that `failed` reports, or with CLOSED after `stop`. */
  readonly started: Promise<void>;
  /** Resolves with the cause if a server cannot start or cannot continue. The owner must then call `stop`. */
  readonly failed: Promise<unknown>;
  readonly #plan: Plan;
  readonly #peering: Peering;
  readonly #joiner: PeerWaiter;
  readonly #controller = new AbortController();
  #fail: (cause: unknown) => void = () => {};
  #hasStarted = false;
  #hasFailed = false;
  #port: SharedPort | null = null;
  /** Null for a scribe that waits for a command. `#keeping` runs it, and its successor if the scribe is restarted. */
  #joining: Joining | null = null;
  #keeping: Promise<void> | null = null;
  readonly #watches: PeriodicTask[] = [];
  /** The periodic jobs that end with the present scribe. */
  readonly #scribeWatches: PeriodicTask[] = [];
  #stopping: Promise<void> | null = null;

  /**
   * Starts the servers. Resolves when all of them run, or earlier if the start has to wait for peers. If the promise
   * rejects, nothing is left running.
   */
  static async start(plan: Plan): Promise<Servers> {
    peersOf(plan); // refuses wrong options before any file is opened
    const roles = (['scribe', 'worker'] as const).filter((role) => plan[role] !== null);
    const certificates = plan.tls === undefined ? undefined : await IssuedCertificates.open(plan.tls, roles, plan.log);
    if (plan.insecure === true && plan.secret === null && certificates === undefined)
      plan.log.warn({}, 'there are no certificates: anyone who can reach this port can read and change everything');
    const servers = new Servers(plan, certificates);
    try {
      await Promise.race([servers.started, servers.#peering.waiter.begun]);
      return servers;
    } catch (error) {
      await servers.stop().catch(() => {});
      throw error;
    }
  }

  private constructor(plan: Plan, certificates: IssuedCertificates | undefined) {
    const { own, others, name } = peersOf(plan);
    const { signal } = this.#controller;
    setMaxListeners(0, signal); // each query to a peer adds a listener
    this.#plan = plan;
    this.address = own?.address ?? plan.address ?? (plan.scribe === null ? undefined : name?.name) ?? '';
    this.#peering = new Peering({ ...plan, others, name, certificates, signal });
    this.#joiner = new PeerWaiter(plan.log, signal);
    this.failed = new Promise((resolve) => {
      this.#fail = (cause) => {
        this.#hasFailed = true;
        if (!signal.aborted) resolve(cause);
      };
    });
    this.started = this.#start(own);
    this.started.catch(this.#fail);
  }

  /**
   * Returns why the node is not ready, or null if it is ready. A rollout may wait for this: a node is not ready
   * while its lost disk or a replaced host still counts, and a spare is not while the cluster could not lose a host.
   */
  whyNotReady(): string | null {
    return this.#whyServersNotReady() ?? this.machines?.whyNotReady() ?? null;
  }

  /** The named machines that this process serves; undefined if there are none. */
  get machines(): ServedMachines | undefined {
    return this.#plan.worker?.machines;
  }

  /** Set if the node will never be ready, because the cluster contradicts its options. */
  get refusal(): Error | null {
    return this.machines?.refusal ?? null;
  }

  #whyServersNotReady(): string | null {
    if (this.#stopping !== null) return 'the node was stopped';
    const status = this.scribe?.status();
    // Lost disks are the cause behind whatever else the servers wait for.
    const lost = status?.notReady ? status.alarms?.find(({ code }) => code === LOST_QUORUM.code) : undefined;
    if (lost !== undefined) return lost.message;
    if (!this.#hasStarted) return this.#peering.waiter.why ?? 'it is starting';
    if (this.hasScribe && status === undefined) return this.#peering.waiter.why ?? 'its scribe is starting again';
    const ofScribe = status === undefined ? null : this.#joining ? this.#joining.whyNotReady(status) : status.notReady;
    const ofWorker = this.worker?.whyNotReady() ?? null;
    if (ofWorker === null)
      return ofScribe ?? (status && this.#joining?.whyRolloutWaits(status, this.worker?.summary.clusterView)) ?? null;
    return ofScribe === null || ofScribe === NO_LEADER_HEARD ? ofWorker : `${ofScribe}; the worker says: ${ofWorker}`;
  }

  /** True if this node has the role of a scribe, even if the scribe has not started yet. */
  get hasScribe(): boolean {
    return this.#plan.scribe !== null;
  }

  /** Returns TLS settings with which this node may change the members of the cluster. */
  operatorIn(clusterId: string): Promise<Security> {
    return this.#peering.securityOf({ clusterId, role: 'admin', id: 'node' });
  }

  /** Resolves with true once `holds` returns true, or with false if the servers stop or fail. */
  until(holds: () => boolean): Promise<boolean> {
    return untilHolds(holds, () => this.#hasFailed || this.#stopping !== null);
  }

  /** Aborts a start in progress, lets the worker transfer leadership, and frees the port and the directory. */
  stop(): Promise<void> {
    this.#stopping ??= this.#stop();
    return this.#stopping;
  }

  async #stop(): Promise<void> {
    if (this.#hasFailed) this.scribe?.omitGoodbye();
    this.#controller.abort(new ScriptoriumError('CLOSED', 'the node was stopped'));
    await this.started.catch(() => {});
    await this.#keeping;
    for (const watch of [...this.#watches, ...this.#scribeWatches]) watch.stop();
    const errors: unknown[] = [];
    // The workers of all shards stop side by side, because each may take long for its last snapshot.
    for (const servers of [[this.worker, this.machines], [this.scribe]])
      await Promise.all(servers.map((server) => server?.stop().catch((error) => errors.push(error))));
    this.#plan.secret?.close();
    this.#peering.certificates?.close();
    const closed = this.#port?.close();
    // Throw without waiting for the port, because a server that failed to stop may keep its connections open forever.
    if (errors.length > 0) throw errors[0];
    await closed;
  }

  get #scribes(): readonly string[] {
    return [
      ...(this.#plan.scribe === null ? [] : [this.address]),
      ...this.#peering.others.map(({ address }) => address),
    ];
  }

  /** Returns the addresses that the options name as peers now. A scribe that waits for a command declares nothing. */
  readonly #listedPeers = (): readonly string[] => (this.#plan.scribe?.isSpare === true ? [] : this.#peering.listed);

  /** Resolves the DNS name of the peers now and from then on. Returns this node's scribe, once the name includes it. */
  async #follow(name: PeerName, given: Peer | undefined): Promise<Peer | undefined> {
    const { scribe, listen, names } = this.#plan;
    const refresh = async (): Promise<void> => {
      const before = name.addresses.join();
      await name.refresh();
      if (name.addresses.join() === before || this.#stopping !== null) return;
      this.#plan.log.info({ name: name.name, addresses: name.addresses }, 'the name of the peers has new addresses');
      this.#tellScribeAddresses();
    };
    await refresh();
    this.#watches.push(new PeriodicTask(LOOK_MILLIS, refresh, this.#fail));
    if (scribe === null) return undefined;
    let own = given;
    while (own === undefined) {
      const local =
        listen !== undefined && name.addresses.includes(listen)
          ? [listen]
          : await this.#despiteShortage(async () => localAmong(name.addresses));
      const hint = `set ${names.address} to this node's own address`;
      if (local.length > 1)
        throw new ScriptoriumError('BAD_OPTION', `${names.peers}: this host has ${local.join(' and ')}; ${hint}`);
      if (local[0] !== undefined) own = peerAt(local[0]);
      else {
        const known = name.whyNotExact ?? `the name has ${name.addresses.join(', ')}`;
        await this.#peering.waiter.pause(`no address of ${name.name} belongs to this host: ${known}; wait, or ${hint}`);
      }
    }
    this.#peering.ownAddress = own.address;
    return own;
  }

  #tellScribeAddresses(): void {
    if (this.#scribes.length === 0) return;
    this.worker?.setScribeAddresses(this.#scribes);
    this.machines?.setScribeAddresses(this.#scribes);
  }

  async #start(given: Peer | undefined): Promise<void> {
    const { scribe, worker, whenFree = (step) => step() } = this.#plan;
    const { name } = this.#peering;
    const own = name === null ? given : await this.#follow(name, given);
    const run = (step: () => Promise<void>) => whenFree(() => this.#despiteShortage(step), this.#controller.signal);
    if (scribe !== null) await run(() => this.#startScribe(scribe, own));
    if (worker !== null) await run(() => this.#startWorker(worker));
    this.#proceed();
    this.#hasStarted = true;
  }

  /** Repeats a step of the start until a shortage has passed. `start` may have resolved, so no caller can. */
  #despiteShortage<T>(step: () => Promise<T>): Promise<T> {
    return retry(step, (cause) => this.#peering.waiter.pause(`the start is held up by a shortage: ${shown(cause)}`));
  }

  /** Call this between the steps of the start. Marks any wait for peers as over, and throws if the node was stopped. */
  #proceed(): void {
    this.#peering.waiter.end();
    this.#controller.signal.throwIfAborted();
  }

  async #startScribe(role: ScribeRole, given: Peer | undefined): Promise<void> {
    await role.check();
    const at = listenOf(this.#plan, given?.address ?? '127.0.0.1:0');
    const hasOwnPort = role.wantsOwnPort === true && this.#plan.worker === null && at.port !== 0;
    if (!hasOwnPort) this.#port ??= await openSharedPort(at);
    const listen = { ...at, port: this.#port?.port ?? at.port, share: this.#port?.scribe };
    const own = given ?? { scribeId: FIRST, address: addressOf(listen.host, listen.port) };
    this.address = own.address;
    await this.#runScribe(role, { ...role, own, listen }, given !== undefined);
    if (role.isSpare !== true) this.#keeping = this.#keepMembership(role, { ...role, own, listen }).catch(this.#fail);
  }

  /** Starts the scribe on its directory. If the directory is blank, first forms a cluster or prepares to join one. */
  async #runScribe(role: ScribeRole, localVolume: LocalVolume, hasAddress: boolean): Promise<void> {
    const peering = this.#peering;
    const { own, listen } = localVolume;
    const hosts = [splitAddress(own.address).host];
    this.security = await peering.securityOf(
      { clusterId: NO_CLUSTER, role: 'scribe', id: own.scribeId },
      hosts,
      peering.log,
    );
    // Keep a wiped member of an existing cluster from forming a new cluster alone. `mayBeMissed` means that this scribe
    // could be such a member, started without its peers by mistake. `form` then waits for as long as servers of an
    // existing cluster keep connecting.
    //
    // In a process without a worker, the operator can skip the wait by listing the scribe as its own peer. The wait
    // might otherwise never end: separate workers of the lost cluster keep connecting until the scribe has a new one.
    const isAlone = this.#plan.worker === null ? this.#plan.peers.length === 0 : !peering.hasOthers;
    const mayBeMissed = hasAddress && isAlone && peering.secret !== null;
    let formatted = await readVolume(role);
    const wasBlank = formatted === null;
    while (formatted === null) {
      await form(peering, localVolume, this.security, mayBeMissed);
      formatted = await readVolume(role);
    }
    // A disk that was just formatted to join a cluster has a new uuid, so it cannot be a copy. The first scribes of a
    // cluster know their members, and are still checked: their uuids come from a file, which may have been copied.
    const isNewcomer = wasBlank && formatted.configuration.scribes.length === 0;
    if (!isNewcomer) await checkOwnership(peering, localVolume, formatted);
    if (!peering.usesTls) await runWithoutSecret(peering, localVolume, formatted);
    else await takeFirstSecret(peering, localVolume, formatted);
    await signUnderNewSecret(peering, localVolume, formatted);
    const { clusterId, scribeId, storageUuid } = formatted;
    const tls = await peering.securityOf({ clusterId, role: 'scribe', id: scribeId }, hosts, peering.log);
    this.#proceed();
    const scribe = await role.start({
      ...listen,
      listedPeers: this.#listedPeers,
      peerCount: this.#plan.peerCount,
      ...(this.#plan.worker !== null && { hasWorker: true }),
      hasWorkerOf: (label) => this.machines?.states.some((state) => state.label === label) === true,
      awaitedShards: () => this.machines?.awaitedShards ?? [],
      advertise: own.address,
      tls,
      identity: { storageUuid },
      contacts: () => peering.others.map(({ address }) => address),
    });
    this.security = tls;
    this.scribe = scribe;
    void scribe.failed.then(this.#fail);
    const calls = new OutsiderCalls(peering, scribe, { ...own, storageUuid });
    const watch = (what: string, millis: number, job: () => Promise<void>) =>
      this.#scribeWatches.push(periodicJob(scribe.metrics.alarms, `the scribe cannot ${what}`, millis, job));
    watch("compare its list of peers with the cluster's members", CHECK_MILLIS, async () =>
      reportUnlisted(peering, scribe),
    );
    watch('call the peers that are no members', CALL_MILLIS, () => calls.poll());
    watch('look for lost disks and copies', LOOK_MILLIS, () => this.#lookAround(scribe, localVolume, formatted));
  }

  /** If the scribe has no leader, asks the other hosts whether its disk runs twice, or too many disks are lost. */
  async #lookAround(scribe: ScribeNode, localVolume: LocalVolume, formatted: Formatted): Promise<void> {
    const status = scribe.status();
    const hasLeader = isLed(status) || this.#joining?.isWaitingAtLeader === true;
    const found = hasLeader ? null : await survey(this.#peering, scribe.clusterId, status);
    const error = found && whyTwinWins(this.#peering, localVolume, formatted, found.met);
    if (error !== null) this.#fail(error);
    scribe.metrics.alarms.update(LOST_QUORUM, found && whyLost(found));
  }

  /**
   * Looks after the scribe's membership until the node stops. If the scribe was removed and may join again, it
   * is restarted on an emptied directory, while the worker keeps running.
   */
  async #keepMembership(role: ScribeRole, localVolume: LocalVolume): Promise<void> {
    const { signal } = this.#controller;
    while (!signal.aborted) {
      const scribe = this.scribe!;
      const { clusterId } = scribe;
      let security: Security | undefined;
      const contacts = async () => {
        security ??= await this.operatorIn(clusterId);
        return { clusterId, security, scribes: this.#scribes, workers: [] };
      };
      const { directory } = role;
      this.#joining = new Joining({ scribe, directory, contacts, waiter: this.#joiner, log: this.#plan.log });
      await this.#joining.run();
      await this.started;
      signal.throwIfAborted();
      for (const watch of this.#scribeWatches.splice(0)) watch.stop();
      this.scribe = null;
      this.#joiner.end();
      await scribe.stop();
      await this.#despiteShortage(() => this.#runScribe(role, localVolume, true));
    }
  }

  async #startWorker({ id: given, archive, startEmptyBeside, machines, start }: WorkerRole): Promise<void> {
    const peering = this.#peering;
    const id = given ?? peering.certificates?.nameOf('worker')?.id ?? this.scribe?.status().scribeId ?? newWorkerId();
    if (this.scribe === null) {
      // Open the port briefly, so that a port in use is reported now, and not after the wait for the scribes.
      if (this.address !== '') await (await openSharedPort(listenOf(this.#plan, this.address))).close();
      this.security = await peering.securityOf({ clusterId: NO_CLUSTER, role: 'worker', id });
    }
    const whyNotBegin = async (url: string): Promise<string | null> => {
      const { whyNotEmptyStart } = await import('../ops/bootstrap/earlier-clusters.ts');
      return await whyNotEmptyStart(url, startEmptyBeside, 'init --from', peering.names.startEmptyBeside);
    };
    const found = await findCluster(
      peering,
      this.scribe,
      archive === undefined ? undefined : () => whyNotBegin(archive),
    );
    const { clusterId, localHost = '' } = found;
    const listen = listenOf(this.#plan, this.address || addressOf(localHost, WORKER_PORT));
    this.address ||= addressOf(isAnyHost(listen.host) ? localHost : listen.host, listen.port);
    const tls = await peering.securityOf(
      { clusterId, role: 'worker', id },
      [splitAddress(this.address).host],
      peering.log,
    );
    this.#proceed();
    const scribes = this.#scribes;
    if (machines !== undefined) this.#port ??= await openSharedPort(listen, 'worker');
    const directory = this.#plan.scribe?.directory;
    const place = { ...listen, advertise: this.address, workerId: id, clusterId, scribes, directory };
    const ownScribe = () => this.scribe?.shortcut;
    const worker = await start({ ...place, listedPeers: this.#listedPeers, ownScribe, share: this.#port?.worker, tls });
    this.worker = worker;
    this.security = tls;
    void worker.failed.then(this.#fail);
    machines?.start({ worker, port: this.#port!, place });
    if (peering.name !== null) this.#tellScribeAddresses(); // DNS may be newer
    if (this.hasScribe) return; // a node with a disk never ends because of what its peers say
    const failure = 'the worker cannot ask its peers which cluster they belong to';
    const watch = periodicJob(worker.alarms, failure, CHECK_MILLIS, async () => {
      const error = await whyLeftBehind(peering, worker);
      if (error !== null) this.#fail(error);
    });
    this.#watches.push(watch);
  }
}
