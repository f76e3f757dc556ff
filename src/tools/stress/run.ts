/**
 * Tries a cluster under faults. Clients write and read all the time. After each fault a chapter ends: all that
 * happened in it is read once more, judged, written to files and forgotten, so a long run needs no more memory than a short
 * one. In the end some values of every chapter are read again, and the logs of the scribes are compared.
 */

import { workerStatus } from '../../rpc/status-queries.ts';
import { scriptorium } from '../cluster/command.ts';
import { until } from '../cluster/until.ts';
import type { Recorded } from '../load/recorder.ts';
import { WrongAnswer } from './answers.ts';
import { BankLoad, type BankPhase, keysOfBank } from './bank.ts';
import { HistoryFiles } from './history-files.ts';
import { judgeBank } from './judge-bank.ts';
import { checkHistory } from './linearizability/check.ts';
import type { Operation } from './linearizability/history.ts';
import { Load } from './load.ts';
import { type MemorySample, sampleMemory } from './memory.ts';
import { Random } from './random.ts';
import { askServerEvents, type ServerEvent } from './server-events.ts';
import { ClientAccess } from './store-access.ts';
import type { Target } from './target.ts';
import { type CallCounts, type FaultRecord, Timeline } from './timeline.ts';
import { WorkerReader } from './worker-reader.ts';

export interface StressOptions {
  /** The run takes longer if not every fault has come once by then. */
  readonly seconds: number;
  /** Decides what the clients ask for. */
  readonly seed: number;
  /** An empty directory for histories. */
  readonly directory: string;
  readonly onFault?: (fault: FaultRecord) => void;
  /** Aborting ends the run early; what has happened is judged. */
  readonly signal?: AbortSignal;
}

export interface StressResult {
  /** `unknown`: the run could not be judged. */
  readonly verdict: 'valid' | 'invalid' | 'unknown';
  /** Why it is not valid, in words. */
  readonly report: string;
  readonly calls: CallCounts;
  readonly phases: number;
  readonly faults: readonly FaultRecord[];
  readonly events: readonly ServerEvent[];
  readonly recorded: Recorded;
  /** For each second, how busy the processors of the clients' machine were, from 0 to 1. */
  readonly busyShares: readonly number[];
  /** At the end of each chapter. */
  readonly memory: readonly MemorySample[];
}

const CLIENTS = 6;
const TELLERS = 3;
/** Acknowledged writes that must come through between two faults. */
const WRITES_BETWEEN = 100;
const READ_MILLIS = 3_000;
/** The exit code of `scriptorium verify` if logs differ; others say that it could not look. */
const VERIFY_FOUND_WRONG = 5;
/** Values of each chapter that are read again at the very end. */
const KEPT_VALUES = 100;

class Stress {
  readonly #options: StressOptions;
  readonly #target: Target;
  readonly #load: Load;
  readonly #bank: BankLoad;
  readonly #timeline: Timeline;
  readonly #files: HistoryFiles;
  readonly #kept = new Map<string, string>();
  readonly #memory: MemorySample[] = [];
  readonly #remover: ClientAccess;
  #verdict: StressResult['verdict'] = 'valid';
  #report = '';
  #phases = 0;

  constructor(options: StressOptions, target: Target, load: Load, bank: BankLoad, timeline: Timeline) {
    this.#options = options;
    this.#target = target;
    this.#load = load;
    this.#bank = bank;
    this.#timeline = timeline;
    this.#files = new HistoryFiles(options.directory);
    this.#remover = new ClientAccess(target.workers, target.tls);
  }

