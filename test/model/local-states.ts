/**
 * The states that single slots can be in but for the letters they have under way, one number for equal ones, and what each
 * event makes of them: another local state, and letters. So the machines run only once for each pair of a local state and an event, in however
 * many states of the whole it occurs. All exchanges of names of a local state are entered together.
 */
import { Violation } from '../sim/violation.ts';
import { withoutCount } from './forget.ts';
import type { Letter } from './letters.ts';
import { type Exchange, exchanges } from './names.ts';
import { crashScribe, flush, lapse, readDone, receive, type ScribePart, textOfScribe } from './scribe-part.ts';
import type { Setting } from './setting.ts';
import { copy } from './snapshot.ts';
import { Table } from './table.ts';
import {
  crashWorker,
  propose,
  read,
  receiveAtWorker,
  standsFor,
  textOfWorker,
  tick,
  type WorkerPart,
} from './worker-part.ts';

export type Part = ScribePart | WorkerPart;

/** What an event leads to within the bounds. */
export type Outcome =
  | { readonly localState: number; readonly letters: readonly number[]; readonly what: string }
  | Violation;

interface LocalState {
  readonly slot: number;
  readonly part: Part;
  readonly received: Map<number, readonly Outcome[]>;
  own: readonly Outcome[] | null;
  crashed: readonly Outcome[] | null;
  readonly read: Map<number, readonly Outcome[]>;
}

// What need not be seen to happen, because whatever comes of it comes of something else as well:
// - Whether a leader that was heard and is linked counts as live is open at every moment: it may have been silent for an election
//   timeout, and another heartbeat may have come. So a scribe at rest is kept as one that has just heard it, and hears each letter
//   both ways.
// - A request for votes that would wait for the disk arrives later, and so does one whose refusal would: then the same is
//   decided, with no less said by then.
// - That a process is gone is not taken in: it may as well be slow. A scribe whose leader that is tells everybody, that is all.
// - A worker is linked to every process of the others from the start, and only a leader hears that a scribe has started again:
//   to anybody else a new link means to say again what has been said.
// - Reading the log takes no time, as long as no log is ever cut, which is checked: what is read is the same later.

/** Everything that a letter can make of a scribe. */
function receiveCovering(setting: Setting, slot: number, part: ScribePart, letter: Letter): ScribePart[] {
  const isMore = setting.bounds.covering === 'more';
  if (isMore && letter.content.kind === 'down')
    return part.core._heard._leader?.key === letter.from ? [announceLeaderGone(setting, slot, part, letter)] : [];
  return [part, lapse(setting, slot, part)].flatMap((before) => {
    const after = before === null ? null : receive(setting, slot, before, letter);
    if (before === null || after === null || comesLater(before, after)) return [];
    return [live((isMore ? readDone(setting, slot, after) : null) ?? after)];
  });
}

function announceLeaderGone(setting: Setting, slot: number, part: ScribePart, letter: Letter): ScribePart {
  const same = copy(part);
  same.sent.push(...(receive(setting, slot, part, letter)?.sent ?? []));
  return same;
}

/** What a letter makes of a worker. */
function receiveAtWorkerCovering(setting: Setting, part: WorkerPart, letter: Letter): WorkerPart | null {
  const { content, from } = letter;
  const isIdle = content.kind === 'up' && (from.startsWith('worker:') || part.core._leadership === null);
  return content.kind === 'down' || isIdle ? null : receiveAtWorker(setting, part, letter);
}

/** A request for votes waits, or its refusal does. */
function comesLater({ core: before, pending }: ScribePart, { core: after, pending: more, sent }: ScribePart): boolean {
  if (after._waitingVotes.length > before._waitingVotes.length) return true;
  const held = after._hardState._held.slice(before._hardState._held.length);
  const isRefusal = held.every(({ send: { message } }) => message.kind === 'voteReply' && message.reason !== 'granted');
  return held.length > 0 && isRefusal && sent.length === 0 && more.length === pending.length;
}

