/**
 * The bank workload of a stress run: clients that keep moving money between accounts in the key-value store. A transfer
 * is one transaction, which changes two balances and appends the transfer's id to a ledger. The ledger therefore shows
 * which transfers took effect, how often and in which order. check-bank.ts compares the ledger with the answers that
 * the clients received.
 *
 * Each phase of a run (one fault and the recovery from it) uses a new bank, so that histories stay short.
 */

import { encodeQuery, encodeTransaction } from '../../apps/kv/format.ts';
import type { Reply } from '../../apps/resp/reply-parser.ts';
import { isScriptoriumError } from '../../base/errors.ts';
import { until } from '../cluster/until.ts';
import { repliesToQuery, replyToCommand, WrongAnswer } from './answers.ts';
import { type Call, Clients } from './clients.ts';
import type { Operation } from './linearizability/history.ts';
import { Recorder } from './linearizability/recorder.ts';
import { MAX_DEADLINE_MILLIS, MIN_DEADLINE_MILLIS } from './load.ts';
import type { Random } from './random.ts';
import type { CallOutcome, StoreClient } from './store-access.ts';

export const ACCOUNTS = 5;
const MAX_AMOUNT = 100;

export type BankAction =
  | {
      readonly kind: 'transfer';
      readonly id: number;
      readonly from: number;
      readonly to: number;
      readonly amount: number;
    }
  | { readonly kind: 'balances' };

interface BankAnswer {
  /** For a transfer, the new balances of its two accounts. For a read, the balances of all accounts. */
  readonly balances: readonly number[];
  /** The length of the ledger when the call took effect. It identifies the call's place in the order of transfers. */
  readonly ledgerBytes: number;
}

export type BankOperation = Operation<BankAction, BankAnswer>;

/** The history of one bank: all calls, and the final ledger. */
export interface BankPhase {
  readonly operations: readonly BankOperation[];
  /** The ids of the transfers that took effect, in order, each followed by a comma. */
  readonly ledger: string;
}

interface Bank {
  readonly name: string;
  readonly recorder: Recorder<BankAction, BankAnswer>;
  /** The number of calls in flight. */
  open: number;
}

const words = (...all: readonly string[]): Buffer[] => all.map((word) => Buffer.from(word));
const account = (bank: string, number: number): string => `${bank}:${number}`;
/** All keys that the bank of this name has in the store. */
export const keysOfBank = (bank: string): string[] => [
  ...Array.from({ length: ACCOUNTS }, (_, number) => account(bank, number)),
  `${bank}:ledger`,
];
const numberIn = (reply: Reply | undefined): number => {
  if (reply === null || reply === undefined) return 0;
  const value = Number(reply);
  if (!Number.isSafeInteger(value)) throw new WrongAnswer(`the bank answered ${JSON.stringify(reply)}`);
  return value;
};

interface BankOptions {
  /** Part of every key, so that the keys differ from those of other users of the cluster. */
  readonly prefix: string;
  /** Called after each call has ended. */
  readonly observe: (call: Call) => void;
  /** Each client awaits this before each call. */
  readonly rest: (() => Promise<void>) | undefined;
}

export class BankLoad {
  readonly #clients: readonly StoreClient[];
  readonly #prefix: string;
  readonly #random: Random;
  readonly #observe: (call: Call) => void;
  readonly #rest: BankOptions['rest'];
  readonly #tellers: Clients;
  #bank: Bank;
  #phase = 0;
  #serial = 0;
  #stopped = false;

  constructor(clients: readonly StoreClient[], random: Random, { prefix, observe, rest }: BankOptions) {
    this.#rest = rest;
    this.#prefix = prefix;
    this.#clients = clients;
    this.#random = random;
    this.#observe = observe;
    this.#tellers = new Clients(observe);
    this.#bank = this.#newBank();
  }

