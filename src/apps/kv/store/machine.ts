/** The key-value store as a state machine. A transaction is one log entry, so no other command can run in between. */
import type { EntryContext, StateMachine } from '../../../node/machine/contract.ts';
import * as resp from '../../resp/encode.ts';
import { MAX_KEY_BYTES, MAX_REPLY_BYTES } from '../../resp/limits.ts';
import { type CommandContext, hasArity, longestKey } from './command.ts';
import { commandNamed } from './commands.ts';
import { Databases } from './databases.ts';
import { ENTRY, encodeAnswer, encodeWatchAnswer, QUERY, WordReader } from './entry-codec.ts';
import { SearchBudget, SearchTooLong } from './search-budget.ts';
import { ClockBehind } from './store.ts';

const MEBIBYTE = 1024 * 1024;
/** Maximum size of all replies to a pipeline, in bytes. The limit is low, as a log batch may hold 1000 pipelines. */
const PIPELINE_BYTES = 16 * 1024;
/** The same for the replies to its writes. The rest of the room for a result is for the errors that stand for larger ones. */
const PIPELINE_WRITES_BYTES = MAX_REPLY_BYTES - 128 * 1024;
/** The encoded reply of most writes. It is shared, because encoding it again would take as long as the write. */
const OK_BYTES = Buffer.from(resp.OK);
const SEARCH_TOO_LONG = resp.error('ERR the command would look at too much data; use SCAN, or a shorter pattern');
const OUT_OF_MEMORY = "command not allowed when used memory > 'maxmemory'.";
/** A query holds several read commands. Once their replies reach this many bytes, the rest needs a new query. */
const ANSWER_BYTES = 1024 * 1024;

export interface KeyValueStoreOptions {
  /** Maximum number of expired keys that one log entry removes from each database. Equal on all workers. */
  readonly maxRemoved?: number;
}

export default function createKeyValueStore({ maxRemoved }: KeyValueStoreOptions = {}): StateMachine {
  const databases = new Databases(maxRemoved);
  return {
    apply: (entry, context) => apply(databases, entry, context),
    read: (query) => read(databases, query),
    snapshot: () => databases.snapshot(),
    restore: (pieces) => databases.restore(pieces),
  };
}

function apply(databases: Databases, entry: Uint8Array, { index, timestampMillis }: EntryContext): Uint8Array {
  databases.advance(timestampMillis, index);
  const reader = new WordReader(entry);
  let kind = reader.byte();
  if (kind === ENTRY.memory) {
    databases.maxWeight = reader.count() * MEBIBYTE;
    kind = reader.byte();
  }
  const store = databases.at(kind === ENTRY.place ? reader.byte() : 0);
  if (kind === ENTRY.place) kind = reader.byte();
  const context: CommandContext = { databases, store, clock: store.now, index, steps: new SearchBudget() };
  switch (kind) {
    case ENTRY.tick:
      reader.end();
      return OK_BYTES;
    case ENTRY.command: {
      const words = reader.words();
      reader.end();
      const reply = execute(words, context);
      return reply === resp.OK ? OK_BYTES : Buffer.from(reply, 'latin1');
    }
    case ENTRY.pipeline: {
      const commands = reader.list(() => reader.words());
      reader.end();
      return executeSome(commands, context);
    }
    case ENTRY.transaction: {
      const watched = reader.list(watch(databases, reader));
      const commands = reader.list(() => reader.words());
      reader.end();
      return Buffer.from(watched.includes('changed') ? resp.NIL_ARRAY : executeAll(commands, context), 'latin1');
    }
    default:
      throw new Error('not an entry of the key-value store');
  }
}

type Watched = 'changed' | 'same';

const watch = (databases: Databases, reader: WordReader) => (): Watched => {
  const store = databases.at(reader.byte());
  const key = reader.word();
  return store.changedAfter(key, reader.float()) ? 'changed' : 'same';
};

