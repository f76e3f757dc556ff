/**
 * Interns local states and caches their transitions. A local state is the state of one slot, without the messages that
 * it has sent. An event turns a local state into another, and may send envelopes.
 *
 * The cache lets a core run only once for each pair of a local state and an event, however many global states contain
 * the pair. A new local state is interned together with all its symmetric variants.
 */
import { Violation } from '../sim/violation.ts';
import type { Envelope } from './envelopes.ts';
import { withoutCount } from './forget.ts';
import { type Symmetry, symmetries } from './names.ts';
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

/** The result of an event within the bounds. */
export type Outcome =
  | { readonly localState: number; readonly envelopes: readonly number[]; readonly what: string }
  | Violation;

interface LocalState {
  readonly slot: number;
  readonly part: Part;
  readonly received: Map<number, readonly Outcome[]>;
  own: readonly Outcome[] | null;
  crashed: readonly Outcome[] | null;
  readonly read: Map<number, readonly Outcome[]>;
}

// The covering reductions (`Bounds.covering`) skip events whose consequences other events also have:
// - A linked leader may count as live or not at any moment, because it may have been silent or sent a heartbeat. So a
// scribe is stored as if it had just heard its leader, and receives each envelope in both conditions.
// - A vote request is skipped if it, or its refusal, would wait for the disk. The same request can arrive later, when
// it gets the same decision and no fewer messages have been sent.
// - The death of a process is not recorded, because the process might as well be slow. A scribe whose leader has died
// only announces that to the workers.
// - A worker is linked to every incarnation of the others from the start. Only a leader learns that a scribe has
// restarted, because any other worker would merely repeat its messages.
// - Reading the log takes no time. That is sound as long as no log is truncated, which is checked.

/** Returns every state that a scribe can reach by receiving the envelope. */
function receiveCovering(setting: Setting, slot: number, part: ScribePart, envelope: Envelope): ScribePart[] {
  const isMore = setting.bounds.covering === 'more';
  if (isMore && envelope.content.kind === 'down')
    return part.core._currentLeader._leader?.key === envelope.from
      ? [announceLeaderGone(setting, slot, part, envelope)]
      : [];
  return [part, lapse(setting, slot, part)].flatMap((before) => {
    const after = before === null ? null : receive(setting, slot, before, envelope);
    if (before === null || after === null || comesLater(before, after)) return [];
    return [live((isMore ? readDone(setting, slot, after) : null) ?? after)];
  });
}

function announceLeaderGone(setting: Setting, slot: number, part: ScribePart, envelope: Envelope): ScribePart {
  const same = copy(part);
  same.sent.push(...(receive(setting, slot, part, envelope)?.sent ?? []));
  return same;
}

/** Returns the state of a worker after it receives the envelope, or null if the event is skipped. */
function receiveAtWorkerCovering(setting: Setting, part: WorkerPart, envelope: Envelope): WorkerPart | null {
  const { content, from } = envelope;
  const isIdle = content.kind === 'up' && (from.startsWith('worker:') || part.core._leadership === null);
  return content.kind === 'down' || isIdle ? null : receiveAtWorker(setting, part, envelope);
}

/** Whether the event left a vote request, or its refusal, waiting for the disk. */
function comesLater({ core: before, pending }: ScribePart, { core: after, pending: more, sent }: ScribePart): boolean {
  if (after._waitingVotes.length > before._waitingVotes.length) return true;
  const held = after._hardState._held.slice(before._hardState._held.length);
  const isRefusal = held.every(({ send: { message } }) => message.kind === 'voteReply' && message.reason !== 'granted');
  return held.length > 0 && isRefusal && sent.length === 0 && more.length === pending.length;
}

/** Marks the scribe's leader as just heard. */
function live(part: ScribePart): ScribePart {
  const leader = part.core._currentLeader._leader;
  if (leader?.linked === true) leader.lastMessageAt = part.now;
  return part;
}

export class LocalStates {
  /** How many events led out of the bounds. */
  cut = 0;
  readonly symmetries: readonly Symmetry[];
  readonly #setting: Setting;
  readonly #members: number;
  readonly #all: LocalState[] = [];
  readonly #byText = new Map<string, number>();
  readonly #shells: string[] = [];
  /** For each local state and symmetry, the local state with its names permuted. */
  readonly #renamed: Table;
  /** For each pair of symmetries, the index of their composition. */
  readonly #composed: readonly (readonly number[])[];

  constructor(setting: Setting, members: number, alike: number) {
    this.#setting = setting;
    this.#members = members;
    this.symmetries = symmetries(setting.cast, alike);
    this.#renamed = new Table(this.symmetries.length);
    const place = new Map(this.symmetries.map(({ slots }, at) => [slots.join(), at]));
    this.#composed = this.symmetries.map(({ slots: second }) =>
      this.symmetries.map(({ slots: first }) => place.get(first.map((slot) => second[slot]).join()) as number),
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

  renamed(localState: number, symmetry: number): number {
    return this.#renamed.get(localState, symmetry);
  }

  /** Returns the index of the symmetry that applies `first` and then `second`. */
  composed(second: number, first: number): number {
    return (this.#composed[second] as readonly number[])[first] as number;
  }

  #at(localState: number): LocalState {
    return this.#all[localState] as LocalState;
  }

  enter(slot: number, part: Part): number {
    const known = this.#byText.get(this.#textOf(slot, part));
    if (known !== undefined) return known;
    const orbit = this.symmetries.map(({ slots, rename }, at) =>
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

  /** Returns the possible outcomes of delivering an envelope to a local state. */
  deliver(receiver: number, envelope: number): readonly Outcome[] {
    const { received, slot, part } = this.#at(receiver);
    let outcomes = received.get(envelope);
    if (outcomes === undefined) {
      const setting = this.#setting;
      const content = setting.envelopes.at(envelope);
      const what = setting.envelopes.describe(envelope);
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
      received.set(envelope, outcomes);
    }
    return outcomes;
  }

  /** Whether `next` differs from `localState` only in the replies that the worker has counted. */
  countsOn(localState: number, next: number): boolean {
    return this.#shellOf(localState) === this.#shellOf(next);
  }

  /** A worker counts as `leader` if any process in its slot has ever led. */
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

  /** Returns the outcomes of the events that need no envelope, except for crashes and client reads. */
  own(localState: number): readonly Outcome[] {
    const entry = this.#at(localState);
    const { slot, part } = entry;
    const setting = this.#setting;
    entry.own ??= this.#outcomes(
      localState,
      part.kind === 'scribe'
        ? {
            'its disk completes': () => flush(setting, slot, part),
            'its leader no longer counts as live': () =>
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

  /** Returns the outcomes of a client's read at a worker, when clients have already seen index `floor`. */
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
    const envelopes = part.sent;
    part.sent = [];
    const next = this.enter(this.slot(localState), part);
    return next === localState && envelopes.length === 0 ? null : { localState: next, envelopes, what };
  }

  #isBeyond(part: Part): boolean {
    const { bounds, nodes } = this.#setting;
    if (part.tip !== 0 && nodes.at(part.tip).index > bounds.index) return true;
    if (part.kind === 'scribe') return part.core.hardState.term > bounds.term;
    return part.core.term > bounds.term || standsFor(part.core) > bounds.term;
  }
}
