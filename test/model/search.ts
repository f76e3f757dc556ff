/**
 * A breadth-first search of all global states within the bounds. scope.ts explains the model. Each new state is checked
 * against the invariants. States that differ only by a symmetry count once.
 *
 * Two more reductions keep the search small. Neither loses a reachable local state, because more sent messages only
 * allow more steps:
 * - Envelopes that leave their receiver unchanged are answered at once.
 * - Of two states with equal local states, one whose sent messages include the other's stands for both (`Visited`).
 */
import { Violation } from '../sim/violation.ts';
import type { Invariants } from './invariants.ts';
import { Joined } from './joined.ts';
import type { Moves, MoveTable } from './moves.ts';
import { hashOf } from './rows.ts';
import type { Setting } from './setting.ts';
import { Visited } from './visited.ts';

export interface Found {
  readonly states: number;
  readonly superfluous: number;
  /** How many distinct rows of local states were found. */
  readonly rows: number;
  readonly steps: number;
  readonly depth: number;
  /** Whether every state within the bounds was explored. */
  readonly closed: boolean;
  readonly violation: Violation | null;
  /** The states from the start to the violation, for `Explain`. */
  readonly path: readonly (readonly number[])[];
}

export interface Limits {
  readonly states: number;
  readonly depth: number;
  /** Turns off the reductions of the search other than symmetry, for comparison. */
  readonly plain?: boolean;
  /** Called after each depth, with the depth and the number of states so far. */
  readonly progress?: (depth: number, states: number) => void;
}

const SLOTS = 1 << 20;

/** A cache of recent rows. It may forget a row, but never mistakes one row for another. */
class Recent {
  readonly #width: number;
  readonly #rows: Int32Array;

  constructor(width: number) {
    this.#width = width;
    this.#rows = new Int32Array(width * SLOTS).fill(-1);
  }

