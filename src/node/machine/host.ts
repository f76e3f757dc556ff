/**
 * Hosts one state machine in its own thread. When the thread dies, its state is lost, and all unanswered and later
 * calls fail with STATE_MACHINE_FAILED. Whether to start another host is for the owner to decide.
 */

import type { MessagePort, ResourceLimits } from 'node:worker_threads';
import { type ErrorCode, isScriptoriumError, ScriptoriumError } from '../../base/errors.ts';
import { decodeSettings, type MachineSettings } from '../../base/machine-settings.ts';
import { assert } from '../../core/assert.ts';
import {
  type CodeUpgrade,
  isNamingCommand,
  type MachineCode,
  type MemoryUse,
  type StateDigest,
} from '../../core/types.ts';
import { decodeResults } from '../../wire/results.ts';
import { decodeThrown } from '../../wire/thrown-error.ts';
import { BlockFeed, SourceFailed } from './block-feed.ts';
import { describeCode, isSameCode, plainName, settingsTextOf, UNNAMED, versionOf } from './code.ts';
import { CrashHistory } from './crash-history.ts';
import { CrashLocation } from './crash-location.ts';
import { type FlatTask, flattenApply, flattenRead, unflattenResults } from './flat-messages.ts';
import { MachineThread, type MachineThreadOptions } from './machine-thread.ts';
import { MemoryGauge } from './memory/memory-gauge.ts';
import { CodeLibrary, codeInPlaceOf, type StandIn } from './programs/library.ts';
import { areOtherMachines, logIsForOtherMachine, RunningCode } from './running-code.ts';
import { asStateDigest, type StateHash } from './state-hash.ts';
import type {
  ApplyTask,
  FlatResults,
  LoadOutcome,
  MachineBatch,
  ReadOutcome,
  ReadTask,
  Reply,
  Reports,
  SnapshotOutcome,
  Task,
} from './tasks.ts';
import { EMPTY_QUERY } from './tasks.ts';
import type { ThrownError } from './thrown-errors.ts';
import { Watchdog } from './watchdog.ts';

/** Maximum number of unanswered calls to the state machine's thread. Further calls are refused with OVERLOADED. */
const MAX_PENDING_RUNS = 1024;
const LOAD_DEADLINE_MILLIS = 60_000;
/** The status shows so many state hashes. A busy log has one a second. */
const KEPT_DIGESTS = 10;

const MORE_MEMORY = '; start the worker with a larger heap: NODE_OPTIONS=--max-old-space-size=<MiB>';

/** Which state machine a worker runs, and within which limits. */
export interface MachineOptions {
  /**
   * File URL of the module that exports the state machine, or of what `scriptorium build` has made of it. It is read once, at the
   * start. The machine is what `defineMachine` has returned, or a `StateMachineFactory` that is the default export.
   */
  readonly module: URL;
  /**
   * The name of a state machine of this package, which also has a `version`. Any other machine has its `name` in its code.
   * @internal
   */
  readonly name?: string;
  /**
   * Values that the state machine reads, such as a price: a plain object of JSON values, at most 16 KiB. They are stored in the
   * log with the code, so they must hold no secret, and a worker that is started with other settings deploys them like new code.
   * A typed machine checks them with its schema. The factory of a byte-level state machine gets them as its argument.
   * @defaultValue `{}`
   */
  readonly settings?: object | undefined;
  /**
   * Memory limits of the state machine's thread, as in `node:worker_threads`.
   * @defaultValue those of Node.js
   */
  readonly resourceLimits?: ResourceLimits;
  /**
   * Time limit per command or query in milliseconds: 100 to 600000. The thread is ended at 1 to 1.5 times this.
   * @defaultValue 10000 ms
   */
  readonly runDeadlineMillis?: number;
  /**
   * For a state machine of this package, which is not bundled. It changes whenever a history would be answered differently.
   * @internal
   */
  readonly version?: number;
}

export interface MachineHostOptions extends MachineOptions, Pick<MachineThreadOptions, 'execArgv'> {
  /** It is a second copy of the state, and serves nobody. */
  readonly isCopy?: boolean;
  /** Its thread has a lower priority than the process. */
  readonly isBackground?: boolean;
  /** Shared by all threads of a worker. Without it, the module is bundled as it is now. */
  readonly library?: CodeLibrary;
  /** The names of the worker's services. A state machine that requires another is refused. Without it, none is. */
  readonly services?: readonly string[];
  /** For a dry run: an order to replay that is not in the log yet. */
  readonly standIn?: StandIn | undefined;
  /** Is told of some of the errors that `apply` and `read` throw. */
  threw?(error: ThrownError): void;
}

