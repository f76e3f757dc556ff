/** The state of one Redis connection. Decides whether a request is answered at once, by a log entry or by a query. */
import { MAX_ENTRY_BYTES } from '../../../core/limits.ts';
import * as resp from '../../resp/encode.ts';
import { MAX_TRANSACTION_BYTES } from '../../resp/limits.ts';
import { hasArity } from '../store/command.ts';
import { commandNamed } from '../store/commands.ts';
import {
  encodeCommand,
  encodeTransaction,
  REPLY,
  sizeOfCommand,
  sizeOfWatch,
  sizeOfWords,
  type Watch,
} from '../store/entry-codec.ts';
import { grows, type OwnEntry } from './log-access.ts';
import type { Place, ServerInfo, SessionView } from './server-info.ts';
import { NOT_AUTHENTICATED, OPEN_COMMANDS, SESSION_COMMANDS } from './session-commands.ts';
import { type User, unlimited } from './users.ts';
import { inLoggedTime } from './wall-time.ts';

/** What the server must do to answer a Redis request. */
export type Step =
  | { readonly kind: 'reply'; readonly reply: string; readonly closes?: boolean }
  | { readonly kind: 'read'; readonly words: readonly Buffer[] }
  /** A write command with a short reply. It may share a log entry with others. */
  | { readonly kind: 'write'; readonly words: readonly Buffer[] }
  /** A transaction, or a write command whose reply may be long, as a log entry. */
  | ({ readonly kind: 'entry'; readonly executed?: (result: resp.Piece) => void } & OwnEntry)
  /** A WATCH request. The server notes the last log entry. EXEC fails if a later entry changes a watched key. */
  | { readonly kind: 'watch'; readonly keys: readonly Buffer[] };

interface Transaction {
  readonly commands: (readonly Buffer[])[];
  bytes: number;
  /** True if a command of the transaction was invalid. EXEC then refuses the whole transaction. */
  broken: boolean;
}

const reply = (text: string): Step => ({ kind: 'reply', reply: text });

const tooLong = (bytes: number): Step =>
  reply(resp.error(`ERR the command takes ${bytes} bytes in the log, the bound is ${MAX_ENTRY_BYTES}`));

const SELECT = Buffer.from('select');

export class Session implements SessionView {
  readonly id: number;
  readonly peer: string;
  readonly #serverInfo: ServerInfo;
  readonly #firstPlace: Place;
  name = '';
  libraryName = '';
  libraryVersion = '';
  place: Place;
  user: User | null;
  readonly #firstUser: User | null;
  #transaction: Transaction | null = null;
  readonly #watches = new Map<string, Watch>();
  #watchedBytes = 0;

  /** `holder`: whom the certificate of the client names, or null. */
  constructor(id: number, peer: string, serverInfo: ServerInfo, holder: string | null = null) {
    this.id = id;
    this.peer = peer;
    this.#serverInfo = serverInfo;
    this.#firstPlace = { database: 0, protocol: 2, maxMemory: serverInfo.maxMemory };
    this.place = this.#firstPlace;
    this.#firstUser = holder === null ? null : unlimited(holder);
    this.user = this.#initialUser;
  }

