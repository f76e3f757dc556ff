/**
 * The entry point of the model checker. `explore` searches all states that the real cores of scribes and workers can
 * reach from a start state within given bounds, and checks the invariants in each.
 *
 * Each scribe and each worker has a slot (names.ts). The local state of a slot is a core with its environment and its
 * history (scribe-part.ts, worker-part.ts). A global state has, for each slot, a local state and the set of envelopes
 * that the slot has sent (sent-sets.ts). The network may deliver any sent envelope at any time, repeatedly or never. A
 * step changes one local state: an envelope arrives, a timer fires, a disk completes, or a process crashes.
 *
 * A `Scope` gives the cluster, the bounds and the start state (directed.ts, stage.ts). search.ts runs the search, and
 * invariants.ts checks the states. Everything is interned as small integers, so that millions of states fit in memory.
 */

import type { WorkerOptions } from '../../src/core/effects.ts';
import type { Quorums } from '../../src/core/types.ts';
import type { Cores } from '../sim/cores.ts';
import { Violation } from '../sim/violation.ts';
import { Invariants } from './invariants.ts';
import { LocalStates, type Outcome } from './local-states.ts';
import { MoveTable } from './moves.ts';
import { type Cast, nameOf } from './names.ts';
import { crashesOf, type Found, type Limits, Search, shownIn } from './search.ts';
import { SentSets } from './sent-sets.ts';
import { type Bounds, OPTIONS, Setting } from './setting.ts';
import { Stage } from './stage.ts';

// `Explain` turns a path of states into a readable trace: each step, and the state of the slot after the step.

const MODEL_LEGEND = [
  'legend: Sa, Sb … scribes · Wx, Wy workers, Wx0 the first process of Wx',
  '        A <- B: A receives from B · i@t the entry i of term t',
  "        scribe: [disk's term and vote] log, +n writes in flight · worker: role, term, log, applied",
].join('\n');

interface Step {
  readonly slot: number;
  readonly what: string;
  readonly state: readonly number[] | Violation;
}

class Explain {
  readonly #setting: Setting;
  readonly #table: MoveTable;
  readonly #search: Search;
  readonly #invariants: Invariants;

  constructor(setting: Setting, table: MoveTable, search: Search, invariants: Invariants) {
    this.#setting = setting;
    this.#table = table;
    this.#search = search;
    this.#invariants = invariants;
  }

  /** Returns the trace. `path` has canonical states, so names may be permuted between one state and the next. */
  lines(start: readonly number[], path: readonly (readonly number[])[]): string[] {
    const lines = [MODEL_LEGEND, ...this.#describe(start)];
    let state = this.#checked(start);
    for (const wanted of path.slice(1)) {
      if (state instanceof Violation) break;
      const step = this.#steps(state).find(
        ({ state: next }) =>
          !(next instanceof Violation) && this.#search.canonical(next).every((number, at) => number === wanted[at]),
      );
      if (step === undefined || step.state instanceof Violation) break; // the last step violates an invariant
      lines.push(this.#say(step), ...this.#describe(step.state, step.slot));
      state = step.state;
    }
    if (state instanceof Violation) return lines;
    const broken = this.#steps(state).find(({ state: next }) => next instanceof Violation);
    if (broken?.state instanceof Violation) lines.push(this.#say(broken), `    ${broken.state.message}`);
    return lines;
  }

  #say({ slot, what }: Step): string {
    return `${nameOf(this.#setting.cast, slot)} ${what}`;
  }

  #describe(state: readonly number[], only?: number): string[] {
    return state
      .slice(0, this.#setting.slots)
      .flatMap((localState, slot) =>
        only === undefined || only === slot
          ? [`    ${nameOf(this.#setting.cast, slot)}: ${this.#part(localState)}`]
          : [],
      );
  }

  #part(localState: number): string {
    const { nodes } = this.#setting;
    const log = (tip: number): string =>
      nodes
        .path(tip)
        .map(({ index, term }) => `${index}@${term}`)
        .join(' ');
    const part = this.#table.localStates.part(localState);
    if (part.kind === 'scribe') {
      const { disk, pending, core } = part;
      return `[T${disk.term} ${disk.votedFor ?? '-'}] ${log(disk.tip)} +${pending.length}, commit ${core.commit.index}`;
    }
    const { core, tip, applied, incarnation } = part;
    return `${incarnation} ${core.role} T${core.term} ${log(tip)}, applied ${nodes.idOf(applied).index}`;
  }

