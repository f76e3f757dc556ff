/** Executes Redis commands through the log. Reads are linearizable. Errors say whether a command may have run. */

import { type ErrorCode, isScriptoriumError, type ScriptoriumError } from '../../../base/errors.ts';
import type { LogService, ProposeOptions } from '../../../node/client/log-service.ts';
import type { Piece } from '../../resp/encode.ts';
import * as resp from '../../resp/encode.ts';
import { commandNamed } from '../store/commands.ts';
import {
  decodeAnswer,
  decodeWatchAnswer,
  encodeCommand,
  encodePipeline,
  encodeQuery,
  encodeWatchQuery,
  REPLY,
  type Setting,
  TICK,
} from '../store/entry-codec.ts';

/** Error codes that Redis clients receive as CLUSTERDOWN. Most other errors are sent as TRYAGAIN. */
const NO_CLUSTER: ReadonlySet<ErrorCode> = new Set([
  'NO_LEADER',
  'NO_QUORUM',
  'HALTED',
  'NOT_LEADER',
  'UNREACHABLE',
  'CLOSED',
]);

const REFUSAL = [REPLY, Buffer.from(resp.error("OOM command not allowed when the leading worker's memory is full."))];

/** A Redis command that may share a log entry with others. */
export interface Grouped {
  readonly words: readonly Buffer[];
  readonly isRead: boolean;
}

/** A transaction, or a command whose reply may be long. */
export interface OwnEntry {
  readonly entry: Uint8Array;
  /** True if it may need further memory. */
  readonly grows: boolean;
}

type Logged = OwnEntry | readonly Grouped[];

export const grows = ([name]: readonly Buffer[]): boolean => commandNamed(String(name))?.grows === true;

/** A reply that is already known, a log entry of its own, or successive commands that share a log entry. */
export type Part = string | Logged;

export class LogAccess {
  readonly #service: LogService;
  readonly #now: () => number;
  readonly #ifSpace: ProposeOptions;
  /** For commands that need no further memory. They are the way out when the leader's memory is full. */
  readonly #always: ProposeOptions;
  readonly #withdrawal = new AbortController();

  /** Each connection has its own. */
  constructor(service: LogService, now: () => number) {
    this.#ifSpace = { signal: this.#withdrawal.signal };
    this.#always = { ...this.#ifSpace, evenIfFull: true };
    this.#service = service;
    this.#now = now;
  }

  /** Gives up the writes that wait, and all later ones. Those that have not reached a leader are never executed. */
  withdraw(): void {
    this.#withdrawal.abort();
  }

  /**
   * Execute the parts in order, with no other log entry between them, and yield the replies. If a read has a large
   * reply, execution of its log entry stops there. Then the read and all commands after it are sent again.
   */
  async *execute(parts: readonly Part[], setting: Setting): AsyncGenerator<Piece[], void> {
    const entries = parts.filter((part) => typeof part !== 'string');
    const results = await this.#propose(entries, setting);
    const replies: Piece[] = [];
    let next = 0;
    let rest: readonly Grouped[] = [];
    for (const part of parts) {
      if (typeof part === 'string') replies.push(part);
      else if ('entry' in part) replies.push(resultOrFailure(results[next++]));
      else rest = collect(replies, part, results[next++]);
    }
    yield replies;
    while (rest.length > 0) {
      const end = rest.findIndex(({ isRead }) => !isRead);
      const reads = rest.slice(0, end < 0 ? rest.length : end).map(({ words }) => words);
      yield* this.read(reads, setting.database);
      rest = rest.slice(reads.length);
      if (rest.length === 0) return;
      const [result] = await this.#propose([rest], setting);
      const more: Piece[] = [];
      rest = collect(more, rest, result);
      yield more;
    }
  }

