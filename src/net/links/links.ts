/**
 * Manages all network links of one server (a scribe or a worker). This is the main file of src/net.
 *
 * A link is a WebSocket connection that carries binary frames (docs/internals/wire-format.md). A peer is another
 * server, and a client is any other caller. The server's driver tells `Links` which addresses to dial, sends protocol
 * messages through it, and is called back when links come and go and when messages arrive. `Links` keeps at most one
 * link to each peer, and closes a link on malformed input. `send` may lose messages; the protocol allows that (R15).
 *
 * A log reader is a client that reads the log from a scribe. It poses as a worker, so it is handled as a peer here.
 *
 * The rest of src/net:
 * - links/ has the parts of this class: redialling (dialer.ts), the handshake (handshaking.ts), decoding and keep-alive
 *   (peer-link.ts), authorization (permission.ts) and quotas (client-limits.ts).
 * - links/transport/ moves frames over sockets. A link is "native" if the C++ addon reads and writes its socket.
 * - rpc/ is the calling side of requests and replies, used by clients and by servers that act as clients.
 * - status/ defines the status that servers report.
 * - tls/ loads, issues and checks certificates.
 * - The files directly in src/net open TCP ports, limit their connections and resolve host names.
 */

import type { NativeLink } from '../../base/addon/addon.ts';
import { Alarms } from '../../base/alarms/alarms.ts';
import { DUPLICATE_SERVER, FAULTY_PEER, FULL_PORT, RECURRING_MILLIS, SECOND_CLUSTER } from '../../base/alarms/kinds.ts';
import type { Clock } from '../../base/clock.ts';
import { ScriptoriumError } from '../../base/errors.ts';
import type { Logger } from '../../base/log.ts';
import { schedule } from '../../base/scheduler.ts';
import type { Peer, Send } from '../../core/effects.ts';
import { MAX_FRAME_BYTES } from '../../core/limits.ts';
import { type Message, type PeerKey, scribeKey, workerKey } from '../../core/messages.ts';
import { membersOf } from '../../core/quorum.ts';
import type { Configuration, DataBlobRange, Index, ScribeMember, WorkerIdentity } from '../../core/types.ts';
import type { LinkIdentity } from '../../wire/handshake.ts';
import { encodeMessage } from '../../wire/message.ts';
import { addressOf, hostAndPort, isAnyHost } from '../address.ts';
import { ConnectionLimiter } from '../connection-limiter.ts';
import { descriptorBudget, MIN_CONNECTIONS, shardServers } from '../descriptor-budget.ts';
import { checkHost } from '../listen.ts';
import { LOOPBACK_ONLY, type Security } from '../security.ts';
import { foreignClusterIn, isFailedHandshake, isOtherSecret } from '../tls/explain.ts';
import { ClientLimits } from './client-limits.ts';
import { Dialer, type WantedState } from './dialer.ts';
import {
  type Admission,
  acceptHandshake,
  CLOSED_BY_STOP,
  dialHandshake,
  type Greeted,
  type HandshakeSide,
} from './handshaking.ts';
import { PeerLink, SWEEP_MILLIS } from './peer-link.ts';
import { checkCaller, checkServer, isOutsider, LOG_READER, type PeerRole } from './permission.ts';
import { RateLimitedLog } from './rate-limited-log.ts';
import type { TcpStatus } from './tcp-statistics.ts';
import {
  CLOSE_GOING_AWAY,
  CLOSE_GOODBYE,
  CLOSE_NORMAL,
  CLOSE_POLICY,
  CLOSE_TRY_LATER,
} from './transport/close-codes.ts';
import { SocketLink } from './transport/socket-link.ts';
import type { Link, LinkHandlers, Listener, Transport } from './transport/transport.ts';

/** Maximum number of unsent bytes on one link: eight frames of maximum size. A link with more is closed. */
const MAX_OUTBOX_BYTES = 8 * MAX_FRAME_BYTES;
const MAX_ACCEPTED_LINKS = 1024;
/**
 * A connection counts as a link only after its upgrade to WebSocket. For every eight links that the port allows, it
 * allows one extra connection that has not been upgraded yet.
 */
const UNAUTHENTICATED_SHARE = 1 / 8;
/** Our own WebSocket close code, for a link that is closed because another link reaches the same peer. */
const CLOSE_REPLACED = 4000;
/** How long an alarm about a duplicate server or cluster lasts. While the duplicate runs, the alarm is renewed. */
const DUPLICATE_MILLIS = 5 * SWEEP_MILLIS;

