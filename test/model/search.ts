/**
 * Breadth first through all states of the whole within the bounds: a state is, for each slot, its local state and what it has said. A
 * step changes one local state. States that an exchange of names makes equal count once. Every state is held against the promises when it
 * is found. Two things make it small, and both leave every local state of every slot reachable that was, because what was said is never
 * taken back and nothing becomes impossible by more having been said:
 * - Letters that leave who hears them as it is are answered at once.
 * - Of states with equal local states, one that has everything said in it that another has stands for that one as well (`Visited`).
 */
import { Violation } from '../sim/violation.ts';
import { Joined } from './joined.ts';
import type { Moves, MoveTable } from './moves.ts';
import type { Promises } from './promises.ts';
import { hashOf } from './rows.ts';
import type { Setting } from './setting.ts';
import { Visited } from './visited.ts';

export interface Found {
  readonly states: number;
  readonly superfluous: number;
  /** Different in their local states. */
  readonly rows: number;
  readonly steps: number;
  readonly depth: number;
  /** Nothing within the bounds is left. */
  readonly closed: boolean;
  readonly violation: Violation | null;
  /** From the start to the violation: the states' numbers, for `explain`. */
  readonly path: readonly (readonly number[])[];
}

export interface Limits {
  readonly states: number;
  readonly depth: number;
  /** Every state, with nothing left out for being like another one but for names: to compare with. */
  readonly plain?: boolean;
  /** Called after each depth with it and the number of states so far. */
  readonly progress?: (depth: number, states: number) => void;
}

const SLOTS = 1 << 20;

/** Rows of numbers that came lately: it forgets many, and never takes one for another. */
class Recent {
  readonly #width: number;
  readonly #rows: Int32Array;

  constructor(width: number) {
    this.#width = width;
    this.#rows = new Int32Array(width * SLOTS).fill(-1);
  }

  /** Whether this row is remembered; from now on it is. */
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
  readonly #promises: Promises;
  readonly #plain: boolean;
  /** By exchange and slot: whose place it gives to that slot. */
  readonly #sources: readonly (readonly number[])[];
  readonly #frontier: Visited | Joined;
  readonly #recent: Recent;
  readonly #slots: number;
  readonly #state: Int32Array;
  readonly #next: Int32Array;
  readonly #canonical: Int32Array;
  readonly #candidate: Int32Array;
  steps = 0;

