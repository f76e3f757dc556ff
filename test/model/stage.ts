/**
 * Drives the cores to the start state of a search, with the same steps that the search takes: ticks, deliveries, disk
 * writes and crashes. Envelopes that are not delivered stay in flight.
 */
import type { MembershipChange } from '../../src/core/membership.ts';
import type { Part } from './local-states.ts';
import type { MoveTable } from './moves.ts';
import { crashScribe, flush, lapse, newScribe, readDone, receive, type ScribePart } from './scribe-part.ts';
import type { Setting } from './setting.ts';
import { change, crashWorker, newWorker, propose, receiveAtWorker, tick, type WorkerPart } from './worker-part.ts';

/** After this many turns in one exchange, the cores are taken never to come to rest. */
const MAX_DELIVERIES = 2000;

export class Stage {
  readonly setting: Setting;
  readonly members: number;
  /** The node that formatting wrote. */
  readonly first: number;
  readonly parts: Part[] = [];
  /** The envelopes in flight, by the slot that sent them. */
  readonly sent: number[][] = [];

  constructor(setting: Setting, members: number) {
    this.setting = setting;
    this.members = members;
    this.first = setting.nodes.grow(0, 'configuration', 1, setting.members(members)).number;
    for (let slot = 0; slot < setting.slots; slot++) {
      this.sent.push([]);
      const isScribe = slot < setting.cast.scribes;
      this.#put(
        slot,
        isScribe ? newScribe(setting, slot, slot < members ? this.first : 0) : newWorker(setting, slot, members),
      );
    }
  }

  scribe(slot: number): ScribePart {
    return this.parts[slot] as ScribePart;
  }

  worker(slot: number): WorkerPart {
    return this.parts[slot] as WorkerPart;
  }

  #put(slot: number, part: Part | null): boolean {
    if (part === null) return false;
    (this.sent[slot] as number[]).push(...part.sent);
    part.sent = [];
    this.parts[slot] = part;
    return true;
  }

  tick(worker: number): void {
    if (!this.#put(worker, tick(this.setting, this.worker(worker)))) throw new Error('it wants no tick');
  }

  propose(worker: number): void {
    if (!this.#put(worker, propose(this.setting, this.worker(worker)))) throw new Error('it takes no command');
  }

  change(worker: number, wish: MembershipChange): void {
    this.#put(worker, change(this.setting, this.worker(worker), wish));
  }

  flush(scribe: number): boolean {
    return this.#put(scribe, flush(this.setting, scribe, this.scribe(scribe)));
  }

  lapse(...scribes: readonly number[]): void {
    for (const slot of scribes) this.#put(slot, lapse(this.setting, slot, this.scribe(slot)));
  }

  crash(slot: number, surviving = 0): void {
    const { setting } = this;
    const part = this.parts[slot] as Part;
    this.#put(
      slot,
      part.kind === 'scribe'
        ? crashScribe(setting, slot, part, surviving)
        : crashWorker(setting, slot, part, this.members),
    );
  }

  /** Delivers the oldest envelope from one slot to another. Returns false if there is none. */
  deliver(from: number, to: number): boolean {
    const { envelopes } = this.setting;
    const under = this.sent[from] as number[];
    const at = under.findIndex((envelope) => envelopes.at(envelope).toSlot === to);
    if (at === -1) return false;
    const [envelope] = under.splice(at, 1) as [number];
    const part = this.parts[to] as Part;
    const content = envelopes.at(envelope);
    const next =
      part.kind === 'scribe' ? receive(this.setting, to, part, content) : receiveAtWorker(this.setting, part, content);
    this.#put(to, next);
    return true;
  }

  /** Delivers everything in flight from `from` to the slots `to`. */
  deliverAll(from: number, ...to: readonly number[]): void {
    for (const slot of to) while (this.deliver(from, slot));
  }

  /** Drops everything in flight from `from` to the slots `to`. */
  lose(from: number, ...to: readonly number[]): void {
    const kept = (this.sent[from] as number[]).filter(
      (envelope) => !to.includes(this.setting.envelopes.at(envelope).toSlot),
    );
    this.sent[from] = kept;
  }

  /** Drops everything in flight, except what these slots have sent. */
  loseAllExcept(...except: readonly number[]): void {
    for (const slot of this.sent.keys()) if (!except.includes(slot)) this.sent[slot] = [];
  }

  /** Delivers envelopes among `slots` and completes their disk work, until nothing is left or `enough` holds. */
  exchange(slots: readonly number[], enough: () => boolean = () => false): void {
    for (let turn = 0, moved = true; moved && !enough(); turn++) {
      if (turn > MAX_DELIVERIES) throw new Error('they never come to rest');
      moved = false;
      for (const from of slots) {
        for (const to of slots) {
          if (from === to || enough()) continue;
          moved = this.deliver(from, to) || moved;
        }
      }
      for (const slot of slots) {
        if (slot >= this.setting.cast.scribes || enough()) continue;
        moved = this.flush(slot) || moved;
        moved = this.#put(slot, readDone(this.setting, slot, this.scribe(slot))) || moved;
      }
    }
  }

  /** Lets these scribes elect the worker. The new leader's first messages stay in flight. */
  elect(worker: number, ...scribes: readonly number[]): void {
    const leads = (): boolean => this.worker(worker).core.role === 'leader';
    for (let tries = 0; tries < 6 && !leads(); tries++) {
      this.lapse(...scribes);
      this.tick(worker);
      this.exchange([worker, ...scribes], leads);
    }
    if (!leads()) throw new Error('it is not elected');
  }

  /** Returns the start state of the search. Earlier ticks, commands and reads do not count against the bounds. */
  enter({ localStates, sentSets }: MoveTable): number[] {
    const start = this.parts.map((part, slot) => {
      if (part.kind === 'worker') {
        part.ticks = 0;
        part.commands = 0;
        part.reads = 0;
      }
      return localStates.enter(slot, part);
    });
    return [...start, ...this.sent.map((envelopes) => sentSets.enter(envelopes))];
  }
}
