/**
 * Keeps a link to one address open, by dialling again whenever an attempt fails or the link ends. Retries back off
 * exponentially with jitter, so that many servers do not reconnect at the same moment (N12).
 */

import type { Clock } from '../../base/clock.ts';
import { random } from '../../base/random.ts';
import type { PeerKey } from '../../core/messages.ts';

const FIRST_BACKOFF_MILLIS = 20;
const MAX_BACKOFF_MILLIS = 1000;
/** If a link breaks after it has lasted at least this long, the backoff is reset, and the first retry is immediate. */
const SETTLED_MILLIS = 1000;

/**
 * The state of a link that this server dials. `waiting` is the pause before a retry. `covered` means that dialling is
 * suspended, because another link already reaches the same peer.
 */
export type WantedState = 'dialling' | 'up' | 'waiting' | 'covered';

/** Starts one attempt to connect. The returned function cancels the attempt or closes the link. */
export type Attempt = (wanted: Dialer) => () => void;

export class Dialer {
  readonly address: string;
  readonly #clock: Clock;
  readonly #attempt: Attempt;
  #state: WantedState = 'waiting';
  #stopped = false;
  /** Cancels whatever is in progress: the retry timer, the attempt to connect, or the open link. */
  #giveUp: () => void = () => undefined;
  #failures = 0;
  #upAt = 0;
  #coveredBy: PeerKey | undefined;
  #leadsTo: PeerKey | null = null;
  #lastFailure: string | null = null;

  constructor(address: string, clock: Clock, attempt: Attempt) {
    this.address = address;
    this.#clock = clock;
    this.#attempt = attempt;
    this.#dial();
  }

  get state(): WantedState {
    return this.#state;
  }

  get lastFailure(): string | null {
    return this.#lastFailure;
  }

  /** The peer that has answered at `address`. Null if no peer answers there now. */
  get leadsTo(): PeerKey | null {
    return this.#leadsTo;
  }

  /** Called when the handshake with the peer `by` has succeeded. */
  up(by: PeerKey): void {
    this.#state = 'up';
    this.#leadsTo = by;
    this.#upAt = this.#clock.now();
  }

  /** Called when connecting has failed or the link has ended. Returns true if `reason` is new and should be logged. */
  ended(reason: string): boolean {
    if (this.#stopped) return false;
    if (this.#state === 'up' && this.#clock.now() - this.#upAt >= SETTLED_MILLIS) this.#failures = 0;
    const shouldReport = reason !== this.#lastFailure;
    this.#lastFailure = reason;
    this.#dialLater();
    return shouldReport;
  }

  /** Called when another link to the peer `by` has replaced this dialler's link. Suspends dialling. */
  covered(by: PeerKey): void {
    if (this.#stopped) return;
    this.#state = 'covered';
    this.#coveredBy = by;
  }

  /** Called when the link to the peer `key` is lost. Resumes dialling if it was suspended because of that link. */
  peerGone(key: PeerKey): void {
    if (this.#stopped || this.#state !== 'covered' || this.#coveredBy !== key) return;
    this.#dialLater();
  }

  stop(): void {
    this.#stopped = true;
    this.#giveUp();
  }

  #dialLater(): void {
    this.#state = 'waiting';
    this.#leadsTo = null;
    const ceiling = Math.min(MAX_BACKOFF_MILLIS, FIRST_BACKOFF_MILLIS * 2 ** (this.#failures - 1));
    const delay = this.#failures === 0 ? 0 : ceiling * (0.5 + random() / 2);
    this.#failures += 1;
    this.#giveUp = this.#clock.setTimer(delay, () => this.#dial());
  }

  #dial(): void {
    this.#state = 'dialling';
    this.#giveUp = this.#attempt(this);
  }
}