export interface LinksHandlers {
  /** Called when a handshake with a peer succeeds. If an older link is replaced, `linkDown` is not called first. */
  linkUp(key: PeerKey, peer: Peer): void;
  /** `hasSaidGoodbye` is true if the peer has closed the link because it was told to stop. */
  linkDown(key: PeerKey, hasSaidGoodbye: boolean): void;
  /**
   * Called for each message from a peer. The message's batches are valid only during the call, unless
   * `LinksOptions.copyFrames` is set.
   */
  message(key: PeerKey, message: Message): void;
  /** Called repeatedly while a large message from a peer is arriving, so that requests to this peer do not time out. */
  moving?(key: PeerKey): void;
  /** Called when a client has finished its handshake. Returns handlers for the client, or undefined to refuse it. */
  client(link: Link, client: LinkIdentity): LinkHandlers | undefined;
}

/** The way to a scribe in the worker's own thread, which spares both the socket and its encryption. */
export interface Shortcut {
  readonly key: PeerKey;
  /** Offers an encoded `append` to the scribe's fast path. Returns false if the frame must be sent on the link. */
  takes(frame: Uint8Array): boolean;
  /** Fills `into` with the checked bytes of the ranges, one after the other. */
  read(ranges: readonly DataBlobRange[], into: Buffer): Promise<void>;
}

export interface LinksOptions {
  readonly transport: Transport;
  /** Who may connect. By default, only processes on this host may connect. */
  readonly security?: Security | undefined;
  readonly clusterId: string;
  /** The shard that all these links belong to. Links for any other shard are refused. Absent for shard 0. */
  readonly shard?: number | undefined;
  /** The identity that this server sends in handshakes. The port in its address may be 0 until the server listens. */
  readonly identity: LinkIdentity & { readonly role: PeerRole };
  readonly log: Logger;
  /** Where alarms are raised. By default, alarms are only logged. */
  readonly alarms?: Alarms;
  readonly clock: Clock;
  /** True to copy received log batches. Needed if batches are used after the message handler has returned. */
  readonly copyFrames: boolean;
  readonly handlers: LinksHandlers;
  /** Returns the newest configuration that this server knows. With TLS, scribes that are not members are refused. */
  configuration?(): Configuration | undefined;
  /** Returns the scribe that runs in this thread, if there is one now. */
  readonly ownScribe?: (() => Shortcut | undefined) | undefined;
}

/** The connections of one server. */
export interface LinksStatus {
  /** The transport of the links that are not native: `uws`, `ws`, or `tls` (which is `ws` with certificates). */
  readonly transport: string;
  /**
   * The reason why this server cannot use native links, or null if it can. The C++ addon serves native links, and the
   * scribes' fast path needs them.
   */
  readonly nativeUnavailableReason: string | null;
  /**
   * The ids of the peers whose link to this server is not native on one end or on both. A scribe lists only workers,
   * and a worker lists only scribes.
   */
  readonly notNativeWith: readonly string[];
  /** The servers that this server has a link to, with the bytes that wait to be sent to each. */
  readonly peers: readonly {
    readonly key: PeerKey;
    readonly remote: string;
    readonly outboxBytes: number;
    /** TCP statistics of the last one to two minutes. Null if this side's transport cannot read them. */
    readonly line: TcpStatus | null;
  }[];
  /** The addresses that this server dials, each with the reason for its last failure. */
  readonly wanted: readonly {
    readonly address: string;
    readonly state: WantedState;
    readonly failure: string | null;
  }[];
  /** @internal Always empty. A leader of release 0.3.0 reads this list before it creates a machine. */
  readonly olderWorkers: readonly never[];
  /** Number of open incoming links, from both peers and clients. */
  readonly accepted: number;
  /** Number of failed handshakes, both on dialled and on accepted links. */
  readonly refusals: number;
  /** Number of links closed because the peer broke the protocol. */
  readonly violations: number;
}

/** Describes a server's transport for operators, and says why links are not native. `links` is null during start-up. */
export function describeTransport(links: LinksStatus | null): string {
  if (links === null) return 'unknown';
  const { transport, nativeUnavailableReason: whyNotNative, notNativeWith = [] } = links;
  if (whyNotNative === undefined) return transport;
  if (whyNotNative !== null) return `${transport}; replication is not native, because ${whyNotNative}`;
  const but =
    notNativeWith.length === 0
      ? ''
      : `; not with ${notNativeWith.join(', ')}: the peer offered no native link, or no file descriptor was free`;
  return `native for replication, else ${transport}${but}`;
}

