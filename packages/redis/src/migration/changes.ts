/**
 * Tracks which keys change on the source server during a live import (import-server.ts), by reading the source's
 * replication stream. The import then copies those keys again.
 *
 * The import does not replay the commands, because their results depend on when they run. For example, a command may
 * extend a key's lifetime on the source just before the key would expire. By the time that command is replayed in the
 * cluster, the key may have expired there.
 */
import { ScriptoriumError } from 'scriptorium/service';
import type { Connection } from './connection.ts';

/** The data that has changed on the source and must be copied again. */
export interface Changed {
  /** True if all data must be copied: at the start, and after a command that affects a whole database. */
  everything: boolean;
  functions: boolean;
  /** The names of the changed keys, by database. They are latin1 strings, which preserve all bytes. */
  readonly keys: Map<number, Set<string>>;
}

/**
 * Where a command's keys are among its words, as Redis' `COMMAND` reports it. Word 0 is the command's name. Keys are at
 * every `step`th word from `first` to `last`. A negative `last` counts from the end.
 */
interface Syntax {
  readonly flags: readonly string[];
  readonly first: number;
  readonly last: number;
  readonly step: number;
}

export type CommandTable = ReadonlyMap<string, Syntax>;

/** Asks a server for its commands. The table is keyed by lower-case names, such as `set` and `xgroup|create`. */
export async function commandTableOf(server: Connection): Promise<CommandTable> {
  const commands = (await server.call('COMMAND')) as unknown[][];
  const all = commands.flatMap((row) => [row, ...((row[9] ?? []) as unknown[][])]);
  return new Map(
    all.map(([name, , flags, first, last, step]) => [
      String(name).toLowerCase(),
      { flags: (flags as Buffer[]).map(String), first: Number(first), last: Number(last), step: Number(step) },
    ]),
  );
}

const lowerCase = (word: Buffer | undefined): string => word?.toString('latin1', 0, 64).toLowerCase() ?? '';

export class Changes {
  readonly #table: CommandTable;
  readonly #askForKeys: (words: readonly Buffer[]) => Promise<readonly Buffer[]>;
  #changed: Changed = { everything: true, functions: true, keys: new Map() };
  #database = 0;
  #asked: Promise<unknown> = Promise.resolve();

  /**
   * `askForKeys` asks the source which keys a command has. It is used for commands whose keys have no fixed positions.
   */
  constructor(table: CommandTable, askForKeys: (words: readonly Buffer[]) => Promise<readonly Buffer[]>) {
    this.#table = table;
    this.#askForKeys = askForKeys;
  }

  /**
   * Records the keys of the next replicated command. Throws UNSUPPORTED_FORMAT if the command may change something that
   * cannot be copied.
   */
  note(words: readonly Buffer[]): void {
    const name = lowerCase(words[0]);
    if (name === 'select') this.#database = Number(words[1]);
    else if (name === 'function') this.#changed.functions = true;
    else if (name === 'flushall' || name === 'flushdb' || name === 'swapdb') this.#changed.everything = true;
    else this.#noteKeys(name, words);
  }

  /** Returns what was noted since the last call. */
  async take(): Promise<Changed> {
    await this.#asked;
    const changed = this.#changed;
    this.#changed = { everything: false, functions: false, keys: new Map() };
    return changed;
  }

  #noteKeys(name: string, words: readonly Buffer[]): void {
    const database = this.#database;
    const syntax = this.#table.get(`${name}|${lowerCase(words[1])}`) ?? this.#table.get(name);
    if (syntax?.flags.includes('movablekeys')) {
      const asked = this.#askForKeys(words).then((keys) => {
        for (const key of keys) this.#add(database, key);
      });
      this.#asked = Promise.all([this.#asked, asked]).then(() => {});
      this.#asked.catch(() => {}); // `take` reports the error
      return;
    }
    if (syntax === undefined || (syntax.first === 0 && syntax.flags.includes('write')))
      throw new ScriptoriumError(
        'UNSUPPORTED_FORMAT',
        `the source has executed ${name}, whose effect cannot be copied`,
      );
    if (syntax.first === 0) return;
    const last = Math.min(syntax.last < 0 ? words.length + syntax.last : syntax.last, words.length - 1);
    for (let at = syntax.first; at <= last; at += syntax.step || 1) this.#add(database, words[at]!);
    if (name === 'move') this.#add(Number(words[2]), words[1]!);
    if (name !== 'copy') return;
    const option = words.findLastIndex((word, at) => at > 2 && lowerCase(word) === 'db');
    if (option > 0) this.#add(Number(words[option + 1]), words[2]!);
  }

  #add(database: number, key: Buffer): void {
    const { keys } = this.#changed;
    keys.set(database, (keys.get(database) ?? new Set<string>()).add(key.toString('latin1')));
  }
}
