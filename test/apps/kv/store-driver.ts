/** Drives the key-value state machine directly: commands as words in, replies as byte strings out, time as given. */

import { commandNamed } from '../../../src/apps/kv/store/commands.ts';
import {
  decodeAnswer,
  decodeWatchAnswer,
  encodeCommand,
  encodeQuery,
  encodeTransaction,
  encodeWatchQuery,
} from '../../../src/apps/kv/store/entry-codec.ts';
import createKeyValueStore, { type KeyValueStoreOptions } from '../../../src/apps/kv/store/machine.ts';
import type { StateMachine } from '../../../src/node/machine/contract.ts';
import { Entry } from '../../../src/node/machine/entry.ts';

const bytesOf = (words: readonly string[]): Buffer[] => words.map((word) => Buffer.from(word, 'latin1'));

const text = (bytes: Uint8Array | undefined): string => Buffer.from(bytes ?? []).toString('latin1');

export class StoreDriver {
  readonly machine: StateMachine;
  /** Logged time of the next entry, and the reader's clock. */
  now = 1_000_000;
  #index = 0;

  constructor(options?: KeyValueStoreOptions) {
    this.machine = createKeyValueStore(options);
  }

  /** Writes are applied, reads are read; a read that finds the log's clock behind answers `behind`. */
  run(...words: string[]): string {
    return commandNamed(words[0] ?? '')?.kind === 'read' ? this.read(words) : this.apply(encodeCommand(bytesOf(words)));
  }

  /** Words separated by blanks, for commands without blanks in their words. */
  line(line: string): string {
    return this.run(...line.split(' '));
  }

  transaction(...lines: string[]): string {
    return this.guarded([], ...lines);
  }

  /** A transaction that runs if none of the keys was changed after their index. */
  guarded(watches: readonly (readonly [key: string, index: number])[], ...lines: string[]): string {
    const watched = watches.map(([key, index]) => ({ database: 0, key: Buffer.from(key, 'latin1'), index }));
    return this.apply(
      encodeTransaction(
        watched,
        lines.map((line) => bytesOf(line.split(' '))),
      ),
    );
  }

  apply(entry: Uint8Array): string {
    this.#index++;
    return text(this.machine.apply(entry, new Entry(this.#index, 1, this.now)));
  }

  read(words: readonly string[], clock = this.now): string {
    const { clockBehind, answered, replies } = decodeAnswer(this.machine.read(encodeQuery(clock, [bytesOf(words)])));
    return clockBehind && answered === 0 ? 'behind' : text(replies);
  }

  /** What a watch of the key remembers; null when logged time has to be moved on first. */
  watch(key: string, clock = this.now): number | null {
    return decodeWatchAnswer(this.machine.read(encodeWatchQuery(clock, bytesOf([key]))));
  }

  digest(): string {
    return this.line('DEBUG DIGEST');
  }
}
