/**
 * Writes the histories of a stress run to files while the run goes on: `history.jsonl`, and two files in Jepsen's
 * format (EDN), which other checkers can read. docs/reference/report-formats.md describes all three.
 *
 * A run stops at the first phase that fails its check, so the newest output matters most. To bound the use of the disk, a
 * large file moves to `NAME.1`, and replaces the previous file of that name.
 */
import { closeSync, fstatSync, openSync, renameSync, writeSync } from 'node:fs';
import { copyFile, readdir, stat, truncate } from 'node:fs/promises';
import { join } from 'node:path';
import type { BankOperation } from './bank.ts';
import { type Operation, REFUSED } from './linearizability/history.ts';

const HISTORY_BYTES = 64 * 2 ** 20;
const SERVER_LOG_BYTES = 8 * 2 ** 20;

const TYPE = { unknown: 'info', 'not-executed': 'fail' } as const;

/** One call in Jepsen's format: the function `f`, and the call's value at its invocation and at its completion. */
interface Entry {
  readonly f: string;
  readonly invoked: string;
  readonly answered: string;
  /** True if the answer says that nothing was changed. Jepsen records such a call as failed. */
  readonly isRefused?: boolean;
}

const text = (value: string): string => JSON.stringify(value);

/**
 * Converts a call to a read, write or compare-and-set of a register, as the checkers Knossos and Porcupine expect.
 * Returns null for any other kind of call.
 */
function registerEntry({ key, action, ending }: Operation): Entry | null {
  const pair = (value: string): string => `[${text(key)} ${value}]`;
  const result = ending.kind === 'answered' ? ending.result : null;
  switch (action.kind) {
    case 'get':
      return { f: 'read', invoked: pair('nil'), answered: pair(typeof result === 'string' ? text(result) : 'nil') };
    case 'set':
      return { f: 'write', invoked: pair(text(action.value)), answered: pair(text(action.value)) };
    case 'delete':
      return { f: 'write', invoked: pair('nil'), answered: pair('nil') };
    case 'compareAndSet': {
      const change = pair(`[${action.expected === undefined ? 'nil' : text(action.expected)} ${text(action.value)}]`);
      return { f: 'cas', invoked: change, answered: change, isRefused: result === false };
    }
    default:
      return null;
  }
}

/** Converts a call to an append to a list or a read of it, as the checker Elle expects. Returns null for others. */
function listEntry({ key, action, ending }: Operation): Entry | null {
  const transaction = (step: string): string => `[[${step}]]`;
  if (action.kind === 'append') {
    const step = transaction(`:append ${text(key)} ${action.text.slice(0, -1)}`);
    return { f: 'txn', invoked: step, answered: step };
  }
  if (action.kind !== 'get') return null;
  const found = ending.kind === 'answered' && typeof ending.result === 'string' ? ending.result : '';
  const items = found.split(',').slice(0, -1).join(' ');
  return {
    f: 'txn',
    invoked: transaction(`:r ${text(key)} nil`),
    answered: transaction(`:r ${text(key)} [${items}]`),
  };
}

/** A history file in Jepsen's format. The indexes of its events continue from one `write` to the next. */
class JepsenFile {
  readonly #file: number;
  readonly #entryOf: (operation: Operation) => Entry | null;
  /**
   * The Jepsen process number of each client. A client gets a new number after a call with an unknown outcome, because
   * Jepsen does not let a process invoke anything after such a call.
   */
  readonly #processes = new Map<string, number>();
  #nextProcess = 0;
  #index = 0;

  constructor(path: string, entryOf: (operation: Operation) => Entry | null) {
    this.#file = openSync(path, 'w');
    this.#entryOf = entryOf;
  }

  write(operations: readonly Operation[]): void {
    const events = operations.flatMap((operation) => {
      const entry = this.#entryOf(operation);
      if (entry === null) return [];
      const { startedAt, ending, client } = operation;
      const endedAt = ending.kind === 'answered' ? ending.at : startedAt + 0.5;
      const type = ending.kind === 'answered' ? (entry.isRefused === true ? 'fail' : 'ok') : TYPE[ending.kind];
      return [
        { at: startedAt, client, type: 'invoke', f: entry.f, value: entry.invoked },
        { at: endedAt, client, type, f: entry.f, value: type === 'ok' ? entry.answered : entry.invoked },
      ];
    });
    const lines = events
      .toSorted((left, right) => left.at - right.at)
      .map(({ client, type, f, value }) => {
        const process = this.#processOf(client);
        if (type === 'info') this.#processes.delete(client);
        return `{:index ${this.#index++}, :process ${process}, :type :${type}, :f :${f}, :value ${value}}\n`;
      });
    writeSync(this.#file, lines.join(''));
  }

  close(): void {
    closeSync(this.#file);
  }

  #processOf(client: string): number {
    const known = this.#processes.get(client) ?? this.#nextProcess++;
    this.#processes.set(client, known);
    return known;
  }
}

export class HistoryFiles {
  readonly #directory: string;
  readonly #lines: number;
  readonly #registers: JepsenFile;
  readonly #lists: JepsenFile;

  constructor(directory: string) {
    this.#directory = directory;
    this.#lines = openSync(join(directory, 'history.jsonl'), 'w');
    this.#registers = new JepsenFile(join(directory, 'registers.edn'), registerEntry);
    this.#lists = new JepsenFile(join(directory, 'lists.edn'), listEntry);
  }

  /** Returns the files for the next phase: these files, or new ones if these are large. No key spans two phases. */
  rotated(): HistoryFiles {
    if (fstatSync(this.#lines).size < HISTORY_BYTES) return this;
    for (const name of ['history.jsonl', 'registers.edn', 'lists.edn'])
      renameSync(join(this.#directory, name), join(this.#directory, `${name}.1`));
    const next = new HistoryFiles(this.#directory);
    this.close();
    return next;
  }

  write(phase: number, operations: readonly Operation[], bank: readonly BankOperation[]): void {
    const lines = [...operations, ...bank].map(({ client, key, action, startedAt, ending }) => {
      const answer = ending.kind === 'answered' ? { endedAt: ending.at, result: resultOf(ending.result) } : {};
      return `${JSON.stringify({ phase, client, key, action, startedAt, ending: ending.kind, ...answer })}\n`;
    });
    writeSync(this.#lines, lines.join(''));
    const keysOf = (kind: string): readonly Operation[] => operations.filter(({ key }) => key.startsWith(`${kind}:`));
    this.#registers.write([...keysOf('register'), ...keysOf('kept')]);
    this.#lists.write(keysOf('text'));
  }

  close(): void {
    closeSync(this.#lines);
    this.#registers.close();
    this.#lists.close();
  }
}

/** Rotates the large files in the folder `logs`, if the run has one. They are copied, because servers keep them open. */
export async function trimServerLogs(directory: string): Promise<void> {
  for (const name of await readdir(join(directory, 'logs')).catch(() => [])) {
    const path = join(directory, 'logs', name);
    if (!name.endsWith('.log') || (await stat(path)).size < SERVER_LOG_BYTES) continue;
    await copyFile(path, `${path}.1`);
    await truncate(path);
  }
}

const resultOf = (result: unknown): unknown => (result === REFUSED ? { refused: true } : result);
