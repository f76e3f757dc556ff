/**
 * Asks other servers for their status again and again, over links that stay open: each new link with TLS would hold up
 * a leader's writes for some milliseconds. A server that is silent must never delay what is learned of the others.
 */
import { type Clock, systemClock } from '../../base/clock.ts';
import type { Access } from '../security.ts';
import type { ScribeStatus, WorkerStatus } from '../status/status.ts';
import type { Connection } from './connection.ts';
import { connectTo, isScribe, statusOver } from './status-queries.ts';

/** New links are opened this long apart, so that writes never wait for several handshakes in a row. */
const APART_MILLIS = 50;
/** An answer that takes longer is not waited for. The next poll gets it. */
const WAIT_MILLIS = 500;
/** After so long without a question, a link is closed and its late answer is forgotten. */
const IDLE_MILLIS = 15_000;

type Status = ScribeStatus | WorkerStatus;

export interface PeerAnswer<Kind> {
  readonly address: string;
  readonly status: Kind;
}

interface Peer {
  link: Connection | null;
  /** Null unless a question is under way. Resolves when it has ended or is late. */
  asking: Promise<void> | null;
  /** The last answer; null if a question has failed or become late since. */
  status: Status | null;
  /** True if the last question failed or was late. Such a peer is asked, but not waited for. */
  isSilent: boolean;
  cancelIdle(): void;
}

export class PeerStatus {
  readonly #access: Access;
  readonly #clock: Pick<Clock, 'setTimer'>;
  readonly #peers = new Map<string, Peer>();
  #isClosed = false;

  constructor(access: Access, clock: Pick<Clock, 'setTimer'> = systemClock) {
    this.#access = access;
    this.#clock = clock;
  }

  /** The scribes that answer at these addresses. The answer of a slow one is that to the poll before. */
  async scribes(addresses: readonly string[]): Promise<PeerAnswer<ScribeStatus>[]> {
    const answers = await this.#poll(addresses);
    return answers.flatMap(({ address, status }) => (isScribe(status) ? { address, status } : []));
  }

  /** Like `scribes`. */
  async workers(addresses: readonly string[]): Promise<PeerAnswer<WorkerStatus>[]> {
    const answers = await this.#poll(addresses);
    return answers.flatMap(({ address, status }) => (isScribe(status) ? [] : { address, status }));
  }

  /** Closes all links, also those that are still being opened. Later polls get no answers. */
  close(): void {
    this.#isClosed = true;
    for (const address of [...this.#peers.keys()]) this.#forget(address);
  }

  async #poll(addresses: readonly string[]): Promise<PeerAnswer<Status>[]> {
    if (this.#isClosed) return [];
    const peers = [...new Set(addresses)].map((address) => ({ address, peer: this.#peer(address) }));
    let opened = 0;
    for (const { address, peer } of peers)
      peer.asking ??= this.#ask(address, peer, peer.link?.isOpen === true ? 0 : APART_MILLIS * opened++);
    await Promise.all(peers.map(({ peer }) => (peer.isSilent ? null : peer.asking)));
    return peers.flatMap(({ address, peer: { status } }) => (status === null ? [] : { address, status }));
  }

  #peer(address: string): Peer {
    const peer = this.#peers.get(address) ?? {
      link: null,
      asking: null,
      status: null,
      isSilent: false,
      cancelIdle() {},
    };
    this.#peers.set(address, peer);
    peer.cancelIdle();
    peer.cancelIdle = this.#clock.setTimer(IDLE_MILLIS, () => this.#forget(address));
    return peer;
  }

  #ask(address: string, peer: Peer, afterMillis: number): Promise<void> {
    return new Promise((resolve) => {
      let isLate = false;
      const cancel = this.#clock.setTimer(afterMillis + WAIT_MILLIS, () => {
        isLate = true;
        Object.assign(peer, { status: null, isSilent: true });
        resolve();
      });
      const end = (status: Status | null): void => {
        cancel();
        Object.assign(peer, { status, asking: null, isSilent: isLate || status === null });
        resolve();
      };
      this.#statusOf(address, peer, afterMillis).then(end, () => end(null));
    });
  }

  async #statusOf(address: string, peer: Peer, afterMillis: number): Promise<Status | null> {
    const isWanted = (): boolean => this.#peers.get(address) === peer;
    if (afterMillis > 0) await new Promise<void>((resolve) => void this.#clock.setTimer(afterMillis, resolve));
    if (!isWanted()) return null;
    if (peer.link?.isOpen !== true) peer.link = await connectTo(address, this.#access);
    if (isWanted()) return await statusOver(peer.link);
    peer.link.close();
    return null;
  }

  #forget(address: string): void {
    const peer = this.#peers.get(address);
    this.#peers.delete(address);
    peer?.cancelIdle();
    peer?.link?.close();
  }
}