interface Run {
  readonly task:
    | Exclude<Task, ApplyTask>
    | { readonly kind: 'apply'; readonly run: number; readonly lastIndex: number };
  resolve(value: unknown): void;
  reject(error: unknown): void;
}

export class MachineHost {
  readonly #options: MachineHostOptions;
  readonly library: CodeLibrary;
  readonly #crashes: CrashHistory;
  readonly #crashLocation = new CrashLocation();
  readonly #gauge = new MemoryGauge();
  #digests: readonly StateDigest[] = [];
  #nextRun = 1;
  readonly #thread: MachineThread;
  readonly #runWatchdog: Watchdog;
  readonly #loadWatchdog: Watchdog;
  readonly #crashListeners: ((error: ScriptoriumError) => void)[] = [];
  /** Unanswered calls to the state machine's thread, in order. */
  readonly #pending: Run[] = [];
  /** Why calls to the state machine are refused: it was stopped, has died or cannot be loaded. Null if calls are accepted. */
  #closed: ScriptoriumError | null = null;
  #crash: ScriptoriumError | null = null;
  #canSnapshot = false;
  /** The `name` of the loaded state machine; null if it has none. */
  #name: string | null = null;
  /** Those that the loaded state machine names. */
  requiredServices: readonly string[] = [];
  /** Those that the loaded state machine runs with, as they were given. */
  settings: MachineSettings = {};
  /** Is told after each run of entries, and when other code has taken over. */
  observer: { applied(reports: Reports): void; changed(): void } | null = null;
  /** Is told of the state hashes that a run of entries has made, before its call resolves. */
  onStateHashes: ((stateHashes: readonly StateHash[]) => void) | null = null;
  /** The version of Node.js that the log had named when the restored snapshot was made; 0 if none. */
  restoredNodeMajor = 0;
  /** Null until the thread has loaded the module. */
  #code: RunningCode | null = null;
  /** What the thread runs. It differs from what the log names while other code stands in. */
  #loaded: MachineCode;
  #handedIndex = 0;
  #appliedIndex = 0;