/**
 * Returns a different worker in `others` that runs under the id of `worker`, or null if there is none (P14). A worker
 * with the same id and the same address does not count: it must be an earlier incarnation that has exited.
 *
 * A duplicate id is an operator's mistake. Elections stay safe: scribes vote for an incarnation, not for an id (R1).
 */
export function findDuplicate(worker: WorkerIdentity, others: Iterable<Peer>): WorkerIdentity | null {
  for (const other of others) {
    if (other.role !== 'worker' || other.identity.workerId !== worker.workerId) continue;
    const { incarnation, address } = other.identity;
    if (incarnation !== worker.incarnation && address !== worker.address) return other.identity;
  }
  return null;
}

/** Whether the text of a link's failure says that one side has rejected the other side's certificate. */
export const isRefusedCertificate = (failure: string | null | undefined): boolean =>
  failure?.startsWith('BAD_CERTIFICATE') === true;

export class Links {
  readonly #options: LinksOptions;
  readonly #alarms: Alarms;
  #identity: LinksOptions['identity'];
  readonly #peers = new Map<PeerKey, PeerLink>();
  readonly #wanted = new Map<string, Dialer>();
  readonly #maxConnections: () => number;
  readonly #accepted = new Set<Link>();
  readonly #limiter: ConnectionLimiter<Link>;
  readonly #clients: ClientLimits;
  #listener: Listener | undefined;
  #cancelSweep: () => void;
  #closed = false;
  readonly #rateLimitedLog: RateLimitedLog;
  #refusals = 0;
  #violations = 0;
  /** The number of links between a worker and a scribe that are not native. */
  #plainReplicationLinks = 0;
  /** A leader sends the same message to several peers, so the last encoded frame is kept and reused. */
  #lastMessage: Message | undefined;
  #lastFrame: Uint8Array = new Uint8Array(0);
  /** The frames of the appends that wait for `uncork`, by link; null while appends are sent at once. */
  #corked: Map<Link, Uint8Array[]> | null = null;

