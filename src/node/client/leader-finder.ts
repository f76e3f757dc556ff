/**
 * Keeps a client connected to the leader. The client connects to any worker that it knows. A worker that does not lead
 * refuses the request and names the leader if it can, and the client then moves to that leader or to the next worker.
 *
 * `LeaderFinder` uses four helpers in this file. `firstToAnswer` dials several workers, so that a hung worker causes
 * little delay. `KnownWorkers` remembers addresses. `StandbyConnections` keeps spare connections open for a fast
 * failover. `RelayFallback` sends requests through another worker if the leader cannot be reached directly.
 */

import { setStallAwareTimeout, systemClock } from '../../base/clock.ts';
import { isScriptoriumError, ScriptoriumError } from '../../base/errors.ts';
import { random } from '../../base/random.ts';
import { hostAndPort } from '../../net/address.ts';
import { expandNames } from '../../net/name-lookup.ts';
import {
  Connection,
  type ConnectionOptions,
  DEFAULT_RESPONSE_TIMEOUT_MILLIS,
  DIAL_MILLIS,
} from '../../net/rpc/connection.ts';
import { isRefusal } from '../../net/rpc/server-refusal.ts';
import type { Access } from '../../net/security.ts';

/** Milliseconds to avoid a worker that stopped answering, even if other workers still name it as the leader. */
const SUSPECT_MILLIS = 500;
/** Number of network round trips from opening a connection to the first answer. */
const DIAL_ROUND_TRIPS = 4;

/** The pause after no worker of a shard was found. Each refusal costs a server a handshake, so retries must be slow. */
const SEARCH_PAUSE_MILLIS = 100;

/** How the client of a shard other than 0 finds that shard's workers (machines.ts). */
export interface ShardSearch {
  /** The name by which people know the shard, such as `seats/3`. */
  readonly label: string;
  /** The workers of shard 0. A worker of the wanted shard may listen at any of these addresses. */
  contacts(): readonly string[];
  /** Begins to refresh `contacts`, and to find out whether the shard was deleted. */
  askForNews(): void;
}

export interface LeaderFinderOptions extends Omit<ConnectionOptions, 'address' | 'toldOfWorkers' | keyof Access> {
  readonly access: Access;
  /** If given, its contacts are dialled after the known workers. They get no standbys until they have accepted a link. */
  readonly search?: ShardSearch | undefined;
  /**
   * If true, the client learns the addresses of other workers. If false, the client uses only the given addresses and
   * the leader that a worker names, and gives up sooner on an attempt to connect.
   */
  readonly discover: boolean;
  /** Runs before each attempt to connect. If it rejects, the attempt fails with that error. */
  readonly beforeDial?: ((address: string, signal: AbortSignal) => Promise<void>) | undefined;
}

/** Chooses the worker to which a client sends its requests. Workers are identified by their address, as `host:port`. */
export class LeaderFinder {
  readonly #given: readonly string[];
  readonly #known: KnownWorkers;
  readonly #options: LeaderFinderOptions;
  /**
   * For each address in the client's options, and each server behind such an address: the error with which the server
   * refused the last attempt to connect, for example because of a wrong certificate or cluster. Null if it did not.
   */
  readonly #refusals: Map<string, ScriptoriumError | null>;
  readonly #standbys: StandbyConnections;
  readonly #relayFallback = new RelayFallback();
  /** The connection to the presumed leader, which may still be opening; null if the next request has to dial. */
  #current: Promise<Connection> | null = null;
  /** The open connection to the presumed leader; null while there is none. */
  #connected: Connection | null = null;
  /** The longest recent round trip in milliseconds, used to estimate how late a healthy worker may answer. */
  #roundTripMillis = 0;
  /** How many times in a row no worker could be reached. */
  #failures = 0;
  /** The address of the presumed leader, which is dialled first. */
  #target: string;
  /** True if another worker has named `#target` as the leader, and false if `#target` is only a guess. */
  #isNamed = false;
  /** The worker that most recently stopped answering, and until when it is avoided. */
  #suspect = { address: '', until: 0 };
  #hasConnected = false;
  #closed = false;

