/**
 * The base class of the simulated scribe and worker processes. It provides links, a drifting clock and pauses, and
 * delivers one event at a time. It makes no decision of the protocol.
 */
import type { Clock } from '../../src/base/clock.ts';
import type { Peer } from '../../src/core/effects.ts';
import type { Message, PeerKey } from '../../src/core/messages.ts';
import type { Random } from '../../src/tools/stress/random.ts';
import { type Link, otherEnd, type Station } from './network.ts';
import { Violation } from './violation.ts';
import type { World } from './world.ts';

export type HostEvent =
  | { readonly kind: 'linkUp'; readonly from: PeerKey; readonly peer: Peer }
  | { readonly kind: 'linkDown'; readonly from: PeerKey }
  | { readonly kind: 'message'; readonly from: PeerKey; readonly message: Message }
  | { readonly kind: 'tick' };

/** A core that asks for more ticks than this without any time passing is spinning. */
const MAX_TICKS_AT_ONCE = 20;

export abstract class Host implements Station {
  readonly key: PeerKey;
  readonly peer: Peer;
  readonly site: string;
  alive = true;
  protected readonly world: World;
  protected readonly random: Random;
  protected readonly links = new Map<PeerKey, Link>();
  readonly #dialling = new Set<PeerKey>();
  readonly #clock: { readonly rate: number; readonly offset: number };
  /** True if a link may be missing, so that `settle` has to compare the links with the wanted peers. */
  protected mayMiss = true;
  #inbox: (() => void)[] | null = null;
  #ticks = { at: -1, count: 0 };

  constructor(world: World, key: PeerKey, peer: Peer, site: string) {
    this.world = world;
    this.key = key;
    this.peer = peer;
    this.site = site;
    this.random = world.random.fork();
    const drift = world.plan.clockDrift;
    this.#clock = { rate: 1 + drift * (2 * this.random.next() - 1), offset: this.random.integer(0, 100_000) };
  }

  /** The clock that a shipped driver is given. A timer that falls due during a pause runs after it. */
  protected readonly clock: Clock = {
    now: () => this.now(),
    wallMillis: () => Math.floor(this.now()),
    setTimer: (millis, callback) => this.#later(millis / this.#clock.rate + 0.001, callback),
    afterThis: (callback) => void this.#later(0, callback),
    soon: (callback) => this.#later(0, callback),
  };

  protected abstract step(event: HostEvent): void;
  /** Peers this process should be linked to now. */
  protected abstract wanted(): PeerKey[];

  now(): number {
    return this.#clock.offset + this.#clock.rate * this.world.schedule.now;
  }

  get paused(): boolean {
    return this.#inbox !== null;
  }

  #later(delay: number, callback: () => void): () => void {
    let isWanted = true;
    this.world.schedule.after(delay, () =>
      this.whenRunning(() => {
        if (!isWanted) return;
        isWanted = false;
        callback();
        this.settle();
      }),
    );
    return () => {
      isWanted = false;
    };
  }

  crash(late: boolean): void {
    this.alive = false;
    this.world.trace(() => `${this.site} crashes`);
    this.world.network.leave(this, late);
  }

  pause(): void {
    this.world.trace(() => `${this.site} pauses`);
    this.#inbox ??= [];
  }

  resume(): void {
    if (this.#inbox === null) return;
    this.world.trace(() => `${this.site} resumes`);
    const inbox = this.#inbox;
    this.#inbox = null;
    this.mayMiss = true;
    if (this.random.chance(0.5)) this.settle(); // The process may dial before or after it reads its inbox.
    for (const run of inbox) if (this.alive) run();
    this.settle();
  }

  /** Calls `run` now, or when the current pause ends. It is never called if the process has died. */
  protected whenRunning(run: () => void): void {
    if (!this.alive) return;
    if (this.#inbox !== null) this.#inbox.push(run);
    else run();
  }

  linkUp(link: Link): void {
    const { key, peer } = otherEnd(link, this);
    this.whenRunning(() => {
      this.#dialling.delete(key);
      this.mayMiss = true;
      if (link.broken) {
        this.settle();
        return;
      }
      const replaced = this.links.get(key);
      this.links.set(key, link);
      if (replaced !== undefined) this.world.network.break(replaced, false);
      this.world.trace(() => `${this.site} link up ${this.world.nameOf(key)}`);
      this.step({ kind: 'linkUp', from: key, peer });
    });
  }

  linkDown(link: Link): void {
    const { key } = otherEnd(link, this);
    this.whenRunning(() => {
      if (this.links.get(key) !== link) return;
      this.links.delete(key);
      this.mayMiss = true;
      this.world.trace(() => `${this.site} link down ${this.world.nameOf(key)}`);
      this.step({ kind: 'linkDown', from: key });
    });
  }

  dialFailed(to: PeerKey): void {
    this.world.schedule.after(this.random.integer(5, 50) * this.world.plan.slowness, () =>
      this.whenRunning(() => {
        this.#dialling.delete(to);
        this.mayMiss = true;
        this.settle();
      }),
    );
  }

  message(link: Link, message: Message): void {
    const { key } = otherEnd(link, this);
    this.whenRunning(() => {
      // Messages from a replaced link are delivered only if the plan allows that. The core must tolerate them (P04).
      const current = this.links.get(key);
      if (current === undefined || (current !== link && !this.world.plan.lateMessages)) return;
      this.world.trace(() => `${this.site} <- ${this.world.nameOf(key)} ${this.world.describe(message)}`);
      this.step({ kind: 'message', from: key, message });
    });
  }

  protected send(to: PeerKey, message: Message): void {
    const link = this.links.get(to);
    if (link !== undefined) this.world.network.send(link, this, message);
  }

  protected dial(key: PeerKey): void {
    if (this.links.has(key) || this.#dialling.has(key)) return;
    this.#dialling.add(key);
    this.world.network.dial(this, key);
  }

  /** Dials the peers that are wanted and not linked. Called after each step. */
  protected settle(): void {
    if (!this.alive || this.paused) return;
    if (this.mayMiss) for (const key of this.wanted()) this.dial(key);
    this.mayMiss = false;
  }

  /** Counts a tick, and fails if the core keeps asking for ticks while no time passes. */
  protected ticked(): void {
    const at = this.world.schedule.now;
    this.#ticks = { at, count: this.#ticks.at === at ? this.#ticks.count + 1 : 1 };
    if (this.#ticks.count > MAX_TICKS_AT_ONCE)
      throw new Violation('spins', `${this.site} wants ever more ticks at one moment`);
    this.world.trace(() => `${this.site} tick`);
  }

  /** Calls into the code under test, and turns any exception into a violation. */
  protected guarded<Effects>(run: () => Effects): Effects {
    try {
      return run();
    } catch (error) {
      if (error instanceof Violation) throw error;
      throw new Violation('machine-threw', `${this.site}: ${error instanceof Error ? error.stack : String(error)}`);
    }
  }
}