  constructor(options: LinksOptions) {
    this.#options = options;
    this.#alarms = options.alarms ?? new Alarms(options.log, options.clock);
    this.#identity = options.identity;
    // Work out how many connections the process's file descriptors allow. A native link needs two descriptors. If a
    // scribe and a worker share a port, each gets half of the port's descriptors. The parts shrink as shards are added.
    const descriptorsEach = options.transport.acceptsNative === true ? 2 : 1;
    const servers = options.transport.sharesPort === true ? 2 : 1;
    const wanted = descriptorsEach * MAX_ACCEPTED_LINKS * (1 + UNAUTHENTICATED_SHARE);
    const budget = descriptorBudget('links', Number.POSITIVE_INFINITY);
    this.#maxConnections = () => {
      const descriptors = Math.min(wanted, budget / (servers + shardServers()));
      return Math.max(MIN_CONNECTIONS, Math.floor(descriptors / descriptorsEach));
    };
    const maxLinks = (): number => Math.floor(this.#maxConnections() / (1 + UNAUTHENTICATED_SHARE));
    this.#limiter = new ConnectionLimiter({
      get capacity() {
        return maxLinks();
      },
      evict: (link) => link.abort(),
    });
    this.#clients = new ClientLimits(maxLinks);
    this.#rateLimitedLog = new RateLimitedLog(options.clock);
    this.#cancelSweep = this.#sweepLater();
  }

  /**
   * Opens this server's port. Rejects with PORT_IN_USE if the port is taken. Rejects with BAD_OPTION if other hosts
   * could connect without a certificate and the option `insecure` is not set (N07).
   */
  async listen(at: { readonly host: string; readonly port: number }): Promise<Listener> {
    checkHost(at.host, `this ${this.#identity.role}`, this.#options.security ?? LOOPBACK_ONLY);
    if (isAnyHost(at.host) && hostAndPort(this.#identity.address ?? '') === addressOf(at.host, at.port))
      throw new ScriptoriumError(
        'BAD_OPTION',
        `other hosts cannot reach this server at ${at.host}; specify an address to advertise`,
      );
    const maxConnections = this.#maxConnections;
    const listener = await this.#options.transport.listen({
      host: at.host,
      port: at.port,
      maxFrameBytes: MAX_FRAME_BYTES,
      maxOutboxBytes: MAX_OUTBOX_BYTES,
      get maxConnections() {
        return maxConnections();
      },
      accept: (link) => this.#accept(link),
      closed: (link) => {
        this.#accepted.delete(link);
        this.#limiter.leave(link);
        this.#clients.leave(link);
      },
      refused: (remote, error) => this.#refused(remote, error),
    });
    this.#listener = listener;
    // Advertise the listening address if the identity has no address yet, or has one with port 0. Otherwise the
    // operator has configured the address, perhaps as that of a proxy, so leave it unchanged.
    if (this.#identity.address?.endsWith(':0') !== false)
      this.#identity = { ...this.#identity, address: addressOf(at.host, listener.port) };
    return listener;
  }

  /** Sets the addresses to which this server keeps links. Dials new addresses, and closes the links to removed ones. */
  want(addresses: ReadonlySet<string>): void {
    if (this.#closed) return;
    for (const [address, wanted] of this.#wanted) {
      if (addresses.has(address)) continue;
      this.#wanted.delete(address);
      wanted.stop();
    }
    for (const address of addresses) {
      if (this.#wanted.has(address)) continue;
      this.#wanted.set(address, new Dialer(address, this.#options.clock, (wanted) => this.#dial(wanted)));
    }
  }

  /** Sends a message to a peer. Returns false if there is no open link, or if its queue is full, which closes it. */
  send(to: PeerKey, message: Message): boolean {
    this.uncork(); // this message must not overtake an append
    return this.#peers.get(to)?.link.send(this.#frameOf(message)) ?? false;
  }

  /**
   * Sends these messages in order. Like `send`, it may lose messages. If consecutive elements of `sends` carry the same
   * `append` message to different peers, one call of the addon sends it to all of those peers that have a native link.
   * A scribe in this thread gets it from memory.
   */
  sendAll(sends: readonly Send[]): void {
    for (let at = 0; at < sends.length; ) {
      const { to, message } = sends[at]!;
      if (message.kind !== 'append') {
        this.send(to, message);
        at++;
        continue;
      }
      const shortcut = this.#options.ownScribe?.();
      const links: Link[] = [];
      let ownLink: Link | undefined;
      for (; at < sends.length && sends[at]!.message === message; at++) {
        const peer = this.#peers.get(sends[at]!.to);
        if (peer === undefined) continue;
        if (peer.key === shortcut?.key) ownLink = peer.link;
        else links.push(peer.link);
      }
      // The other scribes come first, because their way is longer.
      if (links.length > 0) this.#sendAppend(links, this.#frameOf(message));
      if (ownLink !== undefined && !shortcut!.takes(this.#frameOf(message)))
        this.#sendAppend([ownLink], this.#frameOf(message));
    }
  }

  #sendAppend(links: readonly Link[], frame: Uint8Array): void {
    const corked = this.#corked;
    if (corked === null) SocketLink.sendToAll(links, frame);
    else for (const link of links) corked.set(link, [...(corked.get(link) ?? []), frame]);
  }

  /**
   * Collects the appends of `sendAll` until `uncork`, so that each scribe gets them together and stores them with one
   * fsync. Call `uncork` before returning to the event loop. Appends that were collected earlier are sent first.
   */
  cork(): void {
    this.uncork();
    this.#corked = new Map();
  }

  /** Sends the appends that were collected since `cork`, if there are any. */
  uncork(): void {
    const corked = this.#corked;
    if (corked === null) return;
    this.#corked = null;
    for (const [link, frames] of corked) SocketLink.sendTogether(link, frames);
  }

  #frameOf(message: Message): Uint8Array {
    if (this.#lastMessage !== message) {
      this.#lastFrame = encodeMessage(message);
      this.#lastMessage = message;
    }
    return this.#lastFrame;
  }

  /**
   * Tells the addon to hold back the scribes' acknowledgements until there are enough to commit an entry. The leader
   * then wakes less often. An acknowledgement is held for at most 2 ms.
   * @param quorum - How many scribes must have stored an entry to commit it. If 0, nothing is held back.
   * @param commit - The current commit index.
   */
  awaitQuorum(quorum: number, commit: Index): void {
    // Replies on links that are not native bypass the addon, so it must not wait for those scribes.
    this.#options.transport.nativeLinks?.awaitQuorum(Math.max(0, quorum - this.#plainReplicationLinks), commit);
  }

  /** Returns how many milliseconds `awaitQuorum` has delayed the message that is being delivered from peer `key`. */
  heldMillisOf(key: PeerKey): number {
    return this.#peers.get(key)?.link.heldMillis ?? 0;
  }

  /** Returns the version of the protocol on the link to a peer, or 0 if there is no link. */
  protocolOf(key: PeerKey): number {
    return this.#peers.get(key)?.protocol ?? 0;
  }

  nativeLinkTo(key: PeerKey): NativeLink | null {
    return this.#peers.get(key)?.link.native ?? null;
  }

  /**
   * True if no peer's link still refers to the memory of a sent frame, so that the memory may be reused. Native links
   * never keep such a reference, because they copy the bytes that the kernel does not accept immediately.
   */
  get isAllSent(): boolean {
    for (const { link } of this.#peers.values()) if (link.native == null && link.outboxBytes > 0) return false;
    return true;
  }

  /** Returns the address of a connected peer: the dialled address, or else the address from its handshake. */
  whereIs(key: PeerKey): string | null {
    const peer = this.#peers.get(key);
    return peer?.wanted?.address ?? peer?.listensAt ?? null;
  }

  /** Returns the peer that has answered at a dialled address, or null if there is none now. */
  leadsTo(address: string): PeerKey | null {
    return this.#wanted.get(address)?.leadsTo ?? null;
  }

  get workers(): readonly WorkerIdentity[] {
    return [...this.#peers.values()].flatMap(({ peer }) =>
      peer.role === 'worker' && peer.identity.workerId !== LOG_READER ? peer.identity : [],
    );
  }

  /**
   * Looks at the dialled addresses that this server cannot reach. If more than half of them have failed in TLS,
   * returns the reason, as BAD_CERTIFICATE or HANDSHAKE_FAILED. Otherwise returns null.
   */
  get refusal(): ScriptoriumError | null {
    const failing = [...this.#wanted.values()].filter(({ state }) => state !== 'up' && state !== 'covered');
    const refused = failing.filter(
      ({ lastFailure }) => isRefusedCertificate(lastFailure) || isFailedHandshake(lastFailure),
    );
    if (2 * refused.length <= failing.length) return null;
    const { address, lastFailure } = refused[0]!;
    const why = `${lastFailure}`.replace(/^[A-Z_]+/, address);
    if (isFailedHandshake(why)) return new ScriptoriumError('HANDSHAKE_FAILED', why);
    const remedy = isOtherSecret(why) ? '' : '; create a new certificate with `scriptorium certificate`';
    return new ScriptoriumError('BAD_CERTIFICATE', why + remedy);
  }

  /**
   * Returns the status of all links. A scribe that cannot use its fast path passes the reason as `whyNoFastPath`.
   */
  status(whyNoFastPath: string | null = null): LinksStatus {
    return {
      transport: this.#options.transport.name,
      nativeUnavailableReason: whyNoFastPath ?? this.#options.transport.nativeUnavailableReason ?? null,
      notNativeWith: this.#replicationPeers
        .filter(({ link }) => link.native == null || link.isPeerNative !== true)
        .map(({ peer }) => (peer.role === 'scribe' ? peer.scribeId : peer.identity.workerId))
        .sort(),
      peers: [...this.#peers.values()].map(({ key, link, line }) => ({
        key,
        remote: link.remote,
        outboxBytes: link.outboxBytes,
        line: line.status(),
      })),
      wanted: [...this.#wanted.values()].map(({ address, state, lastFailure }) => ({
        address,
        state,
        failure: lastFailure,
      })),
      olderWorkers: [],
      accepted: this.#accepted.size,
      refusals: this.#refusals,
      violations: this.#violations,
    };
  }

  /**
   * Closes every link and stops listening. No handler is called afterwards. May be called more than once.
   * @param saysGoodbye - Whether to tell the peers that this stop is planned.
   */
  async close(saysGoodbye = false): Promise<void> {
    this.#closed = true;
    this.#cancelSweep();
    if (saysGoodbye) for (const peer of this.#peers.values()) peer.close(CLOSE_GOODBYE, 'stopping');
    for (const wanted of this.#wanted.values()) wanted.stop();
    this.#wanted.clear();
    for (const peer of this.#peers.values()) peer.close(CLOSE_GOING_AWAY, 'closing');
    this.#peers.clear();
    for (const link of this.#accepted) link.close(CLOSE_GOING_AWAY, 'closing');
    await this.#listener?.close();
  }

  /** The links that can carry replication: those to scribes if this is a worker, and to workers if this is a scribe. */
  get #replicationPeers(): readonly PeerLink[] {
    return [...this.#peers.values()].filter(({ peer, isReader }) => peer.role !== this.#identity.role && !isReader);
  }

  #peersChanged(): void {
    this.#plainReplicationLinks = this.#replicationPeers.filter(({ link }) => link.native == null).length;
  }

  get #members(): readonly ScribeMember[] {
    const configuration = this.#options.configuration?.();
    return configuration === undefined ? [] : membersOf(configuration);
  }

  #accept(link: Link): LinkHandlers {
    if (this.#closed || !this.#limiter.enter(link)) {
      if (!this.#closed) this.#reportFull();
      if (this.#closed) link.close(CLOSE_GOING_AWAY, 'closing');
      else link.close(CLOSE_TRY_LATER, 'too many links');
      return { message: () => undefined, closed: () => undefined };
    }
    this.#accepted.add(link);
    return acceptHandshake(link, {
      ...this.#side(link.remote),
      admit: (_link, greeted) => {
        const admission = this.#admit(link, greeted);
        this.#limiter.admit(link);
        return admission;
      },
    });
  }

  /** Decides whether to serve a caller whose handshake message is valid. Throws a ScriptoriumError to refuse it. */
  #admit(link: Link, greeted: Greeted): Admission {
    const { identity: other } = greeted;
    checkCaller(link.certified, other, this.#members);
    const isReader = other.role === 'worker' && other.id === LOG_READER;
    if (isReader && this.#identity.role === 'worker')
      throw new ScriptoriumError('HANDSHAKE_FAILED', 'a worker does not store the log; read it from a scribe');
    if (isReader || other.role === 'client') this.#clients.enter(link, other.key, this.#limiter.admitted + 1);
    if (other.role !== 'client') return this.#admitPeer(link, greeted, null);
    if (link.certified?.role === 'scribe') link.isOutsider = () => isOutsider(link.certified, this.#members);
    const handlers = this.#options.handlers.client(link, other);
    if (handlers === undefined) {
      throw new ScriptoriumError('HANDSHAKE_FAILED', `this ${this.#identity.role} serves no clients`);
    }
    return { handlers, begin: () => undefined };
  }

  #dial(wanted: Dialer): () => void {
    let peer: PeerLink | undefined;
    const giveUp = this.#options.transport.dial({
      address: wanted.address,
      shard: this.#options.shard,
      maxFrameBytes: MAX_FRAME_BYTES,
      maxOutboxBytes: MAX_OUTBOX_BYTES,
      failed: (reason, isRefused) => {
        const code = isRefused === true ? 'BAD_CERTIFICATE' : isFailedHandshake(reason) ? 'HANDSHAKE_FAILED' : null;
        if (code === null) wanted.ended(reason);
        else this.#refused(wanted.address, new ScriptoriumError(code, reason), wanted);
      },
      opened: (link) =>
        dialHandshake(link, {
          ...this.#side(wanted.address, wanted),
          admit: (_link, greeted) => {
            checkServer(link.certified, greeted.identity, this.#members);
            const admission = this.#admitPeer(link, greeted, wanted);
            peer = admission.handlers;
            return admission;
          },
        }),
    });
    return () => (peer === undefined ? giveUp() : peer.close(CLOSE_NORMAL, 'no longer wanted'));
  }

  #side(remote: string, wanted?: Dialer): Omit<HandshakeSide, 'admit'> {
    return {
      clock: this.#options.clock,
      clusterId: this.#options.clusterId,
      shard: this.#options.shard,
      identity: this.#identity,
      refused: (error) => this.#refused(remote, error, wanted),
    };
  }

  /** Counts and logs a failed handshake. `wanted` is the link's dialler, or undefined if the link was accepted. */
  #refused(remote: string, error: ScriptoriumError, wanted?: Dialer): void {
    if (this.#closed) return;
    this.#refusals += 1;
    if (wanted === undefined && error.code === 'OVERLOADED') this.#reportFull(error);
    if (wanted === undefined) this.#reportIfMissed(foreignClusterIn(error));
    const why = `${error.code}: ${error.message}`;
    const isNew = wanted?.ended(why) ?? true;
    const shouldReport = isNew && this.#rateLimitedLog.shouldReport(`${wanted?.address ?? hostOf(remote)} ${why}`);
    const fields = { remote, code: error.code, reason: error.message };
    // Do not warn if an incoming connection closes before the handshake. Cancelled clients and port checks do that too.
    const hasLeft = wanted === undefined && error.code === 'HANDSHAKE_FAILED' && !isFailedHandshake(why);
    // Nor is it a fault if the other side stops just as it is dialled.
    const hasStopped = error.message.startsWith(CLOSED_BY_STOP);
    // The servers of a new shard start at different moments, so they dial each other before all of them serve it.
    if (hasLeft || hasStopped || error.code === 'WRONG_SHARD') this.#options.log.debug(fields, 'handshake failed');
    else if (shouldReport) this.#options.log.warn(fields, 'handshake failed');
  }

  /**
   * Raises an alarm if this server seems to have formed a second cluster by mistake. A member that loses both its disk
   * and its list of peers bootstraps a new cluster with a single scribe, while the servers of its old cluster still
   * dial it.
   * @param callers The cluster id in a refused caller's certificate. Null unless that certificate belongs to a server
   * of another cluster.
   */
  #reportIfMissed(callers: string | null): void {
    if (callers === null || this.#options.configuration?.()?.scribes.length !== 1) return;
    const what = `it forms a cluster by itself, but servers of the cluster ${callers} are connecting to its address`;
    this.#alarms.raise(SECOND_CLUSTER, what, { forMillis: DUPLICATE_MILLIS });
  }

  #reportFull(cause?: ScriptoriumError): void {
    this.#alarms.raise(FULL_PORT, 'its port has reached the limit on links', { cause, forMillis: RECURRING_MILLIS });
  }

  #admitPeer(link: Link, greeted: Greeted, wanted: Dialer | null): { readonly handlers: PeerLink; begin(): void } {
    const { identity: other, protocol } = greeted;
    const { clock, copyFrames, handlers, log } = this.#options;
    const peer = new PeerLink({
      ...identifyPeer(other),
      link,
      wanted,
      clock,
      listensAt: other.address,
      protocol,
      copyFrames,
      ownRole: this.#identity.role,
      message: (from, message) => handlers.message(from.key, message),
      moving: (from) => handlers.moving?.(from.key),
      violated: (from, { code, message }) => {
        this.#violations += 1;
        if (this.#rateLimitedLog.shouldReport(`${from.key} ${code}: ${message}`))
          log.warn({ peer: from.key, remote: link.remote, code, reason: message }, 'protocol violation');
        if (!from.isReader)
          this.#alarms.raise(FAULTY_PEER, `${other.role} ${other.id} has broken the protocol`, {
            key: other.id,
            cause: message,
            forMillis: RECURRING_MILLIS,
          });
      },
      ended: (from, code, reason) => this.#ended(from, code, reason),
    });
    return { handlers: peer, begin: () => this.#up(peer) };
  }

  /** Makes `peer` the current link to its server after the handshake, unless an existing link takes precedence. */
  #up(peer: PeerLink): void {
    peer.wanted?.up(peer.key);
    const older = this.#peers.get(peer.key);
    if (older !== undefined && this.#isCopy(peer, older)) {
      peer.close(CLOSE_REPLACED, `a copy of this scribe is already running at ${older.listensAt}`);
      return;
    }
    if (older !== undefined && this.#staysOver(older, peer)) {
      peer.close(CLOSE_REPLACED, 'the link in the opposite direction is used instead');
      return;
    }
    this.#peers.set(peer.key, peer);
    this.#peersChanged();
    older?.close(CLOSE_REPLACED, 'a newer link took its place');
    this.#reportDuplicate(peer.peer);
    this.#options.handlers.linkUp(peer.key, peer.peer);
  }

  /**
   * Returns true, and raises an alarm, if the existing link `older` and the new link `newcomer` lead to two live
   * scribes that run on copies of one directory. The caller must then refuse the new link. Both scribes have the same
   * storage uuid and count as one member, so that member could vote twice (R26).
   */
  #isCopy(newcomer: PeerLink, older: PeerLink): boolean {
    if (newcomer.peer.role !== 'scribe' || newcomer.listensAt === older.listensAt || !older.isAlive) return false;
    const { scribeId, storageUuid } = newcomer.peer;
    const what =
      `two scribes run on copies of one directory: ${scribeId} at ${older.listensAt} ` +
      `and at ${newcomer.listensAt}; the second is refused`;
    this.#alarms.raise(DUPLICATE_SERVER, what, { key: storageUuid, forMillis: DUPLICATE_MILLIS });
    return true;
  }

  #reportDuplicate(newcomer: Peer): void {
    if (newcomer.role !== 'worker' || newcomer.identity.workerId === LOG_READER) return;
    const own = identifyPeer(this.#identity).peer;
    const duplicate = findDuplicate(newcomer.identity, [own, ...[...this.#peers.values()].map(({ peer }) => peer)]);
    if (duplicate === null) return;
    const { workerId, address } = newcomer.identity;
    const what = `two workers run under one id: ${workerId} at ${duplicate.address} and at ${address}`;
    this.#alarms.raise(DUPLICATE_SERVER, what, { key: workerId, forMillis: DUPLICATE_MILLIS });
  }

  /**
   * Returns whether to keep the older of two links to the same peer. Normally the newer link is kept, because the older
   * link may be dead. But if two servers have dialled each other at about the same time, they must agree on one link.
   * Both then keep the link that was dialled by the server with the smaller key.
   */
  #staysOver(older: PeerLink, newer: PeerLink): boolean {
    const cross = (older.wanted === null) !== (newer.wanted === null);
    if (!cross || !older.isFresh) return false;
    const ownKey = this.#identity.role === 'scribe' ? scribeKey(this.#identity.key) : workerKey(this.#identity.key);
    return older.wanted === null ? older.key < ownKey : ownKey < older.key;
  }

  #ended(peer: PeerLink, code: number, reason: string): void {
    const wasCurrent = this.#peers.get(peer.key) === peer;
    if (wasCurrent) this.#peers.delete(peer.key);
    this.#peersChanged();
    if (this.#closed) return;
    // A link to a twin of this scribe does not show what answers at this address, so the address is dialled again.
    const isCovered = code === CLOSE_REPLACED && this.#peers.get(peer.key)?.listensAt === peer.listensAt;
    if (isCovered) peer.wanted?.covered(peer.key);
    else peer.wanted?.ended(`closed: ${code} ${reason}`);
    if (!wasCurrent) return;
    for (const wanted of this.#wanted.values()) wanted.peerGone(peer.key);
    this.#options.handlers.linkDown(peer.key, code === CLOSE_GOODBYE);
  }

  /**
   * Schedules the periodic check of all links. It looks for silent peers, duplicate workers, exceeded client quotas
   * and scribes that are no longer members.
   */
  #sweepLater(): () => void {
    return schedule(this.#options.clock, SWEEP_MILLIS, () => {
      this.#cancelSweep = this.#sweepLater();
      for (const peer of this.#peers.values()) {
        this.#reportDuplicate(peer.peer);
        peer.sweep();
      }
      this.#clients.sweep();
      const members = this.#members;
      for (const link of this.#accepted)
        if (isOutsider(link.certified, members))
          link.close(CLOSE_POLICY, 'FORBIDDEN: this scribe is not a member any more');
    });
  }
}

/** Returns the host of `host:port`. Callers are identified by host, because their ports change with each connection. */
const hostOf = (remote: string): string => remote.slice(0, remote.lastIndexOf(':'));

function identifyPeer(other: LinkIdentity): { key: PeerKey; peer: Peer } {
  const { role, id, key, address } = other;
  if (role === 'scribe') return { key: scribeKey(key), peer: { role, storageUuid: key, scribeId: id } };
  if (role === 'client') throw new ScriptoriumError('HANDSHAKE_FAILED', 'a client cannot be a peer');
  if (address === null) throw new ScriptoriumError('HANDSHAKE_FAILED', "a worker's handshake must include its address");
  // A log reader is a client that poses as a worker in its handshake (see permission.ts). Prefix its key, so that its
  // link cannot replace a real worker's link.
  return {
    key: workerKey(id === LOG_READER ? `${LOG_READER}:${key}` : key),
    peer: { role, identity: { workerId: id, incarnation: key, address } },
  };
}
