/**
 * A client of a stress run that reads from one fixed worker. It exists to catch stale reads from a learner or a deposed
 * leader. An ordinary `Client` would rarely see those, because it switches to the current leader.
 */
import { setTimeout as pause } from 'node:timers/promises';
import { encodeQuery } from '../../apps/kv/format.ts';
import { isScriptoriumError } from '../../base/errors.ts';
import { workerAt } from '../../net/address.ts';
import type { Connection } from '../../net/rpc/connection.ts';
import { connectTo } from '../../net/rpc/status-queries.ts';
import type { Access } from '../../net/security.ts';
import { encodeRequest } from '../../wire/client-protocol.ts';
import { WrongAnswer } from './answers.ts';
import type { Action } from './linearizability/history.ts';
import { type CallOutcome, interpretRead, type StoreAccess, wordsOf } from './store-access.ts';

const AFTER_FAILURE_MILLIS = 20;

export class WorkerReader implements StoreAccess {
  readonly #address: () => string;
  readonly #access: Access;
  readonly #restMillis: number;
  readonly #wrap: (query: Uint8Array) => Uint8Array;
  #connection: Connection | null = null;
  #hasFailed = false;
  #isClosed = false;

  /** `address` is called for each new connection, because the worker's host may have been replaced. */
  constructor(address: () => string, access: Access, restMillis: number, wrap: (query: Uint8Array) => Uint8Array) {
    this.#wrap = wrap;
    this.#restMillis = restMillis;
    this.#address = address;
    this.#access = access;
  }

  /** Connects if necessary. It tries only once, because the worker may never come back. */
  async ready(): Promise<void> {
    if (this.#restMillis > 0) await pause(this.#restMillis);
    if (this.#hasFailed) await pause(AFTER_FAILURE_MILLIS);
    if (this.#connection?.isOpen !== true)
      this.#connection = await connectTo(workerAt(this.#address()), this.#access).catch(() => null);
    if (this.#isClosed) this.#connection?.close();
  }

  async call(key: string, action: Action, deadlineMillis: number): Promise<CallOutcome> {
    const outcome = await this.#read(key, action, deadlineMillis);
    this.#hasFailed = outcome.kind !== 'answered';
    return outcome;
  }

  async close(): Promise<void> {
    this.#isClosed = true;
    this.#connection?.close();
  }

  async #read(key: string, action: Action, deadlineMillis: number): Promise<CallOutcome> {
    if (this.#connection === null) return { kind: 'not-executed', why: 'UNREACHABLE' };
    const query = this.#wrap(encodeQuery([wordsOf(key, action).map((word) => Buffer.from(word, 'latin1'))]));
    try {
      const answer = await this.#connection.request((request) =>
        encodeRequest({ kind: 'query', request, deadlineMillis, query }),
      );
      if (answer.kind === 'failure') return { kind: 'not-executed', why: answer.code };
      if (answer.kind !== 'queryReply') throw new WrongAnswer(`a query was answered with ${answer.kind}`);
      return interpretRead(action, answer.result);
    } catch (error) {
      if (!isScriptoriumError(error)) throw error;
      return { kind: 'not-executed', why: error.code };
    }
  }
}
