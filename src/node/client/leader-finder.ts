/** Finds the leader for a client. A worker that does not lead names the leader, or the client tries the next worker. */

import { systemClock } from '../../base/clock.ts';
import { ScriptoriumError } from '../../base/errors.ts';
import {
  Connection,
  type ConnectionOptions,
  DEFAULT_RESPONSE_TIMEOUT_MILLIS,
  DIAL_MILLIS,
  isRefusal,
} from '../../net/rpc/connection.ts';
import type { Access } from '../../net/security.ts';
import { Detours } from './detours.ts';
import { firstToAnswer } from './first-to-answer.ts';
import { KnownWorkers } from './known-workers.ts';
import { Spares } from './spares.ts';

/** Milliseconds to avoid a worker that stopped answering, even if other workers still name it as the leader. */
const SUSPECT_MILLIS = 500;
/** Number of network round trips from opening a connection to the first answer. */
const DIAL_ROUND_TRIPS = 4;

export interface LeaderFinderOptions extends Omit<ConnectionOptions, 'address' | 'toldOfWorkers' | keyof Access> {
  readonly access: Access;
  /** True: learn the addresses of other workers. False: fail sooner, so that the caller can try newer addresses. */
  readonly discover: boolean;
}

export class LeaderFinder {
  readonly #known: KnownWorkers;
  readonly #options: LeaderFinderOptions;
  /** For each address that the caller gave: how it turned this client away at the last attempt, or null. */
  readonly #refusals: Map<string, ScriptoriumError | null>;
  readonly #spares: Spares;
  readonly #detours = new Detours();
  #current: Promise<Connection> | null = null;
  /** The open connection to the presumed leader; null while there is none. */
  #connected: Connection | null = null;
  /** The longest recent round trip in milliseconds, used to estimate how late a healthy worker may answer. */
  #roundTripMillis = 0;
  #failures = 0;
  #target: string;
  /** True if another worker named `#target` as the leader. `#target` is the address to connect to. */
  #isNamed = false;
  #suspect = { address: '', until: 0 };
  #hasConnected = false;
  #closed = false;

  constructor(contacts: readonly string[], options: LeaderFinderOptions) {
    this.#known = new KnownWorkers(contacts);
    this.#options = options;
    this.#refusals = new Map(contacts.map((address) => [address, null]));
    this.#spares = new Spares(this.#known, (address, signal) => this.#open(address, signal));
    this.#target = contacts[0] as string;
  }

  get addresses(): readonly string[] {
    return this.#known.addresses;
  }

  /** Returns a connection to the presumed leader. After an UNREACHABLE error, the next call tries another worker. */
  connection(): Promise<Connection> {
    if (this.#closed) return Promise.reject(new ScriptoriumError('UNREACHABLE', 'the client asks nobody any more'));
    if (this.#current !== null) return this.#current;
    const first = this.#target;
    const isNamed = this.#isNamed;
    const others = this.#known.addresses.filter((it) => it !== first && !this.#isSuspect(it));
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
    ).catch((error: unknown) => {
      throw this.#explain(error);
    });
    dialled.then(
      (connection) => {
        if (this.#current !== dialled) return this.#spares.put(connection);
        // The presumed leader did not answer in time. Avoid it for a while, even if workers still name it as leader.
        if (connection.address !== first) this.#suspectOf(first);
        if (connection.address !== first && isNamed) this.#detours.missed(first);
        this.#detours.reached(connection.address, connection);
        this.#connected = connection;
        this.#failures = 0;
        this.#target = connection.address;
        if (this.#closed) connection.closeWhenIdle();
        else this.#spares.standBy(connection.address);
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
   * Why nobody was reached. A refusal ends a call at once only if all given addresses refuse: a single one, and any that was
   * learned, may have a new owner. Certificates that have worked may just be being replaced, and a worker that
   * forwards commands may hear of another leader.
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

  /** Another connection opened first, so keep this one as a spare. Its worker is alive: do not treat it as failed. */
  #putAside(late: Connection): void {
    this.#trust(late.address);
    this.#spares.put(late);
  }

  /** Call this when the worker on connection `from` does not lead. Returns true if the client switches to `leader`. */
  moveOn(from: Connection, leader: string | null): boolean {
    if (leader !== null) this.#learn([leader]);
    if (from !== this.#connected) return false; // another call has already switched to another worker
    if (leader !== null && this.#detours.staysWith(from, leader, this.#busyMillis)) return false;
    if (leader !== null && leader !== from.address && !this.#isSuspect(leader)) {
      this.#target = leader;
      this.#isNamed = true;
    } else this.#nextContact();
    const isDeadEnd = this.#detours.isDeadEnd(from);
    if (this.#target === from.address && !isDeadEnd) return false;
    this.#current = null;
    this.#connected = null;
    if (isDeadEnd) from.closeWhenIdle();
    else this.#spares.put(from);
    return this.#isNamed;
  }

  closeWhenIdle(): void {
    this.#closed = true;
    this.#connected?.closeWhenIdle();
    this.#spares.closeWhenIdle();
  }

  async close(): Promise<void> {
    this.#closed = true;
    const connection = await this.#current?.catch(() => null);
    connection?.close();
    this.#spares.close();
  }

  /** Return a connection to a worker. A spare connection must answer a ping first, because the worker may hang. */
  async #reach(address: string, signal: AbortSignal): Promise<Connection> {
    const spare = this.#spares.take(address);
    if (spare === undefined) return await this.#open(address, signal);
    try {
      await spare.answers(signal);
      return spare;
    } catch (error) {
      if (signal.aborted) {
        this.#spares.put(spare);
        throw error;
      }
      spare.closeWhenIdle(); // the worker may have restarted, so connect again
      return await this.#open(address, signal);
    }
  }

  async #open(address: string, signal: AbortSignal): Promise<Connection> {
    const { discover, access, ...options } = this.#options;
    const told = discover ? { toldOfWorkers: (addresses: readonly string[]) => this.#learn(addresses) } : {};
    const note = (refusal: ScriptoriumError | null): void => {
      if (this.#refusals.has(address)) this.#refusals.set(address, refusal);
    };
    const connection = await Connection.open({ ...options, ...access, ...told, address }, signal).catch(
      (error: unknown) => {
        note(isRefusal(error) ? error : null);
        throw error;
      },
    );
    note(null);
    this.#hasConnected = true;
    this.#roundTripMillis = Math.max(connection.roundTripMillis, this.#roundTripMillis / 2);
    this.#learn([address]);
    this.#trust(address);
    this.#detours.reached(address, this.#connected);
    connection.onClosed(() => {
      if (connection === this.#connected) {
        this.#lost(address);
        // Perhaps only the connection has ended. If the worker answers a new one, the client need not avoid it.
        if (this.#target !== address) this.#spares.dialNow(address);
      }
      this.#spares.ended(connection);
    });
    return connection;
  }

  #learn(addresses: readonly string[]): void {
    if (!this.#options.discover) return;
    const added = addresses.filter((address) => this.#known.learn(address));
    if (added.length > 0 && this.#connected !== null) this.#spares.standBy(this.#connected.address);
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

  #nextContact(): void {
    this.#isNamed = false;
    const { addresses } = this.#known;
    const after = addresses.indexOf(this.#target) + 1;
    const inTurn = [...addresses.slice(after), ...addresses.slice(0, after)];
    this.#target = inTurn.find((address) => !this.#isSuspect(address)) ?? (inTurn[0] as string);
  }
}
