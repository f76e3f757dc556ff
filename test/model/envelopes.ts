/**
 * Interns envelopes, so that equal envelopes have the same number. An envelope is a message or a link event, together
 * with its sender and its receiver.
 */
import type { Message, PeerKey } from '../../src/core/messages.ts';
import { describeMessage } from '../sim/trace.ts';
import { type Cast, type Symmetry, slotOf } from './names.ts';
import { copy, type Origin, textOf } from './snapshot.ts';

export type Content =
  | { readonly kind: 'message'; readonly message: Message }
  /** The sender has started after `restarts` restarts, and a link to it is up. */
  | { readonly kind: 'up'; readonly restarts: number }
  /** The sender's process has died. */
  | { readonly kind: 'down' };

const ANSWERS: ReadonlySet<Message['kind']> = new Set(['probeReply', 'voteReply', 'appendReply'] as const);

export interface Envelope {
  readonly number: number;
  readonly from: PeerKey;
  readonly to: PeerKey;
  readonly toSlot: number;
  readonly content: Content;
}

export class Envelopes {
  readonly #cast: Cast;
  readonly #all: Envelope[] = [];
  readonly #renamed: number[][] = [];
  readonly #byText = new Map<string, number>();
  readonly #origin: Origin;

  constructor(cast: Cast, nameOf: Origin['nameOf']) {
    this.#cast = cast;
    this.#origin = { now: 0, durableWrite: 0, nameOf };
  }

  at(number: number): Envelope {
    return this.#all[number] as Envelope;
  }

  put(from: PeerKey, to: PeerKey, content: Content): number {
    const normalized = withoutTimes(content);
    const text = `${from} ${to} ${textOf(normalized, this.#origin)}`;
    const known = this.#byText.get(text);
    if (known !== undefined) return known;
    const number = this.#all.length;
    this.#renamed.push([]);
    this.#all.push({
      number,
      from,
      to,
      toSlot: slotOf(this.#cast, to),
      content: normalized,
    });
    this.#byText.set(text, number);
    return number;
  }

  /** Returns the envelope with its names permuted. `place` is the index of the symmetry. */
  renamed(number: number, { rename }: Symmetry, place: number): number {
    const known = this.#renamed[number] as number[];
    if (known[place] === undefined) {
      const { from, to, content } = this.at(number);
      known[place] = this.put(rename(from) as PeerKey, rename(to) as PeerKey, copy(content, rename));
    }
    return known[place];
  }

  /** Whether the envelope holds a reply to a probe, to a request for a vote, or to an append. */
  isAnswer(number: number): boolean {
    const { content } = this.at(number);
    return content.kind === 'message' && ANSWERS.has(content.message.kind);
  }

  describe(number: number): string {
    const { from, content } = this.at(number);
    const what = content.kind === 'message' ? describeMessage(content.message) : `link ${content.kind}`;
    return `<- ${from.slice(7)} ${what}`;
  }
}

/** Erases how long ago a scribe heard its leader. That time is only informative, and would multiply the states. */
function withoutTimes(content: Content): Content {
  if (content.kind !== 'message' || content.message.kind !== 'probeReply' || content.message.leader === null)
    return content;
  const { message } = content;
  return { kind: 'message', message: { ...message, leader: { ...content.message.leader, silentMillis: 0 } } };
}