/** As if its leader had just been heard. */
function live(part: ScribePart): ScribePart {
  const leader = part.core._heard._leader;
  if (leader?.linked === true) leader.heardAt = part.now;
  return part;
}

export class LocalStates {
  /** Events that led out of the bounds. */
  cut = 0;
  readonly exchanges: readonly Exchange[];
  readonly #setting: Setting;
  readonly #members: number;
  readonly #all: LocalState[] = [];
  readonly #byText = new Map<string, number>();
  readonly #shells: string[] = [];
  /** By local state and exchange: what the exchange makes of it. */
  readonly #renamed: Table;
  /** Position of the exchange that does one after the other. */
  readonly #composed: readonly (readonly number[])[];

  constructor(setting: Setting, members: number, alike: number) {
    this.#setting = setting;
    this.#members = members;
    this.exchanges = exchanges(setting.cast, alike);
    this.#renamed = new Table(this.exchanges.length);
    const place = new Map(this.exchanges.map(({ slots }, at) => [slots.join(), at]));
    this.#composed = this.exchanges.map(({ slots: second }) =>
      this.exchanges.map(({ slots: first }) => place.get(first.map((slot) => second[slot]).join()) as number),
    );
  }

  get count(): number {
    return this.#all.length;
  }

  part(localState: number): Part {
    return this.#at(localState).part;
  }

  slot(localState: number): number {
    return this.#at(localState).slot;
  }

  renamed(localState: number, exchange: number): number {
    return this.#renamed.get(localState, exchange);
  }

  /** The exchange that does `first`, then `second`. */
  composed(second: number, first: number): number {
    return (this.#composed[second] as readonly number[])[first] as number;
  }

  #at(localState: number): LocalState {
    return this.#all[localState] as LocalState;
  }

  enter(slot: number, part: Part): number {
    const known = this.#byText.get(this.#textOf(slot, part));
    if (known !== undefined) return known;
    const orbit = this.exchanges.map(({ slots, rename }, at) =>
      at === 0 ? this.#add(slot, part) : this.#add(slots[slot] as number, copy(part, rename)),
    );
    for (const [first, localState] of orbit.entries()) {
      for (const [second, row] of this.#composed.entries())
        this.#renamed.put(localState, second, orbit[row[first] as number] as number);
    }
    return orbit[0] as number;
  }

  #textOf(slot: number, part: Part): string {
    const text = part.kind === 'scribe' ? textOfScribe(this.#setting, part) : textOfWorker(this.#setting, part);
    return `${slot}${text}`;
  }

  #add(slot: number, part: Part): number {
    const text = this.#textOf(slot, part);
    const known = this.#byText.get(text);
    if (known !== undefined) return known;
    this.#byText.set(text, this.#all.length);
    this.#all.push({ slot, part, received: new Map(), own: null, crashed: null, read: new Map() });
    return this.#all.length - 1;
  }

  /** What a letter can make of a local state. */
  deliver(receiver: number, letter: number): readonly Outcome[] {
    const { received, slot, part } = this.#at(receiver);
    let outcomes = received.get(letter);
    if (outcomes === undefined) {
      const setting = this.#setting;
      const content = setting.letters.at(letter);
      const what = setting.letters.describe(letter);
      outcomes = this.#outcomesOf(receiver, what, () => {
        if (part.kind === 'worker')
          return (setting.bounds.covering === 'more' ? receiveAtWorkerCovering : receiveAtWorker)(
            setting,
            part,
            content,
          );
        return setting.bounds.covering !== 'none'
          ? receiveCovering(setting, slot, part, content)
          : receive(setting, slot, part, content);
      });
      received.set(letter, outcomes);
    }
    return outcomes;
  }

  /** Whether `next` differs from `localState` in nothing but the answers counted so far: to its probe, its request for votes, or as a leader. */
  countsOn(localState: number, next: number): boolean {
    return this.#shellOf(localState) === this.#shellOf(next);
  }

  /** `leader`: a process in that slot has led. */
  kind(localState: number): 'scribe' | 'leader' | 'learner' {
    const { part } = this.#at(localState);
    if (part.kind === 'scribe') return 'scribe';
    return part.leaderships.length > 0 ? 'leader' : 'learner';
  }

  leads(localState: number): boolean {
    const { part } = this.#at(localState);
    return part.kind === 'worker' && part.core._leadership !== null;
  }

  #shellOf(localState: number): string {
    const { slot, part } = this.#at(localState);
    this.#shells[localState] ??= part.kind === 'scribe' ? `${localState}` : this.#textOf(slot, withoutCount(part));
    return this.#shells[localState];
  }

  /** What happens in the slot without a letter, crashes and reads aside. */
  own(localState: number): readonly Outcome[] {
    const entry = this.#at(localState);
    const { slot, part } = entry;
    const setting = this.#setting;
    entry.own ??= this.#outcomes(
      localState,
      part.kind === 'scribe'
        ? {
            'its disk completes': () => flush(setting, slot, part),
            'its leader counts as live no more': () =>
              setting.bounds.covering === 'none' ? lapse(setting, slot, part) : null,
            'its disk answers a read': () => readDone(setting, slot, part),
          }
        : { ticks: () => tick(setting, part), 'takes a command': () => propose(setting, part) },
    );
    return entry.own;
  }

  crashed(localState: number): readonly Outcome[] {
    const entry = this.#at(localState);
    const { slot, part } = entry;
    const setting = this.#setting;
    if (entry.crashed !== null) return entry.crashed;
    const ways: Record<string, () => Part> = {};
    if (part.kind === 'worker') ways['crashes and starts'] = () => crashWorker(setting, slot, part, this.#members);
    else {
      for (let kept = 0; kept <= part.pending.length; kept++)
        ways[`crashes with ${kept} of ${part.pending.length} writes done, and starts`] = () =>
          crashScribe(setting, slot, part, kept);
    }
    entry.crashed = this.#outcomes(localState, ways);
    return entry.crashed;
  }

  /** A client reads at a worker when `floor` has been shown. */
  read(localState: number, floor: number): readonly Outcome[] {
    const { read: known, part } = this.#at(localState);
    let outcomes = known.get(floor);
    if (outcomes === undefined) {
      outcomes = this.#outcomesOf(localState, `is asked for a read, ${floor} shown before`, () =>
        part.kind === 'worker' ? read(this.#setting, part, floor) : null,
      );
      known.set(floor, outcomes);
    }
    return outcomes;
  }

  #outcomes(localState: number, events: Readonly<Record<string, () => Part | null>>): readonly Outcome[] {
    return Object.entries(events).flatMap(([what, event]) => this.#outcomesOf(localState, what, event));
  }

  #outcomesOf(localState: number, what: string, event: () => Part | readonly Part[] | null): readonly Outcome[] {
    try {
      const parts = event() ?? [];
      const outcomes =
        'kind' in parts
          ? [this.#outcome(localState, what, parts)]
          : parts.map((part) => this.#outcome(localState, what, part));
      return outcomes.filter((outcome) => outcome !== null);
    } catch (error) {
      if (error instanceof Violation) return [error];
      return [new Violation('machine-threw', error instanceof Error ? `${error.stack}` : String(error))];
    }
  }

  #outcome(localState: number, what: string, part: Part): Outcome | null {
    if (this.#isBeyond(part)) {
      this.cut++;
      return null;
    }
    const letters = part.sent;
    part.sent = [];
    const next = this.enter(this.slot(localState), part);
    return next === localState && letters.length === 0 ? null : { localState: next, letters, what };
  }

  #isBeyond(part: Part): boolean {
    const { bounds, nodes } = this.#setting;
    if (part.tip !== 0 && nodes.at(part.tip).index > bounds.index) return true;
    if (part.kind === 'scribe') return part.core.hardState.term > bounds.term;
    return part.core.term > bounds.term || standsFor(part.core) > bounds.term;
  }
}
