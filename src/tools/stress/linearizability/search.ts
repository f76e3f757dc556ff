/**
 * Decides whether the operations on one key are linearizable. This is the depth-first search of Wing and Gong, with
 * Lowe's cache of visited configurations. The search builds an order of the operations by "placing" one after another
 * at the order's end, and backtracks when an answer contradicts the model (model.ts).
 *
 * An answered operation must be placed. An "unknown" operation, whose answer was lost, may be placed ("used") or left
 * out. A "configuration" is a state of the search: the answered operations placed so far, the unknown operations used,
 * and the key's value.
 *
 * With n unknown operations, a naive search would visit 2^n configurations. But an unused unknown operation remains
 * available later, so a configuration that has used fewer of them is never worse off. That allows three shortcuts:
 *   - The search may return to the same placed answered operations and the same value. It then backtracks if it has
 *     used all the unknown operations that an earlier visit used.
 *   - Among unknown operations with the same action, only the earliest unused one is tried.
 *   - An unknown operation is not used if it changes nothing, or if the next operation overwrites the value without
 *     reading it.
 *
 * Unknown appends all differ, so these shortcuts miss them. unknown-appends.ts replaces them with narrower actions.
 *
 * The verdicts `valid` and `invalid` are certain. A search that exhausts its budget returns `undecided`.
 */
import type { Action, Operation, Result } from './history.ts';
import { perform, type Value } from './model.ts';
import { narrowUnknownAppends } from './unknown-appends.ts';

/** An operation that was answered. It must have taken effect between its start and its end. */
interface Answered {
  readonly operation: Operation;
  readonly startedAt: number;
  readonly endedAt: number;
  readonly result: Result;
}

/** An operation whose answer was lost, and the action that the search tries for it. */
interface Unknown {
  readonly operation: Operation;
  readonly action: Action;
}

export interface SearchResult {
  readonly verdict: 'valid' | 'invalid' | 'undecided';
  /** The longest order found in which every answer is right; the whole linearization when valid. */
  readonly longest: readonly Operation[];
  readonly configurations: number;
}

/** An operation that may be placed next. */
interface Choice {
  readonly operation: Operation;
  readonly action: Action;
  /** Position in `answered`, or in `unknown` when `isUnknown`. */
  readonly position: number;
  readonly isUnknown: boolean;
}

/** One level of the search's stack: a configuration, and the choices that lead on from it. */
interface Frame {
  readonly value: Value;
  /** A bit set of the unknown operations used so far, by their positions in `Search.unknown`. */
  readonly usedUnknown: bigint;
  readonly choices: readonly Choice[];
  next: number;
  /** The choice that led from the frame below to this one. */
  readonly made: Choice | undefined;
}

/** The mutable state of one search. */
class Search {
  readonly answered: readonly Answered[];
  readonly unknown: readonly Unknown[];
  readonly placed: Uint8Array;
  /** Every answered operation before this position is placed. */
  lowest = 0;
  /**
   * The visited configurations. A map key encodes `placed` and the value. It maps to the `usedUnknown` of every visit
   * with those placed operations and that value.
   */
  readonly visited = new Map<string, bigint[]>();
  configurations = 0;

  constructor(operations: readonly Operation[]) {
    this.answered = operations.flatMap((operation): Answered[] => {
      const { ending, startedAt } = operation;
      return ending.kind === 'answered' ? [{ operation, startedAt, endedAt: ending.at, result: ending.result }] : [];
    });
    this.answered = this.answered.toSorted((left, right) => left.startedAt - right.startedAt);
    const narrow = narrowUnknownAppends(operations);
    // An unknown `get` has neither an answer nor an effect, so it is dropped. A `not-executed` operation certainly had
    // no effect, so it is in neither list.
    this.unknown = operations
      .filter((operation) => operation.ending.kind === 'unknown' && operation.action.kind !== 'get')
      .toSorted((left, right) => left.startedAt - right.startedAt)
      .map((operation) => ({ operation, action: narrow(operation.action) }));
    this.placed = new Uint8Array(this.answered.length);
  }

  /**
   * Returns the operations that may be placed next, the unknown ones last. If an answered operation A ended before B
   * started, B cannot be placed until A is.
   */
  choices(usedUnknown: bigint): Choice[] {
    const choices: Choice[] = [];
    let firstEnd = Number.POSITIVE_INFINITY;
    for (let position = this.lowest; position < this.answered.length; position += 1) {
      if (this.placed[position] === 1) continue;
      const candidate = this.answered[position]!;
      if (candidate.startedAt > firstEnd) break;
      firstEnd = Math.min(firstEnd, candidate.endedAt);
      choices.push({ operation: candidate.operation, action: candidate.operation.action, position, isUnknown: false });
    }
    return choices.concat(this.unknownChoices(usedUnknown, firstEnd));
  }