  #steps(state: readonly number[]): Step[] {
    const { bounds, slots } = this.#setting;
    const { localStates } = this.#table;
    const mayCrash = crashesOf(this.#table, state, slots) < bounds.crashes;
    const floor = shownIn(this.#setting, this.#table, state);
    const steps: Step[] = [];
    for (const [slot, localState] of state.slice(0, slots).entries()) {
      const outcomes: Outcome[] = [...localStates.own(localState), ...localStates.read(localState, floor)];
      if (mayCrash) outcomes.push(...localStates.crashed(localState));
      outcomes.push(
        ...this.#heard(state, slot, localState),
        ...this.#counted(state, slot, localState, floor, [], new Set([localState])),
      );
      for (const outcome of outcomes) steps.push(this.#step(state, slot, outcome));
    }
    return steps;
  }

  #heard(state: readonly number[], slot: number, localState: number): Outcome[] {
    const { localStates, sentSets } = this.#table;
    const others = state.slice(this.#setting.slots).filter((_, other) => other !== slot);
    return others.flatMap((set) =>
      sentSets.envelopes(sentSets.to(set, slot)).flatMap((envelope) => localStates.deliver(localState, envelope)),
    );
  }

  /** Returns the outcomes of counting several replies in one step, as the search does. */
  #counted(
    state: readonly number[],
    slot: number,
    localState: number,
    floor: number,
    told: string[],
    seen: Set<number>,
  ): Outcome[] {
    const { localStates } = this.#table;
    const own = localStates.leads(localState)
      ? [...localStates.own(localState), ...localStates.read(localState, floor)]
      : [];
    return [...own, ...this.#heard(state, slot, localState)].flatMap((outcome) => {
      if (outcome instanceof Violation) return told.length > 0 ? [outcome] : [];
      const what = [...told, outcome.what];
      const isCount = outcome.envelopes.length === 0 && localStates.countsOn(localState, outcome.localState);
      if (!isCount) return told.length > 0 ? [{ ...outcome, what: what.join(', ') }] : [];
      if (seen.size === seen.add(outcome.localState).size) return [];
      return this.#counted(state, slot, outcome.localState, floor, what, seen);
    });
  }

  #step(state: readonly number[], slot: number, outcome: Outcome): Step {
    if (outcome instanceof Violation) return { slot, what: `breaks ${outcome.message}`, state: outcome };
    const { sentSets } = this.#table;
    const after = [...state];
    const place = this.#setting.slots + slot;
    after[slot] = outcome.localState;
    after[place] = sentSets.union(after[place] as number, sentSets.enter(outcome.envelopes));
    return { slot, what: outcome.what, state: this.#checked(after) };
  }

  #checked(state: readonly number[]): readonly number[] | Violation {
    try {
      const answered = this.#search.answered(state);
      this.#invariants.checkAll(answered);
      return answered;
    } catch (error) {
      if (error instanceof Violation) return error;
      throw error;
    }
  }
}

export interface Scope {
  readonly name: string;
  readonly cast: Cast;
  /** How many scribes are in the first configuration. The others are blank. Default: all. */
  readonly members?: number;
  /** The quorum sizes of the first configuration. Default: majorities. */
  readonly quorums?: Quorums;
  /** How many of the first scribes are interchangeable. Default: the members. */
  readonly alike?: number;
  /** The bounds, relative to the start state: terms and indexes count from the highest in that state. */
  readonly more: Bounds;
  readonly options?: Partial<WorkerOptions>;
  /** Whether to over-approximate a search that would otherwise be too large (joined.ts). */
  readonly joined?: boolean;
  /** Leads from a new, fully linked cluster to the start state. */
  readonly direct?: (stage: Stage) => void;
}

export interface Explored extends Found {
  readonly name: string;
  readonly localStates: number;
  /** Events not followed because they led out of the bounds. */
  readonly cut: number;
  /** Returns the part of each state that the invariants read, as texts. */
  readonly views: () => ReadonlySet<string>;
  /** The trace that leads to the violation. */
  readonly lines: readonly string[];
}

const ANY: Bounds = {
  term: Number.MAX_SAFE_INTEGER,
  index: Number.MAX_SAFE_INTEGER,
  crashes: Number.MAX_SAFE_INTEGER,
  ticks: Number.MAX_SAFE_INTEGER,
  commands: Number.MAX_SAFE_INTEGER,
  reads: 0,
  covering: 'none',
};

const NO_TRACE =
  'there is no trace, and the violation may be unreachable: this search joins the messages of different histories';

export function explore(scope: Scope, cores: Cores, limits: Limits): Explored {
  const { cast, members = cast.scribes, more } = scope;
  const setting = new Setting(
    cores,
    cast,
    more.covering === 'more' ? more : ANY,
    Object.freeze({ ...OPTIONS, ...scope.options }),
    scope.quorums,
  );
  const stage = new Stage(setting, members);
  scope.direct?.(stage);
  setting.bounds = boundsFrom(stage, more);
  const localStates = new LocalStates(setting, members, scope.alike ?? members);
  const table = new MoveTable(localStates, new SentSets(setting.envelopes, localStates.symmetries));
  const invariants = new Invariants(setting, localStates, stage.first);
  const search = new Search(setting, table, invariants, {
    plain: limits.plain === true,
    joined: scope.joined === true,
  });
  const start = stage.enter(table);
  const found = search.run(start, limits);
  const explain = new Explain(setting, table, search, invariants);
  const way = (): string[] => (scope.joined === true ? [NO_TRACE] : explain.lines(start, found.path));
  const lines = found.violation === null ? [] : way();
  return {
    ...found,
    name: scope.name,
    localStates: localStates.count,
    cut: localStates.cut,
    lines,
    views: () => invariants.views(),
  };
}

function boundsFrom({ parts, setting }: Stage, more: Bounds): Bounds {
  const terms = parts.map((part) => (part.kind === 'scribe' ? part.core.hardState.term : part.core.term));
  const indexes = parts.map(({ tip }) => setting.nodes.idOf(tip).index);
  const crashes = parts.reduce((sum, { restarts }) => sum + restarts, 0);
  return {
    ...more,
    term: Math.max(...terms) + more.term,
    index: Math.max(...indexes) + more.index,
    crashes: crashes + more.crashes,
  };
}
