/**
 * Checks what readers see of one stream. A position is the number of messages before it. The first reader who comes to a
 * position must find the next message of some producer there, and all later ones the same message.
 */
import { sum } from '../../../base/statistics.ts';
import { WrongAnswer } from '../answers.ts';
import { type Message, messageOf } from './messages.ts';

/** Where a reader is. The offset is the server's name for the position. */
export interface Bookmark {
  readonly position: number;
  readonly offset: string;
}

export const START: Bookmark = { position: 0, offset: '-1' };

export class StreamChecker {
  readonly name: string;
  /** For each producer, the number of its last message that was sent, acknowledged and read. */
  readonly #sent: number[];
  readonly #acknowledged: number[];
  readonly #read: number[];
  /** The messages from position `#forgotten` on. */
  readonly #order: Omit<Message, 'text'>[] = [];
  #forgotten = 0;
  #mayBeTrimmed = 0;

  constructor(name: string, producers: number) {
    this.name = name;
    this.#sent = Array<number>(producers).fill(0);
    this.#acknowledged = [...this.#sent];
    this.#read = [...this.#sent];
  }

  /** The stream has at most so many messages. */
  get sent(): number {
    return sum(this.#sent);
  }

  /** And at least so many. */
  get acknowledged(): number {
    return sum(this.#acknowledged);
  }

  /** The next message that this producer is to send. */
  next(producer: number): Message {
    this.#sent[producer]! += 1;
    return messageOf(this.name, producer, this.#sent[producer]!);
  }

  /** All that this producer has sent is acknowledged. */
  acknowledge(producer: number): void {
    this.#acknowledged[producer] = this.#sent[producer]!;
  }

  /** A reader got these messages from this position on. Returns its new position. */
  read(from: number, messages: readonly Message[]): number {
    for (const [at, message] of messages.entries()) this.#check(from + at, message);
    return from + messages.length;
  }

  /** Call before a read begins, and the result when the reader is told that it has all there is. */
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

  /** From now on, messages before this position may be gone. */
  mayTrim(position: number): void {
    this.#mayBeTrimmed = Math.max(this.#mayBeTrimmed, position);
  }

  /**
   * Whether the messages that have just come for this bookmark begin at its position. The offset of `START` means the oldest
   * message that is left. So after a trim, the server answers it with later messages, and does not say how many it has left out.
   */
  canPlace({ position, offset }: Bookmark): boolean {
    return position !== START.position || offset !== START.offset || this.#mayBeTrimmed === 0;
  }

  /** A reader at this position was told that what it wants was trimmed. */
  gone(position: number): void {
    if (position >= this.#mayBeTrimmed) this.#fail(`lost: position ${position} is gone, and nobody has trimmed it`);
  }

  /** Frees the memory of what was read before this position. Later reads of it are checked for their text only. */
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