  /** Holders of certificates need no password. */
  get #initialUser(): User | null {
    const { users } = this.#serverInfo;
    return this.#firstUser ?? (users === null ? unlimited('default') : users.initial);
  }

  get queued(): number | null {
    return this.#transaction?.commands.length ?? null;
  }

  interpret(request: readonly Buffer[]): Step {
    const name = request[0]?.toString('latin1').toLowerCase() ?? '';
    const known = SESSION_COMMANDS.get(name) ?? commandNamed(name);
    if (known === undefined) return this.#refuse(resp.unknownCommand(textOf(request)));
    if (this.user !== null && this.#serverInfo.users?.isCurrent(this.user) === false)
      return { kind: 'reply', reply: NOT_AUTHENTICATED, closes: true }; // clients connect again, and authenticate
    const forbidden = this.#whyForbidden(name);
    if (forbidden !== null) return this.#refuse(forbidden);
    if (!hasArity(known.arity, request.length)) return this.#refuse(resp.wrongArity(name));
    switch (name) {
      case 'multi':
        return this.#begin();
      case 'exec':
        return this.#execute();
      case 'discard':
        return this.#discard();
      case 'watch':
        if (this.#transaction !== null) return reply(resp.error('ERR WATCH inside MULTI is not allowed'));
        return this.#watch(request.slice(1));
      case 'quit':
        return { kind: 'reply', reply: resp.OK, closes: true };
      case 'reset':
        this.#transaction = null;
        this.#unwatch();
        this.name = '';
        this.place = this.#firstPlace;
        this.user = this.#initialUser;
        return reply(resp.status('RESET'));
    }
    const words = inLoggedTime([Buffer.from(name), ...request.slice(1)], this.#serverInfo.aheadMillis);
    if (this.#transaction !== null) return this.#queue(this.#transaction, words);
    if (name === 'unwatch') this.#unwatch();
    if (!isStored(words)) return reply(this.#answer(words));
    if (commandNamed(name)?.kind === 'read') return { kind: 'read', words };
    const size = sizeOfCommand(words, this.place);
    if (size > MAX_ENTRY_BYTES) return tooLong(size);
    return isBrief(words)
      ? { kind: 'write', words }
      : { kind: 'entry', entry: encodeCommand(words, this.place), grows: grows(words) };
  }

  #whyForbidden(name: string): string | null {
    const { users } = this.#serverInfo;
    if (users === null || OPEN_COMMANDS.has(name)) return null;
    if (this.user === null) return NOT_AUTHENTICATED;
    const kind = commandNamed(name)?.kind;
    if (kind === undefined || (kind === 'read' ? this.user.mayRead : this.user.mayWrite)) return null;
    return resp.error(`NOPERM User ${this.user.name} has no permissions to run the '${name}' command`);
  }

  /** Refuse a request that the parser has discarded because it was too large. */
  refuse(reason: string): Step {
    return this.#refuse(resp.error(`ERR ${reason}`));
  }

  watched(keys: readonly Buffer[], index: number): void {
    const { database } = this.place;
    for (const key of keys) {
      const name = this.#watchName(key);
      if (this.#watches.has(name)) continue;
      this.#watches.set(name, { database, key, index });
      this.#watchedBytes += sizeOfWatch(key);
    }
  }

  #watchName(key: Buffer): string {
    return `${this.place.database} ${key.toString('latin1')}`;
  }

  #answer(words: readonly Buffer[]): string {
    return SESSION_COMMANDS.get(String(words[0]))?.answer(textOf(words), this, this.#serverInfo) ?? resp.OK;
  }

  /** Answer WATCH. Too many watched keys are refused, because they must fit into the transaction's log entry. */
  #watch(keys: readonly Buffer[]): Step {
    const added = keys.filter((key) => !this.#watches.has(this.#watchName(key)));
    const bytes = added.reduce((sum, key) => sum + sizeOfWatch(key), this.#watchedBytes);
    if (bytes > MAX_TRANSACTION_BYTES)
      return reply(resp.error(`ERR the watched keys are larger than ${MAX_TRANSACTION_BYTES} bytes`));
    return { kind: 'watch', keys };
  }

  #unwatch(): void {
    this.#watches.clear();
    this.#watchedBytes = 0;
  }

  #begin(): Step {
    if (this.#transaction !== null) return reply(resp.error('ERR MULTI calls can not be nested'));
    this.#transaction = { commands: [], bytes: 0, broken: false };
    return reply(resp.OK);
  }

  #queue(transaction: Transaction, words: readonly Buffer[]): Step {
    transaction.bytes += sizeOfWords(words);
    if (transaction.bytes > MAX_TRANSACTION_BYTES) {
      transaction.commands.length = 0;
      return this.#refuse(resp.error(`ERR the transaction is larger than ${MAX_TRANSACTION_BYTES} bytes`));
    }
    if (!transaction.broken) transaction.commands.push(words);
    return reply(resp.QUEUED);
  }

  #execute(): Step {
    const transaction = this.#transaction;
    if (transaction === null) return reply(resp.error('ERR EXEC without MULTI'));
    const watches = [...this.#watches.values()];
    this.#transaction = null;
    this.#unwatch();
    if (transaction.broken) return reply(resp.error('EXECABORT Transaction discarded because of previous errors.'));
    const before = this.place;
    const commands = transaction.commands.map((words) => this.#prepare(words));
    const after = this.place;
    if (watches.length === 0 && commands.every(([name]) => name === REPLY || name === SELECT))
      return reply(
        resp.array(commands.map(([name, text]) => (name === REPLY ? (text as Buffer).toString('latin1') : resp.OK))),
      );
    this.place = before;
    const executed = (result: resp.Piece): void => {
      if (result instanceof Uint8Array && wasExecuted(result)) this.place = after;
    };
    const entry = encodeTransaction(watches, commands, before);
    if (entry.length > MAX_ENTRY_BYTES) return tooLong(entry.length);
    const step = { kind: 'entry', entry, grows: commands.some(grows) } as const;
    return after === before ? step : { ...step, executed };
  }

  /** Prepare a command for the log entry of a transaction. Commands such as PING are replaced by their reply. */
  #prepare(words: readonly Buffer[]): readonly Buffer[] {
    if (isStored(words)) return words;
    const answer = this.#answer(words);
    // SELECT stays in the transaction, because the commands after SELECT use the new database.
    const selects = String(words[0]) === 'select' && answer === resp.OK;
    return selects ? [SELECT, Buffer.from(`${this.place.database}`)] : [REPLY, Buffer.from(answer, 'latin1')];
  }

  #discard(): Step {
    if (this.#transaction === null) return reply(resp.error('ERR DISCARD without MULTI'));
    this.#transaction = null;
    this.#unwatch();
    return reply(resp.OK);
  }

  #refuse(text: string): Step {
    if (this.#transaction !== null) this.#transaction.broken = true;
    return reply(text);
  }
}

const textOf = (request: readonly Buffer[]): string[] => request.map((word) => word.toString('latin1'));

/** True if a command needs stored data and therefore the log. The command name must be in lower case. */
function isStored(words: readonly Buffer[]): boolean {
  const name = String(words[0]);
  const asksForKeys = words.length === 2 && /^(?:keyspace|memory)$/i.test(String(words[1]));
  return commandNamed(name) !== undefined && (name !== 'info' || asksForKeys);
}

/** True if the reply to a write command is short. GETSET, for example, returns the old value, which may be long. */
function isBrief([name, , , ...options]: readonly Buffer[]): boolean {
  const command = String(name);
  return !(command === 'getset' || command === 'getdel' || options.some((option) => /^get$/i.test(String(option))));
}

/** True if EXEC executed the transaction. Otherwise its reply is nil or another error. */
const wasExecuted = (result: Uint8Array): boolean =>
  (result[0] === 0x2a && result[1] !== 0x2d) || Buffer.from(result).toString('latin1') === resp.REPLY_TOO_LARGE;
