/**
 * The protocol state of one client of the key-value store: its protocol version and its open transaction. A session
 * turns each request into a task, which server.ts queues and executes. For requests that need no data, such as PING,
 * the task already holds the reply.
 */

import { MAX_ENTRY_BYTES } from '../../core/limits.ts';
import type { WorkerStatus } from '../../net/status/status.ts';
import { ByteWriter } from '../../wire/byte-writer.ts';
import * as resp from '../resp/encode.ts';
import { type Request, TooLarge } from '../resp/request-parser.ts';
import { type Encoded, type Step, sizeOfStep, sizeOfWords, transactionOf, writeWords } from './format.ts';
import { commandFor } from './machine.ts';

/** A queued request: the work that the store must do for it, possibly already encoded as a log entry (format.ts). */
export type Task = (Step | Encoded) & {
  /** What the task does to the data. `grows` marks a write that may add data, and is refused if memory is full. */
  readonly effect: 'none' | 'reads' | 'grows' | 'shrinks';
  /** Set by HELLO: the version of the Redis protocol for this reply and all later replies. */
  readonly protocol?: 2 | 3;
};

interface Transaction {
  readonly commands: ByteWriter;
  count: number;
  /** The size of the transaction's log entry so far. */
  bytes: number;
  effect: 'grows' | 'shrinks';
  /** True if a request in the transaction was refused. EXEC then executes nothing. */
  isBroken: boolean;
}

/** The answers to `CONFIG GET`. `redis-benchmark` asks for these settings, and prints a warning if it gets none. */
const SETTINGS = new Map([
  ['save', ''],
  ['appendonly', 'yes'],
]);

/** Returns a task whose reply is already known, so the store has nothing to execute. */
export const known = (reply: string): Task => ({ kind: 'reply', reply, effect: 'none' });

export class Session {
  readonly #describe: () => WorkerStatus;
  #protocol: 2 | 3 = 2;
  #transaction: Transaction | null = null;
  hasQuit = false;

  constructor(describe: () => WorkerStatus) {
    this.#describe = describe;
  }

  /**
   * Returns the task for a request. Commands after MULTI are only collected, and EXEC returns them all as one task.
   */
  interpret(request: Request): Task {
    if (request instanceof TooLarge) return this.#refuse(resp.error(`ERR ${request.reason}`));
    const name = request[0]?.toString('latin1') ?? '';
    const command = commandFor(name, request.length);
    // If the store does not know the command, or the number of arguments is wrong, `command` is an error reply. Send
    // that reply unless the session handles the command itself.
    if (typeof command === 'string') return this.#control(name.toUpperCase(), request) ?? this.#refuse(command);
    const transaction = this.#transaction;
    // The size that the log entry would have with this command. Outside a transaction, the entry consists of one byte
    // for its kind, and the command.
    const bytes = (transaction?.bytes ?? 1) + sizeOfWords(request);
    if (bytes > MAX_ENTRY_BYTES)
      return this.#refuse(resp.error(`ERR this takes ${bytes} bytes in the log, the bound is ${MAX_ENTRY_BYTES}`));
    if (transaction === null) return { kind: 'command', words: request, effect: command.effect };
    writeWords(transaction.commands, request);
    transaction.count++;
    transaction.bytes = bytes;
    if (command.effect === 'grows') transaction.effect = 'grows';
    return known(resp.status('QUEUED'));
  }

  /**
   * Handles the commands that the session answers without the store, such as MULTI and PING. Returns null for any other
   * command. Inside a transaction, it handles only MULTI, EXEC, DISCARD and QUIT.
   */
  #control(name: string, request: readonly Buffer[]): Task | null {
    switch (name) {
      case 'MULTI':
        return this.#begin();
      case 'EXEC':
      case 'DISCARD':
        return this.#finish(name);
      case 'QUIT':
        this.hasQuit = true;
        return known(resp.OK);
    }
    if (this.#transaction !== null) return null;
    const [first, second] = request.slice(1, 3).map((word) => word.toString('latin1'));
    switch (name) {
      case 'PING':
        return known(first === undefined ? resp.status('PONG') : resp.bulk(first));
      case 'ECHO': // `redis-cli --pipe` sends this as its last command
        return known(request.length === 2 ? resp.bulk(first!) : resp.wrongArity('echo'));
      case 'HELLO':
        return this.#hello(first, second);
      case 'INFO':
        return known(resp.bulk(replicationSection(this.#describe())));
      case 'CONFIG': {
        if (first?.toUpperCase() !== 'GET' || second === undefined) return null;
        const value = SETTINGS.get(second);
        return known(resp.map(this.#protocol, value === undefined ? {} : { [second]: resp.bulk(value) }));
      }
      default:
        return null;
    }
  }

  #begin(): Task {
    if (this.#transaction !== null) return known(resp.error('ERR MULTI calls can not be nested'));
    const bytes = sizeOfStep({ kind: 'transaction', commands: [] });
    this.#transaction = { commands: new ByteWriter(64), count: 0, bytes, effect: 'shrinks', isBroken: false };
    return known(resp.OK);
  }

  #finish(name: 'EXEC' | 'DISCARD'): Task {
    if (this.#transaction === null) return known(resp.error(`ERR ${name} without MULTI`));
    const { commands, count, effect, isBroken } = this.#transaction;
    this.#transaction = null;
    if (name === 'DISCARD') return known(resp.OK);
    if (isBroken) return known(resp.error('EXECABORT Transaction discarded because of previous errors.'));
    return { ...transactionOf(count, commands.written()), effect };
  }

  #hello(version: string | undefined, option: string | undefined): Task {
    const protocol = Number(version ?? this.#protocol);
    if (protocol !== 2 && protocol !== 3) return known(resp.error('NOPROTO unsupported protocol version'));
    if (option !== undefined)
      return known(resp.error('ERR HELLO takes only a version here; users and names need a cluster with --engine'));
    this.#protocol = protocol;
    const reply = resp.map(protocol, {
      server: resp.bulk('redis'),
      version: resp.bulk('7.0.0'),
      proto: resp.integer(protocol),
      mode: resp.bulk('standalone'),
      role: resp.bulk('master'),
    });
    return { ...known(reply), protocol };
  }

  #refuse(reply: string): Task {
    if (this.#transaction !== null) this.#transaction.isBroken = true;
    return known(reply);
  }
}

function replicationSection(status: WorkerStatus): string {
  const lines = [
    '# Replication',
    'role:master', // every worker reports this role, because clients may write to any worker
    'connected_slaves:0',
    `scriptorium_cluster_id:${status.clusterId}`,
    `scriptorium_worker_id:${status.workerId}`,
    `scriptorium_role:${status.role}`,
    `scriptorium_term:${status.term}`,
    `scriptorium_leader_id:${status.leader?.workerId ?? ''}`,
    `scriptorium_commit_index:${status.commitIndex}`,
    `scriptorium_applied_index:${status.appliedIndex}`,
  ];
  return `${lines.join('\r\n')}\r\n`;
}