  /**
   * For each distinct action, returns the earliest unused unknown operation that started before `firstEnd`.
   * @param firstEnd - The earliest end among the answered operations that are not placed yet.
   */
  unknownChoices(usedUnknown: bigint, firstEnd: number): Choice[] {
    const choices = new Map<string, Choice>();
    for (const [position, { operation, action }] of this.unknown.entries()) {
      if (operation.startedAt > firstEnd) break;
      if ((usedUnknown & (1n << BigInt(position))) !== 0n) continue;
      const what = JSON.stringify(action);
      if (!choices.has(what)) choices.set(what, { operation, action, position, isUnknown: true });
    }
    return [...choices.values()];
  }

  place(choice: Choice): void {
    if (choice.isUnknown) return;
    this.placed[choice.position] = 1;
    while (this.placed[this.lowest] === 1) this.lowest += 1;
  }

  takeBack(choice: Choice): void {
    if (choice.isUnknown) return;
    this.placed[choice.position] = 0;
    this.lowest = Math.min(this.lowest, choice.position);
  }

  /** Records the current configuration. Returns false if it was visited before with a subset of `usedUnknown`. */
  visit(value: Value, usedUnknown: bigint): boolean {
    let key = `${this.lowest}`;
    for (let position = this.lowest; position < this.placed.length; position += 1) {
      if (this.placed[position] === 1) key += `,${position}`;
      else if (this.answered[position]!.startedAt > this.answered[this.lowest]!.endedAt) break;
    }
    key += value === undefined ? '|' : `|=${value}`;
    const before = this.visited.get(key);
    if (before === undefined) this.visited.set(key, [usedUnknown]);
    else if (before.some((used) => (used & usedUnknown) === used)) return false;
    else before.push(usedUnknown);
    this.configurations += 1;
    return true;
  }
}

/** Returns whether a choice overwrites the value, and has no answer that depends on the old value. */
function overwritesBlindly({ action: { kind }, isUnknown }: Choice): boolean {
  return kind === 'set' || (isUnknown && (kind === 'delete' || kind === 'take'));
}

/** Searches for an order of one key's operations that explains every answer. Gives up after `budget` configurations. */
export function searchOrder(operations: readonly Operation[], budget: number): SearchResult {
  const search = new Search(operations);
  const stack: Frame[] = [{ value: undefined, usedUnknown: 0n, choices: search.choices(0n), next: 0, made: undefined }];
  let longest: { count: number; order: readonly Operation[] } = { count: 0, order: [] };
  let placedCount = 0;

  const keepLongest = (): void => {
    if (placedCount <= longest.count) return;
    const order = stack.flatMap(({ made }) => (made === undefined ? [] : [made.operation]));
    longest = { count: placedCount, order };
  };
  const finish = (verdict: SearchResult['verdict']): SearchResult => {
    keepLongest();
    return { verdict, longest: longest.order, configurations: search.configurations };
  };
  const goBack = ({ made }: Frame): void => {
    keepLongest();
    stack.pop();
    if (made === undefined) return;
    search.takeBack(made);
    if (!made.isUnknown) placedCount -= 1;
  };

  while (placedCount < search.answered.length) {
    const frame = stack.at(-1);
    if (frame === undefined) return finish('invalid');
    const choice = frame.choices[frame.next];
    frame.next += 1;
    if (choice === undefined) {
      goBack(frame);
      continue;
    }
    if (frame.made?.isUnknown === true && overwritesBlindly(choice)) continue;
    const { value, result } = perform(frame.value, choice.action);
    const fits = choice.isUnknown ? value !== frame.value : result === search.answered[choice.position]!.result;
    if (!fits) continue;
    if (search.configurations >= budget) return finish('undecided');
    const usedUnknown = choice.isUnknown ? frame.usedUnknown | (1n << BigInt(choice.position)) : frame.usedUnknown;
    search.place(choice);
    if (search.visit(value, usedUnknown)) {
      stack.push({ value, usedUnknown, choices: search.choices(usedUnknown), next: 0, made: choice });
      if (!choice.isUnknown) placedCount += 1;
    } else search.takeBack(choice);
  }
  return finish('valid');
}