  start(): void {
    for (const [position, client] of this.#clients.entries()) this.#run(`teller${position}`, client);
  }

  /** Switches the clients to a new bank, and resolves to the history of the old bank. */
  async closePhase(): Promise<BankPhase> {
    const old = this.#bank;
    this.#bank = this.#newBank();
    await this.#tellers.until('the last calls to a bank', () => old.open === 0);
    const [client] = this.#clients as [StoreClient];
    const ledger = await this.#readLedger(old, client);
    return { operations: old.recorder.history(), ledger };
  }

  /** Stops the clients, and resolves to the history of the last bank. */
  async finish(): Promise<BankPhase> {
    this.#stopped = true;
    const phase = await this.closePhase();
    await this.close();
    return phase;
  }

  async close(): Promise<void> {
    this.#stopped = true;
    await Promise.all(this.#clients.map((client) => client.close()));
  }

  #newBank(): Bank {
    return { name: `bank:${this.#prefix}${this.#phase++}`, recorder: new Recorder(), open: 0 };
  }

  #run(name: string, client: StoreClient): void {
    const random = this.#random.fork();
    this.#tellers.repeat(async () => {
      await this.#rest?.();
      if (this.#stopped) return 'done';
      const from = random.integer(0, ACCOUNTS);
      const to = (from + random.integer(1, ACCOUNTS)) % ACCOUNTS;
      const amount = random.integer(1, MAX_AMOUNT);
      const action: BankAction = random.chance(0.3)
        ? { kind: 'balances' }
        : { kind: 'transfer', id: ++this.#serial, from, to, amount };
      const deadlineMillis = random.integer(MIN_DEADLINE_MILLIS, MAX_DEADLINE_MILLIS);
      return await this.#perform(this.#bank, name, client, action, deadlineMillis);
    });
  }

  async #perform(
    bank: Bank,
    name: string,
    client: StoreClient,
    action: BankAction,
    deadlineMillis: number,
  ): Promise<void> {
    bank.open += 1;
    const startMillis = performance.now();
    const pending = bank.recorder.start(name, bank.name, action);
    let outcome: CallOutcome;
    try {
      const answer =
        action.kind === 'transfer'
          ? await transfer(client, bank.name, action, deadlineMillis)
          : await balances(client, bank.name, deadlineMillis);
      bank.recorder.answered(pending, answer);
      outcome = { kind: 'answered', result: null };
    } catch (error) {
      if (!isScriptoriumError(error) || error.outcome === 'executed') throw error;
      bank.recorder.failed(pending, error.outcome);
      outcome = { kind: error.outcome, why: error.code };
    }
    this.#observe({ isWrite: action.kind === 'transfer', startMillis, endMillis: performance.now(), outcome });
    bank.open -= 1;
  }

  async #readLedger({ name }: Bank, client: StoreClient): Promise<string> {
    const query = encodeQuery([words('GET', `${name}:ledger`)]);
    const read = () => client.read(query, { deadlineMillis: MAX_DEADLINE_MILLIS }).catch(() => undefined);
    const [ledger] = repliesToQuery(await until(`the ledger of ${name}`, read), 1);
    return typeof ledger === 'string' ? ledger : '';
  }
}

async function transfer(
  client: StoreClient,
  bank: string,
  { id, from, to, amount }: BankAction & { readonly kind: 'transfer' },
  deadlineMillis: number,
): Promise<BankAnswer> {
  const commands = [
    words('INCRBY', account(bank, from), `${-amount}`),
    words('INCRBY', account(bank, to), `${amount}`),
    words('APPEND', `${bank}:ledger`, `${id},`),
  ];
  const { result } = await client.propose(encodeTransaction(commands), { deadlineMillis });
  const reply = replyToCommand(result);
  if (!Array.isArray(reply) || reply.length !== commands.length)
    throw new WrongAnswer(`a transfer was answered with ${JSON.stringify(reply)}`);
  const [fromBalance, toBalance, ledgerBytes] = reply.map(numberIn) as [number, number, number];
  return { balances: [fromBalance, toBalance], ledgerBytes };
}

async function balances(client: StoreClient, bank: string, deadlineMillis: number): Promise<BankAnswer> {
  const reads = Array.from({ length: ACCOUNTS }, (_, number) => words('GET', account(bank, number)));
  const query = encodeQuery([words('STRLEN', `${bank}:ledger`), ...reads]);
  const [ledgerBytes, ...all] = repliesToQuery(await client.read(query, { deadlineMillis }), 1 + ACCOUNTS);
  return { balances: all.map(numberIn), ledgerBytes: numberIn(ledgerBytes) };
}