  /** `joined`: what was said in states with equal local states counts as said in all of them (joined.ts). */
  constructor(setting: Setting, table: MoveTable, promises: Promises, { plain = false, joined = false }) {
    this.#plain = plain;
    this.#setting = setting;
    this.#table = table;
    this.#promises = promises;
    this.#sources = table.localStates.exchanges.map(({ slots }) => slots.map((_, slot) => slots.indexOf(slot)));
    this.#slots = setting.slots;
    this.#frontier = joined ? new Joined(this.#slots, table.said) : new Visited(this.#slots, table.said, plain);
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

  /** What was said in different states may be answered in one now. */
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
        const { moves, counts, decisions, answers } = table.hears(localState, state[slots + other] as number);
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
   * Answers are counted in one go, when the last one decides: what was said may as well be heard later, and to count it
   * is to say and to show nothing. What a leader has counted also tells in whatever else it does next.
   */
  #count(from: number, slot: number, localState: number, floor: number, counted = new Set([localState])): void {
    const slots = this.#slots;
    const table = this.#table;
    for (let other = 0; other < slots; other++) {
      if (other === slot) continue;
      const { counts } = table.hears(localState, this.#state[slots + other] as number);
      for (let at = 0; at < counts.length; at += 2) {
        const next = counts[at] as number;
        if (counted.size === counted.add(next).size) continue;
        const isLeader = table.localStates.leads(next);
        for (let another = 0; another < slots; another++) {
          if (another === slot) continue;
          const { moves, decisions } = table.hears(next, this.#state[slots + another] as number);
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

  #go(from: number, slot: number, localState: number, letters: number): void {
    this.steps++;
    this.#next.set(this.#state);
    this.#next[slot] = localState;
    const place = this.#slots + slot;
    this.#next[place] = this.#table.said.union(this.#next[place] as number, letters);
    this.#meet(from, slot);
  }

  /**
   * Let everybody answer what leaves them as they are, and forget what can do nothing any more. `moved`: the slot that is not
   * as it was when this was done last.
   */
  #answer(state: Int32Array, moved: number): void {
    const slots = this.#slots;
    state[slots + moved] = this.#saidBy(state, moved);
    for (let quiet = 0, slot = moved, lastChanged = moved; quiet < slots; ) {
      slot = (slot + 1) % slots;
      quiet++;
      const before = state[slots + slot] as number;
      if (slot !== moved && lastChanged === moved && !this.#isFresh(state, slot, moved)) continue;
      const after = this.#saidBy(state, slot);
      if (after === before) continue;
      state[slots + slot] = after;
      lastChanged = slot;
      quiet = 0;
    }
  }

  /** Whether what `moved` is and has said makes a difference to what has been said in `slot`. */
  #isFresh(state: Int32Array, slot: number, moved: number): boolean {
    const table = this.#table;
    const set = state[this.#slots + slot] as number;
    if (table.kept(state[moved] as number, set) !== set) return true;
    const { answers } = table.hears(state[slot] as number, state[this.#slots + moved] as number);
    return table.said.union(set, table.kept(state[moved] as number, answers)) !== set;
  }

  #saidBy(state: Int32Array, slot: number): number {
    const table = this.#table;
    const slots = this.#slots;
    const localState = state[slot] as number;
    let all = state[slots + slot] as number;
    for (let other = 0; other < slots; other++) {
      if (other !== slot) all = table.said.union(all, table.hears(localState, state[slots + other] as number).answers);
    }
    all = table.withoutMoot(localState, all);
    for (let other = 0; other < slots; other++) if (other !== slot) all = table.kept(state[other] as number, all);
    return all;
  }

  /** `state` after everything that is answered at once. */
  answered(state: readonly number[]): readonly number[] {
    const answered = Int32Array.from(state);
    for (let slot = 0; slot < this.#slots && !this.#plain; slot++) this.#answer(answered, slot);
    return [...answered];
  }

  #meet(from: number, moved: number): void {
    if (!this.#plain) {
      // Two of three steps lead where another order of the same steps has just led.
      if (this.#recent.meet(this.#next)) return;
      this.#answer(this.#next, moved);
    }
    this.#canonicalise();
    if (!this.#frontier.add(this.#canonical, from)) return;
    try {
      this.#promises.check(this.#canonical);
    } catch (error) {
      if (error instanceof Violation) this.#frontier.last = this.#frontier.count - 1;
      throw error;
    }
  }

  /** The least of all that exchanges make of it. */
  #canonicalise(): void {
    this.#canonical.set(this.#next);
    for (let exchange = 1; exchange < this.#sources.length; exchange++) {
      if (this.#isLess(exchange)) this.#canonical.set(this.#candidate);
    }
  }

  /** Whether what this exchange makes of it, then in `#candidate`, is less than the least so far. */
  #isLess(exchange: number): boolean {
    const { localStates, said } = this.#table;
    const sources = this.#sources[exchange] as readonly number[];
    const slots = this.#slots;
    let order = 0;
    for (let column = 0; column < 2 * slots; column++) {
      const value =
        column < slots
          ? localStates.renamed(this.#next[sources[column] as number] as number, exchange)
          : said.renamed(this.#next[slots + (sources[column - slots] as number)] as number, exchange);
      if (order === 0) order = value - (this.#canonical[column] as number);
      if (order > 0) return false;
      this.#candidate[column] = value;
    }
    return order < 0;
  }

  /** The least of all that exchanges make of `state`: for following a path. */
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