  async #propose(parts: readonly Logged[], setting: Setting): Promise<readonly unknown[]> {
    if (parts.length === 0) return [];
    const mayGrow = parts.some((part) => ('entry' in part ? part.grows : part.some(({ words }) => grows(words))));
    const entries = parts.map((part) => ('entry' in part ? part.entry : encode(part, setting)));
    try {
      return (await this.#service.proposeBatch(entries, mayGrow ? this.#ifSpace : this.#always)).results;
    } catch (error) {
      const isFull = isScriptoriumError(error) && error.code === 'MEMORY_FULL' && error.outcome === 'not-executed';
      if (!(isFull && mayGrow)) return entries.map(() => error);
      return await this.#propose(
        parts.map((part) => withoutGrowth(part, setting)),
        setting,
      );
    }
  }

  async *read(commands: readonly (readonly Buffer[])[], database: number): AsyncGenerator<Piece[], void> {
    let answered = 0;
    try {
      let clock = this.#now();
      while (answered < commands.length) {
        const answer = decodeAnswer(await this.#service.read(encodeQuery(clock, commands.slice(answered), database)));
        answered += answer.answered;
        yield [answer.replies];
        if (!answer.clockBehind) continue;
        await this.#service.propose(TICK, this.#always); // append a log entry with the current time, which deletes expired keys
        clock = 0; // 0 means: keys expire by the time in the log, not by the local clock, which may be ahead of it
      }
    } catch (error) {
      yield [readFailure(error).repeat(commands.length - answered)];
    }
  }

  /** Return the index of the last applied log entry. EXEC fails if a watched key changes after it. */
  async watch(keys: readonly Buffer[], database: number): Promise<number | string> {
    const ask = async (clock: number): Promise<number | null> =>
      decodeWatchAnswer(await this.#service.read(encodeWatchQuery(clock, keys, database)));
    try {
      const index = await ask(this.#now());
      if (index !== null) return index;
      await this.#service.propose(TICK, this.#always);
      return (await ask(0)) ?? 0;
    } catch (error) {
      return readFailure(error);
    }
  }
}

/** Puts a refusal in the place of each command that needs further memory, so that the others can be executed. */
function withoutGrowth(part: Logged, setting: Setting): Logged {
  if ('entry' in part) return part.grows ? { entry: encodeCommand(REFUSAL, setting), grows: false } : part;
  return part.map((command) => (grows(command.words) ? { words: REFUSAL, isRead: false } : command));
}

function encode(group: readonly Grouped[], setting: Setting): Uint8Array {
  const [first] = group as [Grouped];
  return isSingleWrite(group) ? encodeCommand(first.words, setting) : encodePipeline(group, setting);
}

const isSingleWrite = (group: readonly Grouped[]): boolean => group.length === 1 && group[0]?.isRead === false;

/** Add the replies to a group of commands to `replies`. Returns the commands that have not been executed. */
function collect(replies: Piece[], group: readonly Grouped[], result: unknown): readonly Grouped[] {
  if (!(result instanceof Uint8Array)) {
    let mayStop = false;
    for (const { words, isRead } of group) {
      if (words[0] === REPLY) replies.push((words[1] as Buffer).toString('latin1'));
      else if (isRead) replies.push(readFailure(result));
      else replies.push(mayStop ? doubtful(result) : writeFailure(result));
      mayStop ||= isRead;
    }
    return [];
  }
  if (isSingleWrite(group)) {
    replies.push(result);
    return [];
  }
  const answer = decodeAnswer(result);
  replies.push(answer.replies);
  return group.slice(answer.answered);
}

/** Execution of a group may have stopped at a read. So if the group was executed, a write behind the read may not be. */
const doubtful = (error: unknown): string =>
  isScriptoriumError(error) && error.outcome === 'executed'
    ? resp.error(`UNKNOWN outcome: ${error.message}`)
    : writeFailure(error);

const resultOrFailure = (result: unknown): Piece => (result instanceof Uint8Array ? result : writeFailure(result));

function writeFailure(error: unknown): string {
  if (!isScriptoriumError(error) || error.outcome === 'unknown')
    return resp.error(`UNKNOWN outcome: ${messageOf(error)}`);
  return error.outcome === 'executed' ? resp.error(`ERR ${error.message}`) : notExecuted(error);
}

/** Error reply for a failed read. A read changes nothing, so the client can always repeat a failed read. */
const readFailure = (error: unknown): string =>
  isScriptoriumError(error) ? notExecuted(error) : resp.error(`TRYAGAIN ${messageOf(error)}`);

function notExecuted({ code, message }: ScriptoriumError): string {
  if (code === 'TOO_LARGE' || code === 'COMMAND_FAILED') return resp.error(`ERR ${message}`);
  return resp.error(`${NO_CLUSTER.has(code) ? 'CLUSTERDOWN' : 'TRYAGAIN'} ${message}`);
}

const messageOf = (error: unknown): string => (error instanceof Error ? error.message : String(error));