  async run(): Promise<StressResult> {
    await this.#unlessItFails(() => this.#harmAndJudge());
    // Also where the cluster did not recover: what clients were told before may be wrong.
    if (this.#verdict !== 'invalid')
      await this.#unlessItFails(() => this.#close(Promise.all([this.#load.finish(), this.#bank.finish()])));
    if (this.#verdict === 'valid') await this.#unlessItFails(() => this.#readAgain());
    if (this.#verdict === 'valid') await this.#unlessItFails(() => this.#compareLogs());
    this.#files.close();
    if (this.#verdict === 'valid') await this.#remover.remove([...this.#kept.keys()]);
    await this.#remover.close();
    return {
      verdict: this.#verdict,
      report: this.#report,
      calls: this.#timeline.calls,
      phases: this.#phases,
      faults: this.#timeline.faults,
      recorded: this.#timeline.finish(),
      busyShares: this.#timeline.busyShares,
      memory: this.#memory,
      events: await askServerEvents(this.#target, this.#timeline),
    };
  }

  async #unlessItFails(step: () => Promise<void>): Promise<void> {
    try {
      await step();
    } catch (error) {
      const { message } = error as Error;
      this.#find(error instanceof WrongAnswer ? 'invalid' : 'unknown', `the run ended early: ${message}`);
      const halted = await this.#whyHalted();
      if (halted !== null) this.#find('invalid', `the cluster itself says that it lost something: ${halted}`);
    }
  }

  /** Why the cluster serves nobody until an operator decides, or null. No fault of this run may bring it to that. */
  async #whyHalted(): Promise<string | null> {
    if (!this.#timeline.isHalted) return null;
    const { workers, access } = this.#target;
    const all = await Promise.all(workers.map((address) => workerStatus(address, access)));
    return all.map((status) => status?.notReady ?? '').find((reason) => reason.startsWith('HALTED')) ?? 'HALTED';
  }

  async #harmAndJudge(): Promise<void> {
    const { seconds, signal, onFault } = this.#options;
    const isOver = (): boolean =>
      this.#timeline.seconds >= seconds && this.#timeline.faults.length >= this.#target.minFaults;
    this.#load.start();
    this.#bank.start();
    const served = (): Promise<void> => this.#load.moreWrites(WRITES_BETWEEN);
    await served();
    let judged = Promise.resolve();
    const isValid = (): Promise<boolean> => judged.then(() => this.#verdict === 'valid');
    while (!isOver() && signal?.aborted !== true && this.#verdict === 'valid') {
      const fault = await this.#target.phase(this.#timeline, served, isValid);
      if (fault !== null) onFault?.(fault);
      this.#memory.push(sampleMemory(this.#timeline.seconds, this.#target.pids()));
      // At most two chapters are in memory: the one that is judged and the one that goes on.
      await judged;
      judged = this.#close(Promise.all([this.#load.closePhase(), this.#bank.closePhase()]));
      judged.catch(() => {}); // awaited with the next one
    }
    await judged;
    if (signal?.aborted === true) this.#find('unknown', 'told to stop early; nothing wrong was found before');
  }

  async #close(closed: Promise<[Operation[], BankPhase]>): Promise<void> {
    const [operations, bank] = await closed;
    this.#phases += 1;
    this.#files.write(this.#phases, operations, bank.operations);
    const { verdict, report } = checkHistory(operations);
    if (verdict !== 'valid') this.#find(verdict === 'invalid' ? 'invalid' : 'unknown', report);
    const wrong = judgeBank(bank);
    if (wrong !== null) this.#find('invalid', `the bank of chapter ${this.#phases}: ${wrong}`);
    const written = operations.filter(({ key, ending }) => key.startsWith('kept:') && ending.kind === 'answered');
    let kept = 0;
    for (const { key, action } of written) {
      if (action.kind !== 'set' || kept === KEPT_VALUES) continue;
      this.#kept.set(key, action.value);
      kept += 1;
    }
    const judged = new Set(operations.map(({ key }) => key));
    const banks = new Set(bank.operations.map(({ key }) => key));
    await this.#remover.remove([...judged, ...[...banks].flatMap(keysOfBank)].filter((key) => !this.#kept.has(key)));
  }

  async #readAgain(): Promise<void> {
    const access = new ClientAccess(this.#target.workers, this.#target.tls);
    try {
      for (const [key, value] of this.#kept) {
        const result = await until(`an answer to a read of ${key}`, async () => {
          const said = await access.call(key, { kind: 'get' }, READ_MILLIS);
          return said.kind === 'answered' ? { value: said.result } : undefined;
        });
        if (result.value !== value)
          this.#find('invalid', `${key} was ${value} until its chapter ended, and is ${String(result.value)} now`);
      }
    } finally {
      await access.close();
    }
  }

  async #compareLogs(): Promise<void> {
    const { clusterFile, tls } = this.#target;
    const flags = ['--cluster', clusterFile, ...(tls === undefined ? [] : ['--tls', tls])];
    let said = '';
    let ended: number | null = null;
    try {
      await until('the logs to be alike', async () => {
        const { code, stdout, stderr } = await scriptorium('verify', ...flags);
        said = stdout + stderr;
        ended = code;
        return code === 0 ? true : undefined;
      });
    } catch {
      if (ended === VERIFY_FOUND_WRONG) this.#find('invalid', `the scribes' logs differ:\n${said}`);
      else this.#find('unknown', `the scribes' logs could not be compared:\n${said}`);
    }
  }

  /** What is invalid stays invalid; the first reason is reported. */
  #find(verdict: 'invalid' | 'unknown', report: string): void {
    if (this.#verdict === 'invalid' || this.#verdict === verdict) return;
    this.#verdict = verdict;
    this.#report = report;
  }
}

/** Ends `target` in any case. Whatever goes wrong with the cluster is part of the result. */
export async function runStress(target: Target, options: StressOptions): Promise<StressResult> {
  try {
    const { workers, tls, access, prefix } = target;
    const timeline = new Timeline();
    const { observe } = timeline;
    const random = new Random(options.seed);
    const accesses = Array.from({ length: CLIENTS }, () => new ClientAccess(workers, tls));
    const readers = workers.map((address) => new WorkerReader(address, access));
    using load = new Load(accesses, random.fork(), { prefix, observe, readers });
    const bank = await BankLoad.connect({ workers, tls }, TELLERS, random.fork(), { prefix, observe });
    try {
      return await new Stress(options, target, load, bank, timeline).run();
    } finally {
      await bank.close();
    }
  } finally {
    await target.end();
  }
}
