/** A run is a group of successive requests of one Redis client, executed together to save round trips. */

import type { Piece } from '../../resp/encode.ts';
import { inVersion3 } from '../../resp/resp3.ts';
import { commandNamed } from '../store/commands.ts';
import { REPLY, sizeOfWords } from '../store/entry-codec.ts';
import type { Grouped, LogAccess, OwnEntry, Part } from './log-access.ts';
import type { Place } from './server-info.ts';
import type { Step } from './session.ts';

const MAX_REQUESTS = 1024;
const MAX_BYTES = 512 * 1024;

export class Pipeline {
  readonly #place: Place;
  /** Reads before any write. They are answered by one query, without a log entry. */
  readonly #reads: (readonly Buffer[])[] = [];
  /** All requests of a run that starts with a write or with a reply that is already known. */
  readonly #parts: Part[] = [];
  /** The last part, if it can hold more commands. */
  #group: Grouped[] | null = null;
  /** True if the last part has a read. Later requests must join it, as its execution may stop at a long reply. */
  #mayStop = false;
  #count = 0;
  #bytes = 0;
  /** Applies SELECT and HELLO from a transaction to the client's connection, once the transaction has succeeded. */
  #executed: ((result: Piece) => void) | null = null;

  constructor(place: Place) {
    this.#place = place;
  }

  /** Collect a request, to execute several together. Returns false if this one must wait until the others are done. */
  take(step: Step): boolean {
    if (this.#count >= MAX_REQUESTS || this.#bytes >= MAX_BYTES || this.#executed !== null) return false;
    const taken = this.#reads.length > 0 ? this.#takeRead(step) : this.#takeAny(step);
    if (taken) this.#count++;
    return taken;
  }

  #takeRead(step: Step): boolean {
    if (step.kind !== 'read') return false;
    this.#reads.push(step.words);
    this.#bytes += sizeOfWords(step.words);
    return true;
  }

  #takeAny(step: Step): boolean {
    switch (step.kind) {
      case 'watch':
        return false;
      case 'reply':
        if (this.#mayStop) return step.closes !== true && this.#join([REPLY, Buffer.from(step.reply, 'latin1')], false);
        this.#add(step.reply, step.reply.length);
        return true;
      case 'read':
        if (this.#parts.length === 0) return this.#takeRead(step);
        if (this.#parts.every((part) => typeof part === 'string')) return false; // then the read needs no log entry
        return commandNamed(String(step.words[0]))?.keys[0] !== 0 && this.#join(step.words, true);
      case 'write':
        return this.#join(step.words, false);
      case 'entry':
        if (this.#mayStop) return false;
        this.#add(step, step.entry.length);
        this.#executed = step.executed ?? null;
        return true;
    }
  }

  #add(part: string | OwnEntry, bytes: number): void {
    this.#parts.push(part);
    this.#bytes += bytes;
    this.#group = null;
  }

  /** Put a command into the same log entry as the commands before it. */
  #join(words: readonly Buffer[], isRead: boolean): boolean {
    const size = sizeOfWords(words);
    if (this.#bytes > 0 && this.#bytes + size > MAX_BYTES) return false;
    if (this.#group === null) {
      this.#group = [];
      this.#parts.push(this.#group);
    }
    this.#group.push({ words, isRead });
    this.#mayStop ||= isRead;
    this.#bytes += size;
    return true;
  }

  /** Execute the collected requests and yield their replies in order, a few at a time to save memory. */
  async *carryOut(log: LogAccess): AsyncGenerator<readonly Piece[], void> {
    const { protocol, database } = this.#place;
    const replies = this.#reads.length > 0 ? log.read(this.#reads, database) : log.execute(this.#parts, this.#place);
    for await (const pieces of replies) {
      this.#executed?.(pieces.at(-1) as Piece);
      yield protocol === 3 ? pieces.map(inVersion3) : pieces;
    }
  }
}
