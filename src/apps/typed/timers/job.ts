/**
 * The leader's job of bringing the time into a quiet log when a timer is due. The state machine decides what fires, so a
 * deposed leader, or two entries for one timer, do no harm.
 */
import type { Clock } from '../../../base/clock.ts';
import { WakeTimer } from '../../../base/wake-timer.ts';
import { FULL_SHARE } from '../../../core/limits.ts';
import type { TimerFigures } from '../../../core/types.ts';
import type { TimersStatus } from '../../../net/status/status.ts';
import type { LogService } from '../../../node/client/log-service.ts';
import { decodeFired, FIRE_TIMERS } from './format.ts';

/** The logged clock follows the system clock, which may be set forward during a sleep. */
const MAX_SLEEP_MILLIS = 10_000;
const RETRY_MILLIS = 250;
/** Timers often free memory, so they fire when it is full. But they may also fill it, so they stop well before its end. */
const MAX_MEMORY_SHARE = FULL_SHARE + (1 - FULL_SHARE) / 3;
/** Each entry fires a bounded number of timers, so a backlog gets many entries at once. */
const ENTRIES_FOR_BACKLOG = 16;

const FIRE = Uint8Array.of(FIRE_TIMERS);

export interface TimerHost {
  readonly service: Pick<LogService, 'proposeBatch'>;
  /** As of the last entry that this worker has applied. Null if its state machine has no timers. */
  timers(): TimerFigures | null;
  leads(): boolean;
  /** The timestamp that a new entry would get. */
  loggedMillis(): number;
  memoryShare(): number;
}

export class TimerJob {
  readonly #host: TimerHost;
  readonly #clock: Clock;
  readonly #timer: WakeTimer;
  #isFiring = false;
  #hasBacklog = false;
  #failure: { readonly message: string; readonly retryAt: number } | null = null;

  constructor(host: TimerHost, clock: Clock) {
    this.#host = host;
    this.#clock = clock;
    this.#timer = new WakeTimer(clock, () => void this.#wake());
  }

  get status(): TimersStatus | null {
    const figures = this.#host.timers();
    if (figures === null) return null;
    const lateMillis = Math.max(0, -(this.#millisLeft() ?? 0));
    return { ...figures, lateMillis, firingError: lateMillis > 0 ? (this.#failure?.message ?? null) : null };
  }

  /** Called when entries were applied. A new leader applies one of its own first, so it needs no other call. */
  schedule(): void {
    const left = this.#isFiring ? null : this.#millisLeft();
    if (left === null) return;
    this.#timer.want(Math.max(this.#clock.now() + Math.min(left, MAX_SLEEP_MILLIS), this.#failure?.retryAt ?? 0));
  }

  stop(): void {
    this.#timer.stop();
  }

  /** Null if there is nothing that this worker has to fire. */
  #millisLeft(): number | null {
    const next = this.#host.timers()?.nextMillis ?? null;
    return next === null || !this.#host.leads() ? null : next - this.#host.loggedMillis();
  }

  async #wake(): Promise<void> {
    this.#isFiring = true;
    try {
      if ((this.#millisLeft() ?? 1) <= 0) await this.#fire();
      this.#failure = null;
    } catch (error) {
      this.#failure = { message: (error as Error).message, retryAt: this.#clock.now() + RETRY_MILLIS };
    }
    this.#isFiring = false;
    this.schedule();
  }

  async #fire(): Promise<void> {
    const share = this.#host.memoryShare();
    const evenIfFull = share >= FULL_SHARE && share < MAX_MEMORY_SHARE;
    const entries = Array.from({ length: this.#hasBacklog && !evenIfFull ? ENTRIES_FOR_BACKLOG : 1 }, () => FIRE);
    const last = (await this.#host.service.proposeBatch(entries, { evenIfFull })).results.at(-1);
    if (!(last instanceof Uint8Array)) throw last;
    const { nowMillis, nextMillis } = decodeFired(last);
    this.#hasBacklog = nextMillis !== null && nextMillis < nowMillis;
  }
}