  protected constructor(options: MachineHostOptions, library: CodeLibrary, crashes: CrashHistory) {
    const { runDeadlineMillis = 10_000 } = options;
    if (!(runDeadlineMillis >= 100 && runDeadlineMillis <= 600_000)) {
      throw new ScriptoriumError('BAD_OPTION', `runDeadlineMillis is ${runDeadlineMillis}; 100 to 600000 is allowed`);
    }
    this.#options = options;
    this.library = library;
    this.#loaded = library.own;
    this.#crashes = crashes;
    this.#thread = new MachineThread({
      ...options,
      gauge: this.#gauge,
      isCopy: options.isCopy === true,
      replied: (reply) => this.#replied(reply),
      died: (cause) => this.#died(cause),
    });
    const place = (): string => JSON.stringify(this.#crashLocation.now);
    const watchdog = (what: string, deadlineMillis: number): Watchdog =>
      new Watchdog(deadlineMillis, place, () => {
        if (this.#gauge.isCollecting) return this.#runWatchdog.progress(true);
        this.#thread.terminate(new Error(`no progress in ${what} within the deadline of ${deadlineMillis} ms`));
      });
    this.#runWatchdog = watchdog('a run', runDeadlineMillis);
    this.#loadWatchdog = watchdog('loading', LOAD_DEADLINE_MILLIS);
  }

  /** Rejects with BAD_OPTION if the module exports no state machine, and with STATE_MACHINE_FAILED if loading fails. */
  static async start(options: MachineHostOptions, crashes = new CrashHistory()): Promise<MachineHost> {
    return await new MachineHost(options, options.library ?? (await CodeLibrary.open(options)), crashes).loaded();
  }

  protected async loaded(): Promise<this> {
    await this.#load();
    if (this.#closed !== null) throw this.#closed;
    return this;
  }

  /** For a second thread with the same state machine, whose errors nobody is told. */
  get optionsOfCopy(): MachineHostOptions {
    const { threw: _, ...options } = this.#options;
    return options;
  }

  /** Index of the last log entry that the state machine reported as applied. */
  get appliedIndex(): number {
    return this.#appliedIndex;
  }

  /** How much memory the state needs. Null until it was measured for the first time. */
  get memory(): MemoryUse | null {
    return this.#gauge.now;
  }

  /** Number of clients' sessions in the state. */
  get sessions(): number {
    return this.#gauge.sessions;
  }

  /** The newest state hashes, the oldest first. */
  get digests(): readonly StateDigest[] {
    return this.#digests;
  }

  /** The module that runs now. */
  get code(): MachineCode {
    return this.#runningCode.now;
  }

  /** The module that runs now if the log names it, otherwise null. */
  get loggedCode(): MachineCode | null {
    return this.#runningCode.logged;
  }

  /** Whether the log, as far as it was applied, says which state machine it is for. */
  get isNamed(): boolean {
    return this.#runningCode.isNamed;
  }

  /** The name of the state machine that runs now, as `status` and snapshots have it. */
  get machineName(): string {
    const { own } = this.library;
    return versionOf(own) === null ? plainName(this.#name ?? UNNAMED) : own.file;
  }

  get #runningCode(): RunningCode {
    assert(this.#code !== null, 'the state machine is loaded');
    return this.#code;
  }

  /** Whether the state machine has `snapshot` and `restore`. */
  get canSnapshot(): boolean {
    return this.#canSnapshot;
  }

  /** Registers a listener that is called when the thread has died. By then, all unanswered calls have been rejected. */
  onCrash(listener: (error: ScriptoriumError) => void): void {
    const crash = this.#crash;
    if (crash === null) this.#crashListeners.push(listener);
    else queueMicrotask(() => listener(crash));
  }

  /** Applies the batches after those of the last call. Returns the encoded results of each; null if it has none. */
  apply(batches: readonly MachineBatch[]): Promise<readonly (Uint8Array | null)[]> {
    let next = this.#handedIndex + 1;
    for (const { firstIndex, count } of batches) {
      if (firstIndex !== next) {
        const message = `the state machine expects index ${next}, not ${firstIndex}: its state was lost or entries are missing`;
        return Promise.reject(new ScriptoriumError('STATE_MACHINE_FAILED', message));
      }
      next += count;
    }
    const run = this.#nextRun++;
    const flat = flattenApply(run, batches);
    if (this.#refusal === null) this.#handedIndex = next - 1;
    const answer = this.#run({ kind: 'apply', run, lastIndex: next - 1 }, [flat[0]], flat);
    return answer as Promise<(Uint8Array | null)[]>;
  }

  /**
   * Answers queries after all earlier `apply` calls. If the answers are large, only the first ones are returned, and
   * the caller must repeat the other queries. A query that throws gets COMMAND_FAILED. A query that crashes the thread
   * gets STATE_MACHINE_FAILED and is not run again. Other queries in that call get NO_LEADER, so that clients retry.
   */
  async read(queries: readonly Uint8Array[]): Promise<readonly (Uint8Array | ScriptoriumError)[]> {
    const refusals = queries.map((query) => this.#crashes.refusal(query));
    const answers = await this.#ask(queries.filter((_, position) => refusals[position] === null));
    const replies: (Uint8Array | ScriptoriumError)[] = [];
    let answered = 0;
    for (const refusal of refusals) {
      const reply = refusal ?? answers[answered++];
      if (reply === undefined) break;
      replies.push(reply);
    }
    return replies;
  }

  /**
   * Takes a snapshot after all earlier `apply` calls, and yields it in blocks of 256 KiB; the last one is shorter. Until
   * it has ended, `read` may be called, but a call of `apply` or `snapshot` ends it with an error. Rejects with
   * STATE_MACHINE_FAILED if the state machine throws, which leaves its state as it was, or if its thread dies.
   */
  async *snapshot(): AsyncGenerator<Uint8Array, void> {
    assert(this.#canSnapshot, 'only a state machine with `snapshot` is asked for one');
    const firstRun = this.#nextRun;
    let next = this.#nextBlock(firstRun);
    for (let block = await next; block !== null; block = await next) {
      next = this.#nextBlock(firstRun); // made while the caller stores this block
      next.catch(() => {}); // reported when the caller asks for the block
      yield block;
    }
  }

  /**
   * Restores a new state machine from a snapshot of the state after the log entry `index`. Must be the first call after
   * `start`; `apply` then goes on with the next entry. Reads `blocks` as fast as the
   * state machine takes them, and takes over their memory. If they or the state machine throw, the thread is ended. Rejects
   * with the error of `blocks`, or with STATE_MACHINE_FAILED.
   */
  async restore(index: number, blocks: AsyncIterable<Uint8Array>): Promise<void> {
    assert(this.#canSnapshot && this.#handedIndex === 0, 'only a new state machine with `restore` is restored');
    const refusal = this.#refusal;
    if (refusal !== null) throw refusal;
    const feed = new BlockFeed((isBusy) => this.#runWatchdog.progress(isBusy));
    const { source } = feed;
    const restored = this.#run({ kind: 'restore', run: this.#nextRun++, index, source }, [source.port]);
    this.#handedIndex = index;
    feed.send(blocks).catch((cause: unknown) => {
      const failure = new SourceFailed(`its snapshot cannot be read: ${cause}`, { cause });
      this.#thread.terminate(failure);
    });
    try {
      this.restoredNodeMajor = (await restored) as number;
    } catch (error) {
      const { cause } = error as Error;
      throw cause instanceof SourceFailed ? cause.cause : error;
    } finally {
      feed.close();
    }
    this.#appliedIndex = index;
    this.#crashes.applied(index);
  }

  /**
   * Replaces the state machine by that of other code, which takes over the state, as the log entry `index` orders. All calls
   * of `apply` must have ended, and none may come before this has. `read` may be called. Does nothing if the log has named
   * other code than `from` before. Rejects with CODE_MISSING if the code cannot be found or loaded
   * here or the log is for another state machine. Rejects with STATE_MACHINE_FAILED if the new state machine does not take
   * the state, which ends the thread, and if the state must be built again. `position` is the entry that the state stands for.
   */
  async upgradeCode(command: CodeUpgrade, index: number, position = index): Promise<void> {
    if (!this.#runningCode.obeys(command, index)) return;
    const { standIns } = this.library;
    const code = codeInPlaceOf(command.to, position, standIns.concat(this.#options.standIn ?? []));
    if (command.replays === true && !isSameCode(this.#loaded, code)) {
      if (!standIns.some((one) => one.index === index)) standIns.push({ ...command, index });
      throw new ScriptoriumError('STATE_MACHINE_FAILED', `entry ${index} has ${code.file} build the state again`);
    }
    if (!isSameCode(this.#loaded, code)) await this.replace(code, index, isNamingCommand(command));
    this.#runningCode.replaced(command.to);
  }

  /** Hands the state to a new instance of `code`, also if that runs already. Rejects with CODE_MISSING or STATE_MACHINE_FAILED. */
  async replace(code: MachineCode, index: number, isFirst = false): Promise<void> {
    const program = await this.library.programOf(code);
    const { services } = this.#options;
    const from = { file: this.code.file, hash: this.code.hash };
    const loading = { program, home: this.library.home.href, services, isFirst, from, name: this.#name };
    const outcome = await this.#run({ kind: 'codeUpgrade', run: this.#nextRun++, index, ...loading });
    const { refusal, name, canSnapshot, requiredServices } = outcome as LoadOutcome;
    if (areOtherMachines(name, this.#name)) throw logIsForOtherMachine(String(name), this.machineName);
    if (refusal !== null)
      throw new ScriptoriumError('CODE_MISSING', `${describeCode(code)} cannot be loaded here: ${refusal}`);
    this.#canSnapshot = canSnapshot;
    this.requiredServices = requiredServices;
    this.settings = decodeSettings(settingsTextOf(program));
    this.#name = name;
    this.#loaded = code;
    if (isFirst) this.#digests = []; // they are of the initial state of other code
    this.observer?.changed();
  }

  /** Has `observer` told a report, although no entry is applied. If the thread dies first, its crash tells of that. */
  requestReport(): void {
    if (this.#pending.some(({ task }) => task.kind === 'report')) return;
    this.#run({ kind: 'report', run: this.#nextRun++ }).catch(() => {});
  }

  /** Resolves with the state hash after all earlier `apply` calls. Must not overlap with `upgradeCode` and its entry. */
  async stateHash(): Promise<StateHash> {
    const stateHash = (await this.#run({ kind: 'stateHash', run: this.#nextRun++ })) as StateHash;
    this.#keep(stateHash);
    return stateHash;
  }

  #keep(stateHash: StateHash): void {
    const earlier = this.#digests.filter(({ index }) => index !== stateHash.index);
    this.#digests = [...earlier, asStateDigest(stateHash)].slice(-KEPT_DIGESTS);
  }

  /** Collects garbage, so that `memory` says what the state needs now. Calls wait meanwhile. */
  async collectGarbage(): Promise<void> {
    await this.#run({ kind: 'collect', run: this.#nextRun++ });
  }

  /** Ends the thread. All unanswered calls fail with CLOSED. */
  async stop(): Promise<void> {
    this.#close(new ScriptoriumError('CLOSED', 'the state machine was stopped', { outcome: 'unknown' }));
    await this.#thread.stop();
  }

  async #ask(queries: readonly Uint8Array[]): Promise<readonly (Uint8Array | ScriptoriumError)[]> {
    if (queries.length === 0) return [];
    try {
      const task: ReadTask = { kind: 'read', run: this.#nextRun++, minimumIndex: this.#handedIndex, queries };
      const flat = flattenRead(task);
      const { bytes: section, count, thrown } = (await this.#run(task, [flat[0]], flat)) as ReadOutcome;
      if (queries[0] !== EMPTY_QUERY) for (const error of thrown) this.#options.threw?.(error);
      return decodeResults(Buffer.from(section.buffer), count).map(({ failed, bytes }) =>
        failed ? decodeThrown(bytes) : bytes,
      );
    } catch (error) {
      if (!(isScriptoriumError(error) && error.code === 'STATE_MACHINE_FAILED')) throw error;
      const harmless = new ScriptoriumError('NO_LEADER', `the query was not asked: ${error.message}`, { cause: error });
      return queries.map((query) => (this.#crashes.refusal(query) === null ? harmless : error));
    }
  }

  async #nextBlock(firstRun: number): Promise<Uint8Array | null> {
    const outcome = (await this.#run({ kind: 'snapshot', run: this.#nextRun++, firstRun })) as SnapshotOutcome;
    if ('block' in outcome) return outcome.block;
    const message = `the state machine gave no snapshot: ${outcome.failure}`;
    throw new ScriptoriumError('STATE_MACHINE_FAILED', message, { outcome: 'not-executed' });
  }

  get #refusal(): ScriptoriumError | null {
    if (this.#closed !== null || this.#pending.length < MAX_PENDING_RUNS) return this.#closed;
    return new ScriptoriumError(
      'OVERLOADED',
      `${MAX_PENDING_RUNS} runs wait for the state machine; slow down and retry`,
    );
  }

  #run(task: Run['task'], transfer: (ArrayBuffer | MessagePort)[] = [], flat?: FlatTask): Promise<unknown> {
    const refusal = this.#refusal;
    if (refusal !== null) return Promise.reject(refusal);
    return new Promise((resolve, reject) => {
      this.#thread.post(flat ?? (task as Task), transfer);
      if (this.#pending.push({ task, resolve, reject }) === 1) this.#progress();
    });
  }

  #progress(): void {
    const isBusy = this.#pending.length > 0;
    this.#thread.keepAlive(isBusy);
    (this.#code === null ? this.#loadWatchdog : this.#runWatchdog).progress(isBusy);
  }

  #replied(reply: Reply): void {
    if ('error' in reply) {
      // The thread is still alive, but its state cannot be trusted.
      if (this.#code === null) this.#died(reply.error);
      else this.#thread.terminate(reply.error);
      return;
    }
    const run = Array.isArray(reply) ? null : reply.run;
    const position = this.#pending.findIndex(({ task }) => (run === null ? task.kind === 'apply' : task.run === run));
    if (position < 0) return; // the host was closed
    const { task, resolve } = (position === 0 ? this.#pending.shift() : this.#pending.splice(position, 1)[0]) as Run;
    this.#progress();
    // Not by way of a promise: the reply after this one may have a newer report.
    if (task.kind === 'report' && 'outcome' in reply) this.observer?.applied(reply.outcome as Reports);
    if (!Array.isArray(reply)) resolve(reply.outcome);
    else if (task.kind === 'apply') resolve(this.#applied(task.lastIndex, reply));
  }

  #applied(index: number, results: FlatResults): (Uint8Array | null)[] {
    const { 1: stateHashes, 2: thrown, 3: reports } = results;
    this.#appliedIndex = index;
    this.#crashes.applied(index);
    if (stateHashes !== null) {
      for (const stateHash of stateHashes.slice(-KEPT_DIGESTS)) this.#keep(stateHash);
      this.onStateHashes?.(stateHashes);
    }
    if (thrown !== null) for (const error of thrown) this.#options.threw?.(error);
    this.observer?.applied(reports);
    return unflattenResults(results);
  }

  async #load(): Promise<void> {
    const { services, isCopy = false, isBackground = false } = this.#options;
    const { own, home } = this.library;
    try {
      const shared = { crashLocation: this.#crashLocation.memory, gauge: this.#gauge.memory };
      const code = { program: await this.library.programOf(own), home: home.href, services };
      const loaded = await this.#run({
        kind: 'load',
        run: this.#nextRun++,
        ...code,
        isCopy,
        isBackground,
        ...shared,
      });
      const { refusal, name, canSnapshot, requiredServices } = loaded as LoadOutcome;
      if (refusal !== null) return await this.#cannotLoad('BAD_OPTION', refusal);
      this.#canSnapshot = canSnapshot;
      this.requiredServices = requiredServices;
      this.settings = decodeSettings(settingsTextOf(code.program));
      this.#name = name;
      this.#code = new RunningCode(own, { name: this.machineName, isBundled: versionOf(own) === null });
    } catch (error) {
      return await this.#cannotLoad('STATE_MACHINE_FAILED', reasonOf(error));
    }
  }

  async #cannotLoad(code: ErrorCode, reason: string): Promise<void> {
    // Not the URL of the module: a machine that was built beforehand has no file there.
    this.#close(
      new ScriptoriumError(code, `the state machine ${this.library.own.file} cannot be loaded: ${reason}`, {
        outcome: 'not-executed',
      }),
    );
    await this.#thread.stop();
  }

  #died(cause: unknown): void {
    if (this.#closed !== null) return;
    if (this.#code === null) {
      void this.#cannotLoad('STATE_MACHINE_FAILED', reasonOf(cause));
      return;
    }
    const why = cause instanceof Error ? cause.message : String(cause);
    const isFull = (cause as NodeJS.ErrnoException | null)?.code === 'ERR_WORKER_OUT_OF_MEMORY';
    const message = `the state machine thread died ${this.#notePlace(cause)}: ${why}${isFull ? MORE_MEMORY : ''}`;
    const error = new ScriptoriumError('STATE_MACHINE_FAILED', message, { cause });
    this.#crash = error;
    this.#close(error);
    void this.#thread.stop(); // the pool would keep a new thread
    for (const listener of this.#crashListeners) listener(error);
  }

  /** Adds the crash to the crash history. Returns where the thread died, as text for the error message. */
  #notePlace(cause: unknown): string {
    const place = this.#crashLocation.now;
    const tasks = this.#pending.map(({ task }) => task);
    // Queries may run while a module is loaded, but the code upgrade is what can go wrong.
    const codeUpgrade = tasks.find(({ kind }) => kind === 'codeUpgrade');
    const task = codeUpgrade ?? tasks.find((one) => one.run === place?.run);
    const query = task?.kind === 'read' ? task.queries[place?.at ?? 0] : undefined;
    if (query !== undefined) {
      this.#crashes.ofQuery(query);
      return 'over a query';
    }
    const at = task?.kind === 'codeUpgrade' ? task.index : task?.kind === 'apply' ? (place?.at ?? 0) : 0;
    if (!(cause instanceof SourceFailed)) this.#crashes.ofLog(at === 0 ? null : at);
    if (task === undefined) return `after index ${this.#appliedIndex}`;
    return task.kind === 'apply' ? `at index ${place?.at}` : `in ${task.kind}`;
  }

  #close(error: ScriptoriumError): void {
    this.#closed ??= error;
    this.#runWatchdog.stop();
    this.#loadWatchdog.stop();
    for (const run of this.#pending.splice(0)) run.reject(error);
  }
}

/** The message of an error in a user's module, with the file and line that the stack names first. */
function reasonOf(error: unknown): string {
  if (!(error instanceof Error)) return String(error);
  const place = /file:\/\/(\/[^\s()]+:\d+)/.exec(error.stack ?? '')?.[1];
  return place === undefined ? error.message : `${error.message} (${place})`;
}
