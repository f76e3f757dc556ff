/**
 * Connects the linearizability checker to the key-value store: translates the checker's actions into Redis commands,
 * and the replies into results. A call counts as not executed only if the cluster or its client guarantees that. Any
 * other call without an answer has an unknown outcome.
 */

import { encodeCommand, encodeQuery } from '../../apps/kv/format.ts';
import type { Reply } from '../../apps/resp/reply-parser.ts';
import { isScriptoriumError } from '../../base/errors.ts';
import { Client } from '../../node/client/client.ts';
import type { LogService } from '../../node/client/log-service.ts';
import { repliesToQuery, replyToCommand, WrongAnswer } from './answers.ts';
import { type Action, REFUSED, type Result } from './linearizability/history.ts';

const KEYS_AT_ONCE = 1000;

export type Caller = LogService & Pick<Client, 'close'>;

export type StoreClient = Pick<Caller, 'propose' | 'read' | 'close'>;

/** How a call ended. If it was not answered, `why` is the code or the message of its error. */
export type CallOutcome =
  | { readonly kind: 'answered'; readonly result: Result }
  | { readonly kind: 'unknown' | 'not-executed'; readonly why: string };

export interface StoreAccess {
  /** Call this before each `call`. It connects if necessary. */
  ready(): Promise<void>;
  call(key: string, action: Action, deadlineMillis: number): Promise<CallOutcome>;
  close(): Promise<void>;
}

/** Returns the words of the Redis command for an action on a key. */
export function wordsOf(key: string, action: Action): readonly string[] {
  switch (action.kind) {
    case 'get':
      return ['GET', key];
    case 'set':
      return ['SET', key, action.value];
    case 'increment':
      return ['INCRBY', key, String(action.by)];
    case 'append':
      return ['APPEND', key, action.text];
    case 'delete':
      return ['DEL', key];
    case 'take':
      return ['GETDEL', key];
    case 'compareAndSet':
      return ['SET', key, action.value, ...(action.expected === undefined ? ['NX'] : ['IFEQ', action.expected])];
  }
}

/** Translates a Redis reply into an outcome. Throws WrongAnswer if the reply is impossible for this action. */
export function interpret(action: Action, reply: Reply): CallOutcome {
  if (reply instanceof Error) {
    if (/^(TRYAGAIN|CLUSTERDOWN) /.test(reply.message)) return { kind: 'not-executed', why: reply.message };
    if (reply.message.startsWith('UNKNOWN outcome')) return { kind: 'unknown', why: reply.message };
    if (reply.message.startsWith('ERR value is not an integer')) return { kind: 'answered', result: REFUSED };
    throw new WrongAnswer(`${action.kind} was answered with ${reply.message}`);
  }
  if (action.kind === 'set' && reply === 'OK') return { kind: 'answered', result: null };
  if (action.kind === 'compareAndSet' && (reply === 'OK' || reply === null))
    return { kind: 'answered', result: reply === 'OK' };
  if ((action.kind === 'get' || action.kind === 'take') && (reply === null || typeof reply === 'string'))
    return { kind: 'answered', result: reply };
  if (typeof reply !== 'number') throw new WrongAnswer(`${action.kind} was answered with ${JSON.stringify(reply)}`);
  return { kind: 'answered', result: action.kind === 'delete' ? reply === 1 : reply };
}

/** Like `interpret`, but takes the encoded answer to a query that contains a single Redis command. */
export const interpretRead = (action: Action, answer: Uint8Array): CallOutcome =>
  interpret(action, repliesToQuery(answer, 1)[0] as Reply);

export class ClientAccess implements StoreAccess {
  readonly #client: Promise<StoreClient>;

  /**
   * @param through A client, or the addresses of workers to connect to.
   * @param tls The directory of the certificates, for connecting to those addresses.
   */
  constructor(through: Promise<StoreClient> | readonly string[], tls?: string) {
    this.#client = through instanceof Promise ? through : Client.connect({ workers: through, tls });
  }

  async ready(): Promise<void> {
    await this.#client;
  }

  async call(key: string, action: Action, deadlineMillis: number): Promise<CallOutcome> {
    const client = await this.#client;
    const words = wordsOf(key, action).map((word) => Buffer.from(word, 'latin1'));
    try {
      if (action.kind === 'get')
        return interpretRead(action, await client.read(encodeQuery([words]), { deadlineMillis }));
      return interpret(action, replyToCommand((await client.propose(encodeCommand(words), { deadlineMillis })).result));
    } catch (error) {
      if (!isScriptoriumError(error) || error.outcome === 'executed') throw error;
      return { kind: error.outcome, why: error.code };
    }
  }

  /** Deletes keys that are no longer needed. Failures are ignored, because leftover keys only cost memory. */
  async remove(keys: readonly string[]): Promise<void> {
    const client = await this.#client;
    for (let at = 0; at < keys.length; at += KEYS_AT_ONCE) {
      const words = ['DEL', ...keys.slice(at, at + KEYS_AT_ONCE)].map((word) => Buffer.from(word, 'latin1'));
      await client.propose(encodeCommand(words), { evenIfFull: true }).catch(() => {});
    }
  }

  async close(): Promise<void> {
    await (await this.#client).close();
  }
}
