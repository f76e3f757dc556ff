/**
 * What each slot can do in each of its states, looked up: a move is the local state it leads to and the number of the set of letters
 * it says. The machines run once for each local state and event, and what comes of one set of letters at one local state is gathered once.
 */
import { Violation } from '../sim/violation.ts';
import type { Letter } from './letters.ts';
import type { LocalStates, Outcome, Part } from './local-states.ts';
import { Pairs } from './pairs.ts';
import { type Said, SILENCE } from './said.ts';
import type { ScribePart } from './scribe-part.ts';
import { keyOfWorker, type WorkerPart } from './worker-part.ts';

/** Local state and set by turns; a local state below 0 stands for the violation of that number. */
export type Moves = Int32Array;

/** What letters make of who hears them. */
export interface Hearing {
  readonly moves: Moves;
  /** Those that do nothing but count an answer. */
  readonly counts: Moves;
  /** Other moves that such an answer makes: the last one decides. */
  readonly decisions: Moves;
  /** What it says to letters that leave it as it is. */
  readonly answers: number;
}

const NO_MOVES: Moves = new Int32Array(0);
const NOTHING_HEARD: Hearing = { moves: NO_MOVES, counts: NO_MOVES, decisions: NO_MOVES, answers: SILENCE };

// Letters that can do nothing any more, whatever happens: they are forgotten, so that states which differ in them alone
// are one. Each rule rests on something in the hearer (or, of a question, in the asker) that never goes back;
// `reductions.test.ts` compares searches with and without.

/** Whether `letter` can do nothing to the hearer, now or later. */
const isSpent = (hearer: Part, letter: Letter): boolean =>
  hearer.kind === 'scribe' ? isSpentAtScribe(hearer, letter) : isSpentAtWorker(hearer, letter);

const isSpentAtScribe = ({ gone }: ScribePart, { from, content }: Letter): boolean =>
  gone.has(from) || content.kind === 'up';

function isSpentAtWorker(part: WorkerPart, { from, to, content }: Letter): boolean {
  if (part.gone.has(from)) return true;
  if (content.kind === 'down') return false;
  if (content.kind === 'up') return (part.linked.get(from.slice(7, 9)) ?? -1) >= content.restarts;
  if (to !== keyOfWorker(part)) return true; // no incarnation comes back
  const { message } = content;
  const { _state: state, _leadership: leadership, _following: following } = part.core;
  switch (message.kind) {
    case 'readReply':
      return !isAwaited(part, message.request);
    case 'probeReply':
      return !isProbing(part, message.round) && (message.leader === null || !message.leaderLive);
    case 'voteReply':
      return message.requestTerm <= termsBehind(part);
    case 'appendReply': {
      if (message.incarnation !== part.incarnation) return true;
      return leadership === null ? message.term <= termsBehind(part) : message.term < state.term;
    }
    case 'append':
    case 'fetch':
      return message.term < following._term;
    default:
      return false;
  }
}

/** Whether nobody waits for what may come of this any more: a question's answers are spent, and it does nothing else. */
function isMoot(asker: Part, { from, content }: Letter): boolean {
  if (asker.kind === 'scribe' || content.kind !== 'message' || content.message.kind !== 'read') return false;
  return from !== keyOfWorker(asker) || !isAwaited(asker, content.message.request);
}

/** No term up to this one will be asked votes for, or led in, any more, but for one led in now. */
function termsBehind({ core: { _election: election, term } }: WorkerPart): number {
  return election?._phase === 'voting' ? Math.min(term, election._term - 1) : term;
}

/** Requests are numbered upwards. */
function isAwaited({ core: { _state, _election, _following } }: WorkerPart, request: number): boolean {
  if (request > _state._requests) return true;
  const pieces = [_election?._catchUp, _following._catchUp].flatMap((catchUp) => catchUp?._pieces ?? []);
  return pieces.some(({ number, answer }) => number === request && answer === null);
}

function isProbing({ core: { _state, _election, _leadership } }: WorkerPart, round: number): boolean {
  const isHeard = _election !== null && _election._phase !== 'voting' && _election._round === round;
  if (round > _state._requests || isHeard) return true;
  return [...(_leadership?._disks._asked.values() ?? [])].some((asked) => asked.round === round);
}