  constructor(given: readonly string[], options: LeaderFinderOptions) {
    const contacts = given.map(hostAndPort);
    this.#given = contacts;
    this.#known = new KnownWorkers(contacts);
    this.#options = options;
    this.#refusals = new Map(contacts.map((address) => [address, null]));
    this.#standbys = new StandbyConnections(this.#known, (address, signal) => this.#open(address, signal));
    this.#target = (contacts[0] ?? options.search?.contacts()[0]) as string;
  }

  get addresses(): readonly string[] {
    return this.#known.addresses;
  }

  get #candidates(): readonly string[] {
    const { search, discover } = this.#options;
    return search === undefined || !discover ? this.addresses : [...new Set([...this.addresses, ...search.contacts()])];
  }

  /** Returns a connection to the presumed leader. After an UNREACHABLE error, the next call tries another worker. */
  connection(): Promise<Connection> {
    if (this.#closed)
      return Promise.reject(new ScriptoriumError('UNREACHABLE', 'the client is closing, and contacts no more workers'));
    if (this.#current !== null) return this.#current;
    const first = this.#target;
    const isNamed = this.#isNamed;
    const others = this.#candidates.filter((address) => address !== first && !this.#isSuspect(address));
    const dialled = firstToAnswer(
      [first, ...others],
      (address, signal) => this.#reach(address, signal),
      (late) => this.#putAside(late),
      {
        ...(isNamed ? { headStartMillis: this.#busyMillis } : {}),
        ...(this.#options.discover
          ? {}
          : { dialMillis: Math.min(DIAL_MILLIS, this.#busyMillis * 2 ** this.#failures) }),
      },
    ).catch(async (error: unknown) => {
      const { search } = this.#options;
      if (search === undefined || this.#closed) throw this.#explain(error);
      search.askForNews();
      await new Promise<void>((resolve) => systemClock.setTimer(SEARCH_PAUSE_MILLIS, resolve));
      if (!isScriptoriumError(error) || error.code !== 'WRONG_SHARD') throw this.#explain(error);
      const message = `no worker that answers serves ${search.label}; start a node or a worker with this machine`;
      throw new ScriptoriumError('WRONG_SHARD', message, { cause: error });
    });
    dialled.then(
      (connection) => {
        if (this.#current !== dialled) return this.#standbys.put(connection);
        // The presumed leader did not answer in time. Avoid it for a while, even if workers still name it as leader.
        if (connection.address !== first) this.#suspectOf(first);
        if (connection.address !== first && isNamed) this.#relayFallback.missed(first);
        this.#relayFallback.reached(connection.address, connection);
        this.#connected = connection;
        this.#failures = 0;
        this.#target = connection.address;
        if (this.#closed) connection.closeWhenIdle();
        else this.#standbys.openBeside(connection.address);
        if (!connection.isOpen) this.#lost(connection.address);
      },
      () => {
        this.#failures += 1;
        if (this.#current === dialled) this.#lost(first);
      },
    );
    this.#current = dialled;
    return dialled;
  }

  /**
   * Chooses the error to report when no worker could be reached. If a server has refused the connection, for example
   * because of a wrong certificate or cluster, reporting that refusal ends the call. Reporting UNREACHABLE leads to a
   * retry. So a refusal is reported as UNREACHABLE if it may be temporary, which it may be in each of these cases:
   * - Only some addresses in the options have refused. Unrelated servers may have taken over those addresses.
   * - A certificate was refused, but this client has connected before. The certificates may be in the middle of a
   *   rotation.
   * - This client is a worker that forwards commands, and may soon learn of another leader.
   */
  #explain(error: unknown): unknown {
    const refusals = [...this.#refusals.values()];
    const cause = refusals.find(isRefusal);
    if (cause === undefined) return isRefusal(error) ? new ScriptoriumError('UNREACHABLE', error.message) : error;
    const mayPass =
      refusals.includes(null) ||
      (this.#hasConnected && cause.code === 'BAD_CERTIFICATE') ||
      this.#options.access.security?.isServer === true;
    return mayPass ? new ScriptoriumError('UNREACHABLE', cause.message, { cause }) : cause;
  }

  /** Milliseconds to wait for an answer of a leader that may be busy, before trying other workers. */
  get #busyMillis(): number {
    return (
      (this.#options.responseTimeoutMillis ?? DEFAULT_RESPONSE_TIMEOUT_MILLIS) +
      DIAL_ROUND_TRIPS * this.#roundTripMillis
    );
  }

  /** Makes a standby of a connection that opened too late. Its worker has answered, and so is no longer avoided. */
  #putAside(late: Connection): void {
    this.#trust(late.address);
    this.#standbys.put(late);
  }

  /**
   * Call this when the worker on the connection `from` has answered that it does not lead.
   * @param named - The address of the leader according to that worker, or null if it knows of none.
   * @returns True if the client switches to that leader.
   */
  moveOn(from: Connection, named: string | null): boolean {
    const leader = named === null ? null : hostAndPort(named);
    if (leader !== null) this.#learn([leader]);
    if (leader === null || leader === from.address) this.#options.search?.askForNews();
    if (from !== this.#connected) return false; // another call has already switched to another worker
    if (leader !== null && this.#relayFallback.staysWith(from, leader, this.#busyMillis)) return false;
    if (leader !== null && leader !== from.address && !this.#isSuspect(leader)) {
      this.#target = leader;
      this.#isNamed = true;
    } else this.#nextContact();
    const isDeadEnd = this.#relayFallback.isDeadEnd(from);
    if (this.#target === from.address && !isDeadEnd) return false;
    this.#current = null;
    this.#connected = null;
    if (isDeadEnd) from.closeWhenIdle();
    else this.#standbys.put(from);
    return this.#isNamed;
  }

  /**
   * Resolves with an open connection to a worker that is not among `addresses`, or with null if there is none. The client
   * stays with its worker for all other requests.
   */
  async besides(addresses: readonly string[]): Promise<Connection | null> {
    const current = await this.connection();
    return (
      [current, ...this.#standbys.all].find(({ address, isOpen }) => isOpen && !addresses.includes(address)) ?? null
    );
  }

  closeWhenIdle(): void {
    this.#closed = true;
    this.#connected?.closeWhenIdle();
    this.#standbys.closeWhenIdle();
  }

  async close(): Promise<void> {
    this.#closed = true;
    const connection = await this.#current?.catch(() => null);
    connection?.close();
    this.#standbys.close();
  }

  /**
   * Returns a connection to a worker. A standby connection must answer a ping first, because the worker may be hung.
   */
  async #reach(address: string, signal: AbortSignal): Promise<Connection> {
    const standby = this.#standbys.take(address);
    if (standby === undefined) return await this.#open(address, signal);
    try {
      await standby.answers(signal);
      return standby;
    } catch (error) {
      if (signal.aborted) {
        this.#standbys.put(standby);
        throw error;
      }
      standby.closeWhenIdle(); // the worker may have restarted, so connect again
      return await this.#open(address, signal);
    }
  }

  async #open(address: string, signal: AbortSignal): Promise<Connection> {
    const { discover, access, beforeDial, search: _, ...options } = this.#options;
    const discovery = discover ? { onWorkers: (addresses: readonly string[]) => this.#learn(addresses) } : {};
    const note = (refusal: ScriptoriumError | null): void => {
      if (this.#refusals.has(address)) this.#refusals.set(address, refusal);
    };
    const dial = () => Connection.open({ ...options, ...access, ...discovery, address, wantsWorker: true }, signal);
    const expanded = discover && this.#given.includes(address) ? this.#learnBehind(address) : null;
    const connection = await (beforeDial?.(address, signal).then(dial) ?? dial()).catch(async (error: unknown) => {
      if (isRefusal(error)) await expanded; // `#explain` must know whether other servers are behind the address
      note(isRefusal(error) ? error : null);
      throw error;
    });
    note(null);
    this.#hasConnected = true;
    this.#roundTripMillis = Math.max(connection.roundTripMillis, this.#roundTripMillis / 2);
    this.#learn([address]);
    this.#trust(address);
    this.#relayFallback.reached(address, this.#connected);
    connection.onClosed(() => {
      if (connection === this.#connected) {
        this.#lost(address);
        // `#lost` makes the client avoid this worker, which may well be healthy. So dial the worker again now. If it
        // accepts the connection, it is no longer avoided.
        if (this.#target !== address) this.#standbys.dialNow(address);
      }
      this.#standbys.ended(connection);
    });
    return connection;
  }

  /**
   * Learns the servers behind a DNS name with several addresses. A connection to the name reaches only the first server
   * that accepts it, and that server may hang, have no worker, or belong to no cluster yet.
   */
  async #learnBehind(name: string): Promise<void> {
    const servers = await expandNames([name]);
    if (servers.length === 1) return;
    this.#learn(servers);
    for (const server of servers) if (!this.#refusals.has(server)) this.#refusals.set(server, null);
    for (const server of this.#refusals.keys()) if (!this.addresses.includes(server)) this.#refusals.delete(server);
  }

  #learn(addresses: readonly string[]): void {
    if (!this.#options.discover) return;
    const added = addresses.map(hostAndPort).filter((address) => this.#known.learn(address));
    if (added.length > 0 && this.#connected !== null) this.#standbys.openBeside(this.#connected.address);
  }

  #lost(address: string): void {
    this.#current = null;
    this.#connected = null;
    this.#suspectOf(address);
    this.#nextContact();
  }

  #suspectOf(address: string): void {
    this.#suspect = { address, until: systemClock.now() + SUSPECT_MILLIS };
  }

  #trust(address: string): void {
    if (this.#isSuspect(address)) this.#suspect.until = 0;
  }

  #isSuspect(address: string): boolean {
    return address === this.#suspect.address && systemClock.now() < this.#suspect.until;
  }

  /** Makes the next known worker the target, skipping the worker that is being avoided. */
  #nextContact(): void {
    this.#isNamed = false;
    const addresses = this.#candidates;
    const after = addresses.indexOf(this.#target) + 1;
    const inTurn = [...addresses.slice(after), ...addresses.slice(0, after)];
    this.#target = inTurn.find((address) => !this.#isSuspect(address)) ?? (inTurn[0] as string);
  }
}

const HEAD_START_MILLIS = 10;

interface Timeouts {
  /** Milliseconds to wait for the first address before trying the second as well; default 10. */
  readonly headStartMillis?: number;
  /** Milliseconds after which an attempt to connect is given up; default 10000. */
  readonly dialMillis?: number;
}

/**
 * Dials addresses a few milliseconds apart (Happy Eyeballs), so that a hung server causes little delay. Resolves with
 * the first connection that opens, and passes later ones to `late`. Rejects if all attempts fail.
 */
export function firstToAnswer<T>(
  addresses: readonly string[],
  open: (address: string, signal: AbortSignal) => Promise<T>,
  late: (connection: T) => void,
  { headStartMillis = HEAD_START_MILLIS, dialMillis = DIAL_MILLIS }: Timeouts = {},
): Promise<T> {
  return new Promise((resolve, reject) => {
    let dialled = 0;
    let failed = 0;
    let over = false;
    let cancelNext = (): void => {};

    const finish = (settle: () => void): void => {
      over = true;
      cancelNext();
      settle();
    };
    const dialNext = (): void => {
      cancelNext();
      const address = addresses[dialled];
      if (over || address === undefined) return;
      const controller = new AbortController();
      dialled += 1;
      const cancelDial = setStallAwareTimeout(systemClock, dialMillis, () => controller.abort());
      cancelNext = setStallAwareTimeout(systemClock, dialled === 1 ? headStartMillis : HEAD_START_MILLIS, dialNext);
      open(address, controller.signal).then(
        (connection) => {
          cancelDial();
          if (over) return late(connection);
          finish(() => resolve(connection));
        },
        (error: unknown) => {
          cancelDial();
          if (over) return;
          failed += 1;
          if (failed === addresses.length) finish(() => reject(error));
          else dialNext();
        },
      );
    };
    dialNext();
  });
}

const MAX_LEARNED = 32;

/**
 * The addresses of workers: those in the client's options, and those that the client has learned since. The learned
 * addresses keep the client working after all workers in its options are gone.
 */
export class KnownWorkers {
  readonly #first: readonly string[];
  /** Addresses learned from workers, oldest first. An address that answers or is reported again moves to the end. */
  readonly #learned = new Set<string>();

  constructor(first: readonly string[]) {
    this.#first = [...new Set(first)];
  }

  get addresses(): readonly string[] {
    return [...this.#first, ...this.newest.filter((address) => !this.#first.includes(address))];
  }

  get newest(): readonly string[] {
    return [...this.#learned].reverse();
  }

  /** Records an address, and returns true if it is new. */
  learn(address: string): boolean {
    const isNew = !this.#learned.delete(address) && !this.#first.includes(address);
    this.#learned.add(address);
    const [oldest] = this.#learned;
    if (this.#learned.size > MAX_LEARNED && oldest !== undefined) this.#learned.delete(oldest);
    return isNew;
  }
}

const MAX_STANDBYS = 4;
/** Milliseconds that a newly connected client waits before it opens standby connections to other workers. */
const FIRST_STANDBY_MILLIS = 100;
/** Average pause in milliseconds before the client tries again to open missing standby connections. */
const STANDBY_PAUSE_MILLIS = 1_000;

type Open = (address: string, signal: AbortSignal) => Promise<Connection>;

/**
 * Keeps idle connections open to workers that do not lead. Any of them may lead next, and opening a connection takes
 * longer than an election.
 */
class StandbyConnections {
  readonly #known: KnownWorkers;
  readonly #open: Open;
  readonly #connections = new Map<string, Connection>();
  /** The address of the worker that the client is using, which needs no standby. */
  #used: string | null = null;
  #cancelOpening: (() => void) | null = null;
  readonly #dialling = new Map<string, AbortController>();
  /** Position of the next worker to try. All workers get a turn, even if some are unreachable. */
  #turn = 0;
  #closed = false;

  constructor(known: KnownWorkers, open: Open) {
    this.#known = known;
    this.#open = open;
  }

  get all(): Iterable<Connection> {
    return this.#connections.values();
  }

  take(address: string): Connection | undefined {
    const standby = this.#connections.get(address);
    this.#connections.delete(address);
    return standby;
  }

  /** Keeps a connection for later use. If enough are kept already, closes it once its requests are answered. */
  put(connection: Connection): void {
    const { address } = connection;
    const wanted = !this.#closed && connection.isOpen && this.#known.addresses.includes(address);
    if (wanted && this.#connections.size < MAX_STANDBYS && !this.#connections.has(address))
      this.#connections.set(address, connection);
    else if (this.#connections.get(address) !== connection) connection.closeWhenIdle();
  }

  ended(connection: Connection): void {
    if (this.#connections.get(connection.address) === connection) this.#connections.delete(connection.address);
    this.#openLater(STANDBY_PAUSE_MILLIS * (0.5 + random()));
  }

  /** Opens standby connections to workers other than `used`. Call this again when new workers become known. */
  openBeside(used: string): void {
    this.#used = used;
    this.#turn = 0;
    this.#cancelOpening?.();
    this.#cancelOpening = null;
    this.#openLater(FIRST_STANDBY_MILLIS);
  }

  /** Immediately tries to open a standby connection to this worker. */
  dialNow(address: string): void {
    if (!this.#closed && !this.#dialling.has(address)) void this.#dial(address);
  }

  close(): void {
    this.#end();
    for (const standby of this.#connections.values()) standby.close();
    this.#connections.clear();
  }

  closeWhenIdle(): void {
    this.#end();
    for (const standby of this.#connections.values()) standby.closeWhenIdle();
  }

  #end(): void {
    this.#closed = true;
    this.#cancelOpening?.();
    for (const dialling of this.#dialling.values()) dialling.abort();
  }

  #openLater(millis: number): void {
    if (this.#closed || this.#freeStandbys <= 0 || this.#missing.length === 0) return;
    this.#cancelOpening ??= systemClock.setTimer(millis, () => {
      this.#cancelOpening = null;
      this.#openMissing();
    });
  }

  /** Known workers without a connection, newest first, because new workers are most likely to be running. */
  get #missing(): string[] {
    const known = [...new Set([...this.#known.newest, ...this.#known.addresses])];
    return known.filter(
      (address) => address !== this.#used && !this.#connections.has(address) && !this.#dialling.has(address),
    );
  }

  get #freeStandbys(): number {
    return MAX_STANDBYS - this.#connections.size - this.#dialling.size;
  }

  #openMissing(): void {
    const missing = this.#missing;
    const dials = Math.min(this.#freeStandbys, missing.length);
    for (let count = 0; count < dials; count++)
      void this.#dial(missing[(this.#turn + count) % missing.length] as string);
    this.#turn += dials;
  }

  async #dial(address: string): Promise<void> {
    const dialling = new AbortController();
    const cancelDialling = setStallAwareTimeout(systemClock, DIAL_MILLIS, () => dialling.abort());
    this.#dialling.set(address, dialling);
    const opened = await this.#open(address, dialling.signal).catch(() => null);
    cancelDialling();
    this.#dialling.delete(address);
    if (opened !== null) this.put(opened);
    this.#openLater(STANDBY_PAUSE_MILLIS * (0.5 + random()));
  }
}

/**
 * An address such as a load balancer's may lead to several workers. If the connected worker keeps answering "not the
 * leader" for this long, the client dials the address again, in the hope of reaching another worker.
 */
const REDIAL_MILLIS = 1_000;

/**
 * Handles a leader whose own address the client cannot reach, for example from behind a load balancer or a forwarded
 * port. The client then asks the worker that it can reach to relay its requests to the leader.
 */
class RelayFallback {
  /** The address of a leader that a worker has named, but that did not answer; null if there is none. */
  #unreached: string | null = null;
  /** For each connection whose worker was asked to relay: to which leader, and when it was asked. */
  readonly #relays = new WeakMap<Connection, { readonly leader: string; readonly since: number }>();
  /**
   * For each connection: the times at which its worker first and last answered "not the leader". After a pause of at
   * least REDIAL_MILLIS between two such answers, the later answer becomes the new `first`.
   */
  readonly #refusals = new WeakMap<Connection, { readonly first: number; readonly last: number }>();

  missed(leader: string): void {
    this.#unreached = leader;
  }

  /**
   * Records that the worker at `address` is reachable, and ends relaying that is no longer needed.
   * @param used - The connection on which the client sends its requests.
   */
  reached(address: string, used: Connection | null): void {
    if (address === this.#unreached) this.#unreached = null;
    const relay = used === null ? undefined : this.#relays.get(used);
    if (used === null || relay === undefined || relay.leader === this.#unreached) return;
    this.#relays.delete(used);
    used.askToRelay(null);
  }

  /**
   * Returns true if the client should stay with `worker`, because `leader`, which that worker has named, is
   * unreachable. The first such call asks the worker to relay. Returns false if the worker still refuses requests
   * `timeoutMillis` after it was asked.
   */
  staysWith(worker: Connection, leader: string, timeoutMillis: number): boolean {
    if (leader !== this.#unreached) {
      this.#unreached = null;
      return false;
    }
    const relay = this.#relays.get(worker);
    if (relay?.leader === leader) return systemClock.now() - relay.since < timeoutMillis;
    this.#relays.set(worker, { leader, since: systemClock.now() });
    worker.askToRelay(leader);
    return true;
  }

  /**
   * Records that the worker on this connection has refused a request, because it does not lead. Returns true if the
   * client should dial the same address again, to reach another worker. That is the case if the connection goes through
   * an intermediary, such as a load balancer, and the worker has been refusing for REDIAL_MILLIS.
   */
  isDeadEnd(worker: Connection): boolean {
    if (!worker.isIndirect) return false;
    const last = systemClock.now();
    const before = this.#refusals.get(worker);
    const first = before !== undefined && last - before.last < REDIAL_MILLIS ? before.first : last;
    this.#refusals.set(worker, { first, last });
    return last - first >= REDIAL_MILLIS;
  }
}
