/**
 * Caches the moves of each local state as arrays of numbers, for the inner loop of the search. A move is a pair of the
 * next local state and the set of envelopes that is sent on the way there.
 */
import { Violation } from '../sim/violation.ts';
import type { Envelope } from './envelopes.ts';
import type { LocalStates, Outcome, Part } from './local-states.ts';
import { Pairs } from './pairs.ts';
import type { ScribePart } from './scribe-part.ts';
import { EMPTY_SET, type SentSets } from './sent-sets.ts';
import { keyOfWorker, type WorkerPart } from './worker-part.ts';

/** Alternating local states and sets. A negative local state encodes the number of a violation. */
export type Moves = Int32Array;

/** How a local state reacts to a set of envelopes. */
export interface Reactions {
  readonly moves: Moves;
  /** The moves that only count a reply. */
  readonly counts: Moves;
  /** The other moves that a reply causes, as when it completes a quorum. */
  readonly decisions: Moves;
  /** The set that is sent in answer to envelopes which leave the local state unchanged. */
  readonly answers: number;
}

const NO_MOVES: Moves = new Int32Array(0);
const NO_REACTIONS: Reactions = { moves: NO_MOVES, counts: NO_MOVES, decisions: NO_MOVES, answers: EMPTY_SET };

// A reduction of the state space: envelopes that can never have an effect again are dropped, so that states which
// differ only in them become equal. Each rule rests on a value that never decreases in the receiver or, for a request,
// in the sender. `reductions.test.ts` compares searches with and without this reduction.

/** Whether the envelope can have no effect on the receiver, now or later. */
const isSpent = (receiver: Part, envelope: Envelope): boolean =>
  receiver.kind === 'scribe' ? isSpentAtScribe(receiver, envelope) : isSpentAtWorker(receiver, envelope);

const isSpentAtScribe = ({ gone }: ScribePart, { from, content }: Envelope): boolean =>
  gone.has(from) || content.kind === 'up';

function isSpentAtWorker(part: WorkerPart, { from, to, content }: Envelope): boolean {
  if (part.gone.has(from)) return true;
  if (content.kind === 'down') return false;
  if (content.kind === 'up') return (part.linked.get(from.slice(7, 9)) ?? -1) >= content.restarts;
  if (to !== keyOfWorker(part)) return true; // an old incarnation never returns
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

/** Whether the envelope is a read request whose reply the sender no longer awaits. */
function isMoot(asker: Part, { from, content }: Envelope): boolean {
  if (asker.kind === 'scribe' || content.kind !== 'message' || content.message.kind !== 'read') return false;
  return from !== keyOfWorker(asker) || !isAwaited(asker, content.message.request);
}

/** Returns the highest term in which the worker will never again campaign or begin to lead. */
function termsBehind({ core: { _election: election, term } }: WorkerPart): number {
  return election?._phase === 'voting' ? Math.min(term, election._term - 1) : term;
}

/** Whether a reply to `request` may still be used. Request numbers only rise, so a higher number may yet be used. */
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
  readonly sentSets: SentSets;
  readonly #violations: Violation[] = [];
  readonly #own: Moves[] = [];
  readonly #crashes: Moves[] = [];
  readonly #reads = new Map<string, Moves>();
  readonly #reactions: Reactions[] = [];
  readonly #byPair = new Pairs();
  readonly #withoutMoot = new Pairs();
  readonly #kept = new Pairs();

  constructor(localStates: LocalStates, sentSets: SentSets) {
    this.localStates = localStates;
    this.sentSets = sentSets;
  }

  violation(localState: number): Violation {
    return this.#violations[-1 - localState] as Violation;
  }

  /** Returns how the local state reacts to those envelopes of `set` that are addressed to its slot. */
  reactionsTo(localState: number, set: number): Reactions {
    const subset = this.sentSets.to(set, this.localStates.slot(localState));
    if (subset === EMPTY_SET) return NO_REACTIONS;
    let at = this.#byPair.get(localState, subset);
    if (at === -1) {
      at = this.#reactions.length;
      this.#reactions.push(this.#gather(localState, subset));
      this.#byPair.put(localState, subset, at);
    }
    return this.#reactions[at] as Reactions;
  }

  /** Returns `set` without the envelopes that can no longer have an effect on `receiver`. */
  kept(receiver: number, set: number): number {
    if (this.sentSets.to(set, this.localStates.slot(receiver)) === EMPTY_SET) return set;
    let kept = this.#kept.get(receiver, set);
    if (kept === -1) {
      const { allEnvelopes } = this.sentSets;
      const part = this.localStates.part(receiver);
      const slot = this.localStates.slot(receiver);
      kept = this.sentSets.enter(
        this.sentSets
          .envelopes(set)
          .filter((envelope) => allEnvelopes.at(envelope).toSlot !== slot || !isSpent(part, allEnvelopes.at(envelope))),
      );
      this.#kept.put(receiver, set, kept);
    }
    return kept;
  }

  /** Returns `set` without the requests whose replies `localState` no longer awaits. */
  withoutMoot(localState: number, set: number): number {
    let remaining = this.#withoutMoot.get(localState, set);
    if (remaining === -1) {
      const part = this.localStates.part(localState);
      remaining = this.sentSets.enter(
        this.sentSets.envelopes(set).filter((envelope) => !isMoot(part, this.sentSets.allEnvelopes.at(envelope))),
      );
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

  /** Returns the moves for a client's read at a worker, when clients have already seen index `floor`. */
  reads(localState: number, floor: number): Moves {
    const name = `${localState} ${floor}`;
    let moves = this.#reads.get(name);
    if (moves === undefined) {
      moves = this.#movesOf(this.localStates.read(localState, floor));
      this.#reads.set(name, moves);
    }
    return moves;
  }

  #gather(localState: number, subset: number): Reactions {
    const { localStates, sentSets } = this;
    const moves: Outcome[] = [];
    const counts: Outcome[] = [];
    const decisions: Outcome[] = [];
    let answers = EMPTY_SET;
    for (const envelope of sentSets.envelopes(subset)) {
      const isAnswer = sentSets.allEnvelopes.isAnswer(envelope);
      for (const outcome of localStates.deliver(localState, envelope)) {
        if (outcome instanceof Violation) moves.push(outcome);
        else if (outcome.localState === localState)
          answers = sentSets.union(answers, sentSets.enter(outcome.envelopes));
        else if (!isAnswer) moves.push(outcome);
        else if (outcome.envelopes.length === 0 && localStates.countsOn(localState, outcome.localState))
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
    if (!(outcome instanceof Violation)) return [outcome.localState, this.sentSets.enter(outcome.envelopes)];
    this.#violations.push(outcome);
    return [-this.#violations.length, EMPTY_SET];
  }
}
