/**
 * Checks that the readers of one stream in a stress run all see the same messages, with none lost, duplicated or
 * reordered. A violation throws WrongAnswer.
 *
 * A position in the stream is the number of messages before it. Several producers write concurrently, so the order is
 * not known in advance. The first reader to reach a position establishes which message is there. That message must be
 * the next one in its producer's sequence, and every later reader must find the same message there.
 */
import { sum } from '../../../../src/base/statistics.ts';
import { WrongAnswer } from '../../../../src/tools/stress/answers.ts';
import { type Message, messageOf } from './messages.ts';

/** A reader's place in the stream: the checker's position, and the server's opaque offset for that position. */
export interface Bookmark {
  readonly position: number;
  readonly offset: string;
}

export const START: Bookmark = { position: 0, offset: '-1' };

export class StreamChecker {
  readonly name: string;
  /**
   * A producer numbers its messages from 1. For each producer, these three arrays hold the highest number that was
   * sent, that was acknowledged, and that any reader has seen.
   */
  readonly #sent: number[];
  readonly #acknowledged: number[];
  readonly #read: number[];
  /** The messages that readers have seen, in stream order, from the position `#forgotten` on (see `forget`). */
  readonly #order: Omit<Message, 'text'>[] = [];
  #forgotten = 0;
  /** The server is allowed to have trimmed the messages before this position. */
  #mayBeTrimmed = 0;

  constructor(name: string, producers: number) {
    this.name = name;
    this.#sent = Array<number>(producers).fill(0);
    this.#acknowledged = [...this.#sent];
    this.#read = [...this.#sent];
  }

  /** The number of messages sent: an upper bound for the length of the stream. */
  get sent(): number {
    return sum(this.#sent);
  }

  /** The number of messages acknowledged: a lower bound for the length of the stream. */
  get acknowledged(): number {
    return sum(this.#acknowledged);
  }

  /** Returns the producer's next message, and counts that message as sent. */
  next(producer: number): Message {
    this.#sent[producer]! += 1;
    return messageOf(this.name, producer, this.#sent[producer]!);
  }

  /** Records that all messages that the producer has sent are acknowledged. */
  acknowledge(producer: number): void {
    this.#acknowledged[producer] = this.#sent[producer]!;
  }

  /** Checks the messages that a reader has received, starting at the position `from`. Returns its new position. */
  read(from: number, messages: readonly Message[]): number {
    for (const [at, message] of messages.entries()) this.#check(from + at, message);
    return from + messages.length;
  }

  /**
   * Call this before a read begins. When the server reports that the reader is up to date, call the returned function
   * with the reader's position. It checks that the reader has passed every message acknowledged before the read.
   */
  beginRead(): (position: number) => void {
    const due = [...this.#acknowledged];
    return (position) => {
      const unread = this.#order.slice(Math.max(0, position - this.#forgotten));
      for (const [producer, number] of due.entries())
        if (number > this.#read[producer]! || unread.some((it) => it.producer === producer && it.number <= number))
          this.#fail(
            `lost: it ends at ${position}, without the acknowledged message ${number} of producer ${producer}`,
          );
    };
  }

  /** Records that messages before `position` may be trimmed from now on. */
  mayTrim(position: number): void {
    this.#mayBeTrimmed = Math.max(this.#mayBeTrimmed, position);
  }

  /**
   * Returns whether the checker knows where a read from this bookmark begins. The only unknown case is `START` after a
   * trim: the read begins at the oldest remaining message, and the server does not say how many messages were trimmed.
   */
  canPlace({ position, offset }: Bookmark): boolean {
    return position !== START.position || offset !== START.offset || this.#mayBeTrimmed === 0;
  }

  /** Call this when the server answers that `position` was trimmed. Throws WrongAnswer if no trim allowed that. */
  gone(position: number): void {
    if (position >= this.#mayBeTrimmed) this.#fail(`lost: position ${position} is gone, and nobody has trimmed it`);
  }

  /** Frees the memory of the messages before `position`. Later reads of them are checked for their text only. */
  forget(position: number): void {
    this.#forgotten += this.#order.splice(0, Math.max(0, position - this.#forgotten)).length;
  }

  #check(position: number, message: Message): void {
    const { producer, number, text } = message;
    const what = `position ${position} has message ${number} of producer ${producer}`;
    if (!(number <= this.#sent[producer]!) || text !== messageOf(this.name, producer, number).text)
      this.#fail(`never sent: ${what}, with the text ${JSON.stringify(text)}`);
    if (position < this.#forgotten) return;
    const known = this.#order[position - this.#forgotten];
    if (known !== undefined) {
      if (known.producer === producer && known.number === number) return;
      this.#fail(`changed: ${what}; a reader before found message ${known.number} of producer ${known.producer}`);
    }
    const last = this.#read[producer]!;
    if (number !== last + 1)
      this.#fail(`${number <= last ? 'doubled' : 'lost or out of order'}: ${what} after ${last}`);
    this.#read[producer] = number;
    this.#order.push({ producer, number });
  }

  #fail(what: string): never {
    throw new WrongAnswer(`stream ${this.name}: ${what}`);
  }
}
