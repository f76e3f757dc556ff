/**
 * The connection over which a worker relays requests for clients that cannot reach the leader. The relay never resends
 * a request, and leaves that to the client. The client may resend through a relay or directly to the leader. Either
 * way, its commands take effect only once, because they carry the client's own session.
 */
import { setStallAwareTimeout, systemClock } from '../../../base/clock.ts';
import { callerKey } from '../../../net/links/client-limits.ts';
import { selectTransport } from '../../../net/links/transport/select.ts';
import { Connection, DIAL_MILLIS } from '../../../net/rpc/connection.ts';
import type { Access } from '../../../net/security.ts';

export class LeaderRelay {
  readonly #access: Access;
  #connection: Connection | null = null;
  #dialling: { readonly address: string; readonly controller: AbortController } | null = null;
  #closed = false;

  constructor(access: Access) {
    this.#access = access;
  }

  /** Returns the open connection to `address`. If there is none, dials in the background and returns null. */
  to(address: string): Connection | null {
    if (this.#connection?.address === address && this.#connection.isOpen) return this.#connection;
    if (!this.#closed && this.#dialling?.address !== address) void this.#dial(address);
    return null;
  }

  close(): void {
    this.#closed = true;
    this.#leave();
  }

  /** Stops using the current connection. It closes once idle, since a former leader may still answer open requests. */
  #leave(): void {
    this.#dialling?.controller.abort();
    this.#dialling = null;
    this.#connection?.closeWhenIdle();
    this.#connection = null;
  }

  async #dial(address: string): Promise<void> {
    this.#leave();
    const dialling = { address, controller: new AbortController() };
    this.#dialling = dialling;
    const cancel = setStallAwareTimeout(systemClock, DIAL_MILLIS, () => dialling.controller.abort());
    const opened = await this.#open(address, dialling.controller.signal).catch(() => null);
    cancel();
    if (this.#dialling !== dialling) return opened?.close();
    this.#dialling = null;
    this.#connection = opened;
  }

  async #open(address: string, signal: AbortSignal): Promise<Connection> {
    const { security } = this.#access;
    const transport = await selectTransport('ws', security); // `ws` is the only transport that can open connections
    signal.throwIfAborted();
    const identity = { role: 'client', id: 'relay', key: callerKey(security), address: null } as const;
    return await Connection.open({ ...this.#access, transport, address, identity }, signal);
  }
}