  /** Returns whether the row was in the cache, and adds it. */
  meet(row: Int32Array): boolean {
    const rows = this.#rows;
    const base = this.#width * (hashOf(row, 0, this.#width) & (SLOTS - 1));
    let column = 0;
    while (column < this.#width && rows[base + column] === row[column]) column++;
    if (column === this.#width) return true;
    rows.set(row, base);
    return false;
  }
}

export class Search {
  readonly #setting: Setting;
  readonly #table: MoveTable;
  readonly #invariants: Invariants;
  readonly #plain: boolean;
  /** For each symmetry and slot, the slot that moves there. */
  readonly #sources: readonly (readonly number[])[];
  readonly #frontier: Visited | Joined;
  readonly #recent: Recent;
  readonly #slots: number;
  readonly #state: Int32Array;
  readonly #next: Int32Array;
  readonly #canonical: Int32Array;
  readonly #candidate: Int32Array;
  steps = 0;

  /** With `joined`, states with equal local states share their sent messages (joined.ts). */
  constructor(setting: Setting, table: MoveTable, invariants: Invariants, { plain = false, joined = false }) {
    this.#plain = plain;
    this.#setting = setting;
    this.#table = table;
    this.#invariants = invariants;
    this.#sources = table.localStates.symmetries.map(({ slots }) => slots.map((_, slot) => slots.indexOf(slot)));
    this.#slots = setting.slots;
    this.#frontier = joined ? new Joined(this.#slots, table.sentSets) : new Visited(this.#slots, table.sentSets, plain);
    this.#recent = new Recent(2 * this.#slots);
    this.#state = new Int32Array(2 * this.#slots);
    this.#next = new Int32Array(2 * this.#slots);
    this.#canonical = new Int32Array(2 * this.#slots);
    this.#candidate = new Int32Array(2 * this.#slots);
  }

  run(start: readonly number[], limits: Limits): Found {
    const frontier = this.#frontier;
    let at = -1;
    let depth = 0;
    let violation: Violation | null = null;
    try {
      this.#next.set(this.answered(start));
      this.#meet(-1, 0);
      for (;;) {
        at = frontier.take(this.#state);
        if (at === -1 || frontier.count >= limits.states) break;
        if (frontier.depth > depth) {
          limits.progress?.(depth, frontier.count);
          depth = frontier.depth;
          if (depth >= limits.depth) break;
        }
        if (frontier instanceof Joined) this.#answerJoined(frontier, at);
        this.#expand(at);
      }
    } catch (error) {
      if (!(error instanceof Violation)) throw error;
      violation = error;
    }
    const { count, superfluous, localStates } = frontier;
    const closed = at === -1 && violation === null;
    const path = violation === null ? [] : frontier.path(at);
    return { states: count, superfluous, rows: localStates.count, steps: this.steps, depth, closed, violation, path };
  }

  /** Answers at once again, because joining may have brought together messages from different histories. */
  #answerJoined(joined: Joined, row: number): void {
    for (let slot = 0; slot < this.#slots; slot++) this.#answer(this.#state, slot);
    joined.keep(row, this.#state);
  }

  #expand(from: number): void {
    const { bounds, cast } = this.#setting;
    const table = this.#table;
    const state = this.#state;
    const slots = this.#slots;
    const mayCrash = crashesOf(table, state, slots) < bounds.crashes;
    const floor = bounds.reads > 0 ? shownIn(this.#setting, table, state) : 0;
    for (let slot = 0; slot < slots; slot++) {
      const localState = state[slot] as number;
      this.#goAll(from, slot, table.own(localState));
      for (let other = 0; other < slots; other++) {
        if (other === slot) continue;
        const { moves, counts, decisions, answers } = table.reactionsTo(localState, state[slots + other] as number);
        this.#goAll(from, slot, moves);
        this.#goAll(from, slot, decisions);
        if (this.#plain) {
          this.#goAll(from, slot, counts);
          this.#go(from, slot, localState, answers);
        }
      }
      if (mayCrash && (bounds.crashing ?? table.localStates.kind(localState)) === table.localStates.kind(localState))
        this.#goAll(from, slot, table.crashes(localState));
      if (slot < cast.scribes) continue;
      if (!this.#plain) this.#count(from, slot, localState, floor);
      if (bounds.reads > 0) this.#goAll(from, slot, table.reads(localState, floor));
    }
  }

  /**
   * Lets a worker count several replies in one step, which ends with the reply that causes a decision. This is sound
   * because counting sends and shows nothing, and a reply may as well arrive later. A leader's counts also affect its
   * other moves, so those are tried after each count too.
   */
  #count(from: number, slot: number, localState: number, floor: number, counted = new Set([localState])): void {
    const slots = this.#slots;
    const table = this.#table;
    for (let other = 0; other < slots; other++) {
      if (other === slot) continue;
      const { counts } = table.reactionsTo(localState, this.#state[slots + other] as number);
      for (let at = 0; at < counts.length; at += 2) {
        const next = counts[at] as number;
        if (counted.size === counted.add(next).size) continue;
        const isLeader = table.localStates.leads(next);
        for (let another = 0; another < slots; another++) {
          if (another === slot) continue;
          const { moves, decisions } = table.reactionsTo(next, this.#state[slots + another] as number);
          this.#goAll(from, slot, decisions);
          if (isLeader) this.#goAll(from, slot, moves);
        }
        if (isLeader) {
          this.#goAll(from, slot, table.own(next));
          if (this.#setting.bounds.reads > 0) this.#goAll(from, slot, table.reads(next, floor));
        }
        this.#count(from, slot, next, floor, counted);
      }
    }
  }

  #goAll(from: number, slot: number, moves: Moves): void {
    for (let at = 0; at < moves.length; at += 2) {
      const localState = moves[at] as number;
      if (localState < 0) throw this.#table.violation(localState);
      this.#go(from, slot, localState, moves[at + 1] as number);
    }
  }

  #go(from: number, slot: number, localState: number, envelopes: number): void {
    this.steps++;
    this.#next.set(this.#state);
    this.#next[slot] = localState;
    const place = this.#slots + slot;
    this.#next[place] = this.#table.sentSets.union(this.#next[place] as number, envelopes);
    this.#meet(from, slot);
  }

  /**
   * Lets every slot answer the envelopes that leave it unchanged, and drops envelopes that can no longer have an
   * effect. `moved` is the slot that has changed since the last call.
   */
  #answer(state: Int32Array, moved: number): void {
    const slots = this.#slots;
    state[slots + moved] = this.#sentBy(state, moved);
    for (let quiet = 0, slot = moved, lastChanged = moved; quiet < slots; ) {
      slot = (slot + 1) % slots;
      quiet++;
      const before = state[slots + slot] as number;
      if (slot !== moved && lastChanged === moved && !this.#isFresh(state, slot, moved)) continue;
      const after = this.#sentBy(state, slot);
      if (after === before) continue;
      state[slots + slot] = after;
      lastChanged = slot;
      quiet = 0;
    }
  }

  /** Whether the local state and the messages of `moved` change the set that `slot` has sent. */
  #isFresh(state: Int32Array, slot: number, moved: number): boolean {
    const table = this.#table;
    const set = state[this.#slots + slot] as number;
    if (table.kept(state[moved] as number, set) !== set) return true;
    const { answers } = table.reactionsTo(state[slot] as number, state[this.#slots + moved] as number);
    return table.sentSets.union(set, table.kept(state[moved] as number, answers)) !== set;
  }

  #sentBy(state: Int32Array, slot: number): number {
    const table = this.#table;
    const slots = this.#slots;
    const localState = state[slot] as number;
    let all = state[slots + slot] as number;
    for (let other = 0; other < slots; other++) {
      if (other !== slot)
        all = table.sentSets.union(all, table.reactionsTo(localState, state[slots + other] as number).answers);
    }
    all = table.withoutMoot(localState, all);
    for (let other = 0; other < slots; other++) if (other !== slot) all = table.kept(state[other] as number, all);
    return all;
  }

  /** Returns `state` with all immediate answers added. */
  answered(state: readonly number[]): readonly number[] {
    const answered = Int32Array.from(state);
    for (let slot = 0; slot < this.#slots && !this.#plain; slot++) this.#answer(answered, slot);
    return [...answered];
  }

  #meet(from: number, moved: number): void {
    if (!this.#plain) {
      // Two of three steps lead to a state that another order of the same steps has just reached.
      if (this.#recent.meet(this.#next)) return;
      this.#answer(this.#next, moved);
    }
    this.#canonicalise();
    if (!this.#frontier.add(this.#canonical, from)) return;
    try {
      this.#invariants.check(this.#canonical);
    } catch (error) {
      if (error instanceof Violation) this.#frontier.last = this.#frontier.count - 1;
      throw error;
    }
  }

  /** Sets `#canonical` to the least of all symmetric variants of `#next`. */
  #canonicalise(): void {
    this.#canonical.set(this.#next);
    for (let symmetry = 1; symmetry < this.#sources.length; symmetry++) {
      if (this.#isLess(symmetry)) this.#canonical.set(this.#candidate);
    }
  }

  /** Whether this symmetric variant of `#next` is less than `#canonical`. If so, it is left in `#candidate`. */
  #isLess(symmetry: number): boolean {
    const { localStates, sentSets } = this.#table;
    const sources = this.#sources[symmetry] as readonly number[];
    const slots = this.#slots;
    let order = 0;
    for (let column = 0; column < 2 * slots; column++) {
      const value =
        column < slots
          ? localStates.renamed(this.#next[sources[column] as number] as number, symmetry)
          : sentSets.renamed(this.#next[slots + (sources[column - slots] as number)] as number, symmetry);
      if (order === 0) order = value - (this.#canonical[column] as number);
      if (order > 0) return false;
      this.#candidate[column] = value;
    }
    return order < 0;
  }

  /** Returns the least of all symmetric variants of `state`, for following a path. */
  canonical(state: readonly number[]): readonly number[] {
    this.#next.set(state);
    this.#canonicalise();
    return [...this.#canonical];
  }
}

export function crashesOf({ localStates }: MoveTable, state: ArrayLike<number>, slots: number): number {
  let crashes = 0;
  for (let slot = 0; slot < slots; slot++) crashes += localStates.part(state[slot] as number).restarts;
  return crashes;
}

export function shownIn({ cast, slots }: Setting, { localStates }: MoveTable, state: ArrayLike<number>): number {
  let shown = 0;
  for (let slot = cast.scribes; slot < slots; slot++) {
    const part = localStates.part(state[slot] as number);
    if (part.kind === 'worker') shown = Math.max(shown, part.shown);
  }
  return shown;
}