function executeAll(commands: readonly (readonly string[])[], context: CommandContext): string {
  if (context.databases.isFull && commands.some(([name = '']) => commandNamed(name)?.grows === true))
    return resp.error(`EXECABORT Transaction discarded because of: OOM ${OUT_OF_MEMORY}`);
  const replies: string[] = [];
  let size = 0;
  let { store } = context;
  for (const words of commands) {
    // If the replies are already too large to send, skip reads. Writes must still be executed.
    if (size > MAX_REPLY_BYTES && commandNamed(words[0] ?? '')?.kind === 'read') continue;
    if (words[0] === 'select') store = context.databases.at(Number(words[1]));
    const reply = words[0] === 'select' ? resp.OK : execute(words, { ...context, store });
    size += reply.length;
    if (size <= MAX_REPLY_BYTES) replies.push(reply);
  }
  return size <= MAX_REPLY_BYTES ? resp.array(replies) : resp.REPLY_TOO_LARGE;
}

/** Execute the commands of one log entry. If a read makes the reply too large, stop: the caller resends the rest. */
function executeSome(commands: readonly (readonly string[])[], context: CommandContext): Uint8Array {
  let replies = '';
  let answered = 0;
  for (const words of commands) {
    const reply = execute(words, context);
    const isRead = commandNamed(words[0] ?? '')?.kind === 'read';
    if (isRead && replies.length + reply.length > PIPELINE_BYTES) break;
    // Small writes can answer with large values, such as SET with NX and GET. All together could fill the heap.
    const fits = replies.length + reply.length <= PIPELINE_WRITES_BYTES || reply.length <= resp.REPLY_TOO_LARGE.length;
    replies += fits ? reply : resp.REPLY_TOO_LARGE;
    answered++;
  }
  return encodeAnswer(false, answered, replies);
}

function execute(words: readonly string[], context: CommandContext): string {
  if (words[0] === '') return words[1] ?? resp.OK; // a PING inside a transaction is stored as its finished reply
  const command = commandNamed(words[0] ?? '');
  if (command === undefined) return resp.unknownCommand(words);
  if (!hasArity(command.arity, words.length)) return resp.wrongArity(command.name);
  if (longestKey(command, words) > MAX_KEY_BYTES) return resp.error(`ERR key is longer than ${MAX_KEY_BYTES} bytes`);
  if (command.grows === true && context.databases.isFull) return resp.error(`OOM ${OUT_OF_MEMORY}`);
  try {
    return command.run(words, context);
  } catch (error) {
    if (error instanceof SearchTooLong) return SEARCH_TOO_LONG;
    throw error;
  }
}

function read(databases: Databases, query: Uint8Array): Uint8Array {
  const reader = new WordReader(query);
  const kind = reader.byte();
  if (kind !== QUERY.commands && kind !== QUERY.watch) throw new Error('not a query of the key-value store');
  const store = databases.at(reader.byte());
  const clock = Math.max(store.now, reader.float());
  if (kind === QUERY.commands) {
    const commands = reader.list(() => reader.words());
    reader.end();
    return answer(commands, { databases, store, clock, index: 0, steps: new SearchBudget() });
  }
  const keys = reader.words();
  reader.end();
  return encodeWatchAnswer(keys.some((key) => store.isOver(key, clock)) ? null : databases.index);
}

function answer(commands: readonly (readonly string[])[], context: CommandContext): Uint8Array {
  let replies = '';
  let answered = 0;
  for (const words of commands) {
    let reply: string;
    try {
      reply = executeRead(words, context);
    } catch (error) {
      if (error instanceof ClockBehind) return encodeAnswer(true, answered, replies);
      throw error;
    }
    if (answered > 0 && (reply === SEARCH_TOO_LONG || replies.length + reply.length > ANSWER_BYTES)) break;
    replies += reply;
    answered++;
  }
  return encodeAnswer(false, answered, replies);
}

function executeRead(words: readonly string[], context: CommandContext): string {
  if (commandNamed(words[0] ?? '')?.kind === 'write')
    throw new Error(`${words[0]} changes the store; it must be proposed`);
  return execute(words, context);
}
