/**
 * The stress workload for the key-value store. It runs clients on single keys (load.ts) and bank transfers (bank.ts).
 *
 * After each phase (one fault and the recovery from it), the phase's history is written to files and checked. Its keys
 * are then deleted, so a long run needs little more memory than a short one. A sample of keys from each phase is kept
 * and read again at the end of the run.
 */
import { setTimeout as pause } from 'node:timers/promises';
import { Client } from '../../node/client/client.ts';
import { until } from '../cluster/until.ts';
import { WrongAnswer } from './answers.ts';
import { BankLoad, type BankPhase, keysOfBank } from './bank.ts';
import { checkBank } from './check-bank.ts';
import { HistoryFiles } from './history-files.ts';
import { checkHistory } from './linearizability/check.ts';
import type { Operation } from './linearizability/history.ts';
import { Load } from './load.ts';
import { withStoreMark } from './records/store-mark.ts';
import { ClientAccess, type StoreClient } from './store-access.ts';
import { callerOf, clientOptionsOf, type Servers, type Stats, type Target } from './target.ts';
import { WorkerReader } from './worker-reader.ts';
import type { Workload, WorkloadContext } from './workload.ts';

const CLIENTS = 6;
const TELLERS = 3;
/** The number of writes that must be acknowledged between two faults. */
const WRITES_BETWEEN = 100;
const READ_MILLIS = 3_000;
/** The number of values from each phase that are kept, and read again at the end of the run. */
const KEPT_VALUES = 100;
/** Beyond this many kept values, every second value is given up. */
const MAX_KEPT_VALUES = 4000;
/** A reader rests this long before each read, for each other shard. */
const READER_REST_MILLIS = 30;
/** Beside the load of records, the clients of a single shard make their calls at this interval. */
const PACE_MILLIS = 50;

/**
 * Returns one shard's part of `total`. One host carries all shards, so a full set of clients for each shard would delay
 * the servers until no election succeeds. A part is at least 2, so that clients still contend.
 */
const partOf = (total: number, { shards = [0] }: Target): number => Math.max(2, Math.ceil(total / shards.length));

/** Returns what turns a command or query of the store into one of the target's state machine. */
const wrapperOf = ({ isStoreShared }: Target) => (isStoreShared ? withStoreMark : (bytes: Uint8Array) => bytes);

async function storeClient(
  target: Target,
  connecting: Promise<StoreClient> = Client.connect(clientOptionsOf(target)),
): Promise<StoreClient> {
  const client = await connecting;
  const wrap = wrapperOf(target);
  return {
    propose: (command, options) => client.propose(wrap(command), options),
    read: (query, options) => client.read(wrap(query), options),
    close: () => client.close(),
  };
}

/**
 * Opens the workload at a modest rate, which leaves the processors to the load of records. All clients wake at the same
 * moments, because calls that never overlap would test little.
 */
export function openPacedStore(context: WorkloadContext): Promise<Workload> {
  const millis = PACE_MILLIS * (context.target.shards?.length ?? 1);
  let tick: Promise<void> | null = null;
  return openStore(context, () => {
    tick ??= pause(millis).then(() => {
      tick = null;
    });
    return tick;
  });
}

export async function openStore(context: WorkloadContext, rest?: () => Promise<void>): Promise<Workload> {
  const { target, random, observe } = context;
  const { workers, access, prefix, shards = [0] } = target;
  const restMillis = READER_REST_MILLIS * (shards.length - 1);
  const accesses = Array.from(
    { length: partOf(CLIENTS, target) },
    (_, number) => new ClientAccess(storeClient(target, callerOf(target, number))),
  );
  const readers = workers.map(
    (_, at) => new WorkerReader(() => workers[at % workers.length]!, access, restMillis, wrapperOf(target)),
  );
  const load = new Load(accesses, random.fork(), { prefix, observe, readers, rest });
  try {
    const tellers = await Promise.all(Array.from({ length: partOf(TELLERS, target) }, () => storeClient(target)));
    const bank = new BankLoad(tellers, random.fork(), { prefix, observe, rest });
    return new StoreWorkload(context, load, bank);
  } catch (error) {
    load[Symbol.dispose]();
    throw error;
  }
}

class StoreWorkload implements Workload {
  readonly #context: WorkloadContext;
  readonly #load: Load;
  readonly #bank: BankLoad;
  #files: HistoryFiles;
  readonly #kept = new Map<string, string>();
  readonly #remover: ClientAccess;
  #phases = 0;

  constructor(context: WorkloadContext, load: Load, bank: BankLoad) {
    this.#context = context;
    this.#load = load;
    this.#bank = bank;
    this.#files = new HistoryFiles(context.directory);
    this.#remover = new ClientAccess(storeClient(context.target));
  }

  start(): void {
    this.#load.start();
    this.#bank.start();
  }

  served(): Promise<void> {
    return this.#load.moreWrites(partOf(WRITES_BETWEEN, this.#context.target));
  }

  closePhase(): Promise<void> {
    return this.#check(Promise.all([this.#load.closePhase(), this.#bank.closePhase()]));
  }

  finish(): Promise<void> {
    return this.#check(Promise.all([this.#load.finish(), this.#bank.finish()]));
  }

  async readAgain(servers: Servers): Promise<void> {
    const access = new ClientAccess(storeClient(this.#context.target, Client.connect(clientOptionsOf(servers))));
    try {
      for (const [key, value] of this.#kept) {
        const result = await until(`an answer to a read of ${key}`, async () => {
          const outcome = await access.call(key, { kind: 'get' }, READ_MILLIS);
          return outcome.kind === 'answered' ? { value: outcome.result } : undefined;
        });
        if (result.value !== value)
          throw new WrongAnswer(`${key} was ${value} until its phase ended, and is ${String(result.value)} now`);
      }
    } finally {
      await access.close();
    }
  }

  stats(): Stats {
    return {};
  }

  async close(isValid: boolean): Promise<void> {
    this.#files.close();
    if (isValid) await this.#remover.remove([...this.#kept.keys()]);
    this.#load[Symbol.dispose]();
    await Promise.all([this.#remover.close(), this.#bank.close()]);
  }

  async #check(closed: Promise<[Operation[], BankPhase]>): Promise<void> {
    const [operations, bank] = await closed;
    const { fail } = this.#context;
    this.#phases += 1;
    this.#files = this.#files.rotated();
    this.#files.write(this.#phases, operations, bank.operations);
    const { verdict, report } = checkHistory(operations);
    if (verdict !== 'valid') fail({ verdict: verdict === 'invalid' ? 'invalid' : 'unknown', report });
    const wrong = checkBank(bank);
    if (wrong !== null) fail({ verdict: 'invalid', report: `the bank of phase ${this.#phases}: ${wrong}` });
    const written = operations.filter(({ key, ending }) => key.startsWith('kept:') && ending.kind === 'answered');
    let kept = 0;
    for (const { key, action } of written) {
      if (action.kind !== 'set' || kept === KEPT_VALUES) continue;
      this.#kept.set(key, action.value);
      kept += 1;
    }
    const checked = new Set(operations.map(({ key }) => key));
    const surplus = this.#kept.size > MAX_KEPT_VALUES ? [...this.#kept.keys()].filter((_, at) => at % 2 === 1) : [];
    for (const key of surplus) {
      this.#kept.delete(key);
      checked.add(key);
    }
    const banks = new Set(bank.operations.map(({ key }) => key));
    await this.#remover.remove([...checked, ...[...banks].flatMap(keysOfBank)].filter((key) => !this.#kept.has(key)));
  }
}