export class MoveTable {
  readonly localStates: LocalStates;
  readonly said: Said;
  readonly #violations: Violation[] = [];
  readonly #own: Moves[] = [];
  readonly #crashes: Moves[] = [];
  readonly #reads = new Map<string, Moves>();
  readonly #hearings: Hearing[] = [];
  readonly #byPair = new Pairs();
  readonly #withoutMoot = new Pairs();
  readonly #kept = new Pairs();

  constructor(localStates: LocalStates, said: Said) {
    this.localStates = localStates;
    this.said = said;
  }

  violation(localState: number): Violation {
    return this.#violations[-1 - localState] as Violation;
  }

  /** What the letters of a set that are meant for this local state's slot make of it. */
  hears(localState: number, set: number): Hearing {
    const subset = this.said.to(set, this.localStates.slot(localState));
    if (subset === SILENCE) return NOTHING_HEARD;
    let at = this.#byPair.get(localState, subset);
    if (at === -1) {
      at = this.#hearings.length;
      this.#hearings.push(this.#gather(localState, subset));
      this.#byPair.put(localState, subset, at);
    }
    return this.#hearings[at] as Hearing;
  }

  /** A set without what can do nothing to `hearer` any more. */
  kept(hearer: number, set: number): number {
    if (this.said.to(set, this.localStates.slot(hearer)) === SILENCE) return set;
    let kept = this.#kept.get(hearer, set);
    if (kept === -1) {
      const { post } = this.said;
      const part = this.localStates.part(hearer);
      const slot = this.localStates.slot(hearer);
      kept = this.said.enter(
        this.said.letters(set).filter((letter) => post.at(letter).toSlot !== slot || !isSpent(part, post.at(letter))),
      );
      this.#kept.put(hearer, set, kept);
    }
    return kept;
  }

  /** A set without the questions whose answers nobody in `localState` waits for any more. */
  withoutMoot(localState: number, set: number): number {
    let remaining = this.#withoutMoot.get(localState, set);
    if (remaining === -1) {
      const part = this.localStates.part(localState);
      remaining = this.said.enter(this.said.letters(set).filter((letter) => !isMoot(part, this.said.post.at(letter))));
      this.#withoutMoot.put(localState, set, remaining);
    }
    return remaining;
  }

  own(localState: number): Moves {
    this.#own[localState] ??= this.#movesOf(this.localStates.own(localState));
    return this.#own[localState];
  }

  crashes(localState: number): Moves {
    this.#crashes[localState] ??= this.#movesOf(this.localStates.crashed(localState));
    return this.#crashes[localState];
  }

  /** A client reads at a worker when `floor` has been shown. */
  reads(localState: number, floor: number): Moves {
    const name = `${localState} ${floor}`;
    let moves = this.#reads.get(name);
    if (moves === undefined) {
      moves = this.#movesOf(this.localStates.read(localState, floor));
      this.#reads.set(name, moves);
    }
    return moves;
  }

  #gather(localState: number, subset: number): Hearing {
    const { localStates, said } = this;
    const moves: Outcome[] = [];
    const counts: Outcome[] = [];
    const decisions: Outcome[] = [];
    let answers = SILENCE;
    for (const letter of said.letters(subset)) {
      const isAnswer = said.post.isAnswer(letter);
      for (const outcome of localStates.deliver(localState, letter)) {
        if (outcome instanceof Violation) moves.push(outcome);
        else if (outcome.localState === localState) answers = said.union(answers, said.enter(outcome.letters));
        else if (!isAnswer) moves.push(outcome);
        else if (outcome.letters.length === 0 && localStates.countsOn(localState, outcome.localState))
          counts.push(outcome);
        else decisions.push(outcome);
      }
    }
    return {
      moves: this.#movesOf(moves),
      counts: this.#movesOf(counts),
      decisions: this.#movesOf(decisions),
      answers,
    };
  }

  #movesOf(outcomes: readonly Outcome[]): Moves {
    if (outcomes.length === 0) return NO_MOVES;
    return Int32Array.from(outcomes.flatMap((outcome) => this.#moveOf(outcome)));
  }

  #moveOf(outcome: Outcome): [number, number] {
    if (!(outcome instanceof Violation)) return [outcome.localState, this.said.enter(outcome.letters)];
    this.#violations.push(outcome);
    return [-this.#violations.length, SILENCE];
  }
}
