/**
 * Runs one state machine in a thread of its own. This is the main file of the folder.
 *
 * A state machine is user code, which may block, crash or run out of memory. The worker must keep sending heartbeats
 * even then, so the state machine does not share the worker's thread. `MachineHost` (the "host") lives in the worker's
 * thread. It turns each call into a numbered task, also called a run, and the state machine's thread executes the tasks
 * in order. When that thread dies, its state is lost, and all unanswered and later calls fail with
 * STATE_MACHINE_FAILED. The worker then decides whether to start another host. The named logs of an embedded node are
 * no user code, and so run inline (inline-thread.ts).
 *
 * - The interface that state machines implement: contract.ts, built-in-contract.ts, frozen-state.ts, entry.ts.
 * - In the worker's thread: machine-thread.ts and thread-pool.ts start the thread, watchdog.ts detects a stuck state
 *   machine, crash-history.ts and replay-file.ts remember causes of crashes, failed-loads.ts tells faulty code from a
 *   shortage, and running-code.ts follows the code upgrades in the log.
 * - Between the threads: tasks.ts defines the messages, and flat-messages.ts, mailbox.ts and block-feed.ts carry them.
 * - In the state machine's thread: thread.ts is the main loop, executor.ts executes the tasks, runner.ts applies entries,
 *   sessions.ts detects repeated calls, result-writer.ts encodes the results, and slicer.ts writes the snapshot of a
 *   frozen state.
 * - code.ts, bundle.ts and programs/ bundle, identify and load code. memory/ measures how much memory the state needs.
 */

import type { MessagePort, ResourceLimits } from 'node:worker_threads';
import type { BoundUse } from '../../base/alarms/bounds.ts';
import { type ErrorCode, isScriptoriumError, ScriptoriumError } from '../../base/errors.ts';
import { decodeSettings, type MachineSettings } from '../../base/machine-settings.ts';
import { exhausted, isShortage, isShortOfDescriptors, throwIfShortage } from '../../base/shortage.ts';
import { StagingBuffer } from '../../base/staging-buffer.ts';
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
import { forgetFailedLoads, judgeFailedLoad } from './failed-loads.ts';
import { type FlatTask, flattenApply, flattenRead, packTask, unflattenResults } from './flat-messages.ts';
import { InlineThread } from './inline-thread.ts';
import { MachineThread, type MachineThreadOptions, type TaskQueue } from './machine-thread.ts';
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
  SliceOutcome,
  SnapshotOutcome,
  StateBounds,
  Task,
} from './tasks.ts';
import { EMPTY_QUERY } from './tasks.ts';
import type { ThrownError } from './thrown-errors.ts';
import { Watchdog } from './watchdog.ts';

/** Maximum number of unanswered calls to the state machine's thread. Further calls are refused with OVERLOADED. */
const MAX_PENDING_RUNS = 1024;
const LOAD_DEADLINE_MILLIS = 60_000;
/** The number of recent state hashes that the worker's status shows. A busy log has one state hash per second. */
const KEPT_DIGESTS = 10;

const MORE_MEMORY = '; start the worker with a larger heap: NODE_OPTIONS=--max-old-space-size=<MiB>';

/** Which state machine a worker runs, and within which limits. */
export interface MachineOptions {
  /**
   * File URL of the module that exports the state machine, or of the output of `scriptorium build`. The file is read
   * once, at the start. The module exports the result of `defineMachine`, or a `StateMachineFactory` as its default.
   */
  readonly module: URL;
  /**
   * The name of a built-in state machine. Other machines declare a `name` in their code.
   * @internal
   */
  readonly name?: string;
  /**
   * Values that the state machine reads, such as a price: a plain object of JSON values, at most 16 KiB. They are
   * stored in the log with the code, so they must not contain secrets. A worker that is started with different settings
   * deploys them like new code. A typed machine checks the settings against its schema. The factory of a byte-level
   * state machine gets them as its argument.
   * @defaultValue `{}`
   */
  readonly settings?: object | undefined;
  /**
   * Memory limits of the state machine's thread, as in `node:worker_threads`.
   * @defaultValue those of Node.js
   */
  readonly resourceLimits?: ResourceLimits;
  /**
   * Time limit per command or query in milliseconds: 100 to 600000. A stuck thread is terminated after 1 to 1.5 times
   * this limit.
   * @defaultValue 10000 ms
   */
  readonly runDeadlineMillis?: number;
  /**
   * The quota for the heap and the buffers of the state, for a shard that shares its process with other shards.
   * @internal
   */
  readonly memoryBytes?: number;
  /**
   * The version of a built-in state machine, which is not bundled and so has no hash. The version must change whenever
   * the same commands would give different results.
   * @internal
   */
  readonly version?: number;
  /**
   * The oldest version that the module of a built-in state machine can still behave as. A worker continues a log of such
   * a version with the old behaviour. Once all workers have `version`, the leader deploys it like any new code.
   * @internal
   */
  readonly oldestVersion?: number;
  /**
   * Runs a built-in state machine in the worker's thread. Its copies still get threads of their own.
   * @internal
   */
  readonly isInline?: boolean;
}

export interface MachineHostOptions extends MachineOptions, Pick<MachineThreadOptions, 'execArgv'> {
  /** True for a temporary second copy of the state, as used to verify a snapshot. A copy serves no clients. */
  readonly isCopy?: boolean;
  /** Run the state machine's thread at a lower CPU priority than the rest of the process. */
  readonly isBackground?: boolean;
  /**
   * The worker's cache of code, shared by all its hosts. If it is absent, `module` is bundled from its current files.
   */
  readonly library?: CodeLibrary;
  /** Names of the worker's services. A machine that requires an unlisted service is refused. Omit for no check. */
  readonly services?: readonly string[];
  /** For a dry run: a code upgrade whose new code "stands in" for the old code while this host replays the log. */
  readonly standIn?: StandIn | undefined;
  /** Called with a sample of the errors that the state machine's `apply` and `read` throw, for logging. */
  threw?(error: ThrownError): void;
}

/** The state of one moment, which the state machine's thread keeps readable while it applies later entries. */
export interface FrozenLiveState {
  /** The last entry that the frozen state includes. */
  readonly index: number;
  /** Lets the thread work on the snapshot for about `millis`, after all earlier calls. Rejects if the thread has ended. */
  slice(millis: number): Promise<SliceOutcome>;
  /** Ends the copying on write, unless the last slice or a failure has ended it. */
  release(): void;
}

/** A task that was sent to the state machine's thread, and awaits its reply. */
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
  readonly #staging = { tasks: new StagingBuffer(), results: new StagingBuffer() };
  #digests: readonly StateDigest[] = [];
  #nextRun = 1;
  readonly #thread: TaskQueue;
  readonly #runWatchdog: Watchdog;
  readonly #loadWatchdog: Watchdog;
  readonly #crashListeners: ((error: ScriptoriumError) => void)[] = [];
  /** Unanswered calls to the state machine's thread, in order. */
  readonly #pending: Run[] = [];
  /**
   * Why calls are refused: the state machine was stopped, has died or cannot be loaded. Null while it accepts calls.
   */
  #closed: ScriptoriumError | null = null;
  #crash: ScriptoriumError | null = null;
  #canSnapshot = false;
  /** Whether the loaded state machine has `digest`, so that a state hash stands for the whole state. */
  hasDigest = false;
  /** The `name` of the loaded state machine; null if it has none. */
  #name: string | null = null;
  /** The names of the services that the loaded state machine requires. */
  requiredServices: readonly string[] = [];
  /** The settings of the loaded state machine, as the user gave them. */
  settings: MachineSettings = {};
  /**
   * Callbacks for the worker's services. `applied` is called after each `apply`, with the result of the state machine's
   * `report` method. `changed` is called after other code has been loaded.
   */
  observer: { applied(reports: Reports): void; changed(): void } | null = null;
  /** Called with the state hashes that were computed during a call of `apply`, before that call resolves. */
  onStateHashes: ((stateHashes: readonly StateHash[]) => void) | null = null;
  /** The leader's major version of Node.js, as recorded in the restored snapshot. 0 if none is recorded. */
  restoredNodeMajor = 0;
  /** Tracks which code the log prescribes. Null until the thread has loaded the module. */
  #code: RunningCode | null = null;
  /**
   * The code that the thread has loaded. Usually this is the code that the log names, which the getter `code` returns.
   * The two differ while old entries are replayed with newer code (see `upgradeCode`).
   */
  #loaded: MachineCode;
  /** The hashes that travel to the thread with the next task; see `TaskAfterCodes`. */
  readonly #loggedCodes: string[] = [];
  /** The last log index that was sent to the thread. The thread may not have applied it yet. */
  #sentIndex = 0;
  #appliedIndex = 0;

  protected constructor(options: MachineHostOptions, library: CodeLibrary, crashes: CrashHistory) {
    const { runDeadlineMillis = 10_000 } = options;
    if (!(runDeadlineMillis >= 100 && runDeadlineMillis <= 600_000)) {
      throw new ScriptoriumError('BAD_OPTION', `runDeadlineMillis must be 100 to 600000, but is ${runDeadlineMillis}`);
    }
    this.#options = options;
    this.library = library;
    this.#loaded = library.own;
    this.#crashes = crashes;
    this.#thread = startThread({
      ...options,
      gauge: this.#gauge,
      isCopy: options.isCopy === true,
      replied: (reply) => this.#replied(reply),
      died: (cause) => this.#died(cause),
    });
    const place = (): string => JSON.stringify(this.#crashLocation.now);
    const timeLimits = (): number => this.#crashLocation.timeLimits;
    const watchdog = (what: string, deadlineMillis: number): Watchdog => {
      const expired = (): void => {
        if (this.#gauge.isCollecting) this.#runWatchdog.progress(true);
        else
          this.#thread.terminate(
            new Error(`no progress in ${what} within the deadline of ${timeLimits() * deadlineMillis} ms`),
          );
      };
      return new Watchdog(deadlineMillis, place, expired, timeLimits);
    };
    this.#runWatchdog = watchdog('a call to the state machine', runDeadlineMillis);
    this.#loadWatchdog = watchdog('loading', LOAD_DEADLINE_MILLIS);
  }

  /**
   * Starts a thread and loads the state machine. Rejects with BAD_OPTION if the module exports no state machine, and
   * with STATE_MACHINE_FAILED or RESOURCE_EXHAUSTED if loading fails.
   */
  static async start(options: MachineHostOptions, crashes = new CrashHistory()): Promise<MachineHost> {
    return await new MachineHost(options, options.library ?? (await CodeLibrary.open(options)), crashes).loaded();
  }

  protected async loaded(): Promise<this> {
    await this.#load();
    if (this.#closed !== null) throw this.#closed;
    return this;
  }

  /** Options for a second host of the same state machine. They omit `threw`, so that errors are not logged twice. */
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

  /** The bytes of the state, and the most for which a deploy has room. Null if unmeasured, or if no deploy can come. */
  get deployMemory(): BoundUse | null {
    return this.#canSnapshot ? this.#gauge.deployUse : null;
  }

  /** The number of client sessions in the state. */
  get sessions(): number {
    return this.#gauge.sessions;
  }

  /** The time that the state machine has spent applying entries since it was started. */
  get applyMillis(): number {
    return this.#gauge.applyMillis;
  }

  /** The most recent state hashes, oldest first. */
  get digests(): readonly StateDigest[] {
    return this.#digests;
  }

  /** The code that the log names for the current entries. Until the log names any code, the worker's own code. */
  get code(): MachineCode {
    return this.#runningCode.now;
  }

  /** The same as `code` if a log entry has recorded that code, and otherwise null. */
  get loggedCode(): MachineCode | null {
    return this.#runningCode.logged;
  }

  /** Whether an applied log entry has recorded which state machine the log is for. */
  get isNamed(): boolean {
    return this.#runningCode.isNamed;
  }

  /** The name of the running state machine, as shown by `status` and stored in snapshots. */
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

  /** Whether `freeze` is expected to succeed. The answer may change with a restore or a code upgrade. */
  get canFreeze(): boolean {
    return this.#gauge.canFreeze;
  }

  /** Registers a listener that is called when the thread has died. By then, all unanswered calls have been rejected. */
  onCrash(listener: (error: ScriptoriumError) => void): void {
    const crash = this.#crash;
    if (crash === null) this.#crashListeners.push(listener);
    else queueMicrotask(() => listener(crash));
  }

  /**
   * Applies batches, which must directly follow the batches of the previous call. Resolves with the encoded results of
   * each batch, or null for a batch without results.
   */
  apply(batches: readonly MachineBatch[]): Promise<readonly (Uint8Array | null)[]> {
    let next = this.#sentIndex + 1;
    for (const { firstIndex, count } of batches) {
      if (firstIndex !== next) {
        const problem = `the state machine expects index ${next}, not ${firstIndex}`;
        const message = `${problem}: its state was lost or entries are missing`;
        return Promise.reject(new ScriptoriumError('STATE_MACHINE_FAILED', message));
      }
      next += count;
    }
    const run = this.#nextRun++;
    const flat = flattenApply(run, batches);
    if (this.#refusal === null) this.#sentIndex = next - 1;
    const answer = this.#run({ kind: 'apply', run, lastIndex: next - 1 }, [], flat);
    return answer as Promise<(Uint8Array | null)[]>;
  }

  /**
   * Answers queries after all earlier `apply` calls. If the answers are large, only the first ones are returned, and
   * the caller must send the remaining queries again.
   *
   * A query that throws gets COMMAND_FAILED. A query that crashes the thread gets STATE_MACHINE_FAILED, and is never
   * run again. The queries that were sent together with it get NO_LEADER, so that their clients retry.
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
   * Takes a snapshot after all earlier `apply` calls, and yields it in blocks of 256 KiB; the last block is shorter.
   * While the snapshot is in progress, `read` may be called, but `apply` or another `snapshot` aborts it with an error.
   * Rejects with STATE_MACHINE_FAILED if the thread dies or the state machine throws. A throw leaves the state intact.
   */
  async *snapshot(): AsyncGenerator<Uint8Array, void> {
    this.#checkCanSnapshot();
    const firstRun = this.#nextRun;
    let next = this.#nextBlock(firstRun);
    for (let block = await next; block !== null; block = await next) {
      next = this.#nextBlock(firstRun); // the thread makes the next block while the caller stores this block
      next.catch(() => {}); // avoids an unhandled rejection; the loop's `await next` still throws the error
      yield block;
    }
  }

  /**
   * Freezes the state after all earlier `apply` calls, for a snapshot during which `apply` may be called. Resolves with
   * null if the state cannot be frozen. A code upgrade, or the start of another snapshot, releases the frozen state.
   * @param reusable - The packed hashes of the pieces that the scribes have. The slices omit the bytes of those pieces.
   */
  async freeze(reusable: Uint8Array): Promise<FrozenLiveState | null> {
    const freezeRun = this.#nextRun++;
    const index = (await this.#run({ kind: 'freeze', run: freezeRun, reusable })) as number | null;
    if (index === null) return null;
    return {
      index,
      slice: (millis) => this.#run({ kind: 'slice', run: this.#nextRun++, freezeRun, millis }) as Promise<SliceOutcome>,
      // An error means that the thread has ended, and its frozen state with it.
      release: () => void this.#run({ kind: 'release', run: this.#nextRun++, freezeRun }).catch(() => {}),
    };
  }

  /**
   * Restores a new state machine from a snapshot of the state after the log entry `index`. Must be the first call after
   * `start`; `apply` then continues with the next entry. If the restore fails, the thread is ended.
   * @param blocks - Read as fast as the state machine consumes them. Their buffers may be transferred to its thread.
   * @throws The error that `blocks` throws, or STATE_MACHINE_FAILED if the state machine throws.
   */
  async restore(index: number, blocks: AsyncIterable<Uint8Array>): Promise<void> {
    assert(this.#sentIndex === 0, 'only a new state machine is restored');
    this.#checkCanSnapshot();
    const refusal = this.#refusal;
    if (refusal !== null) throw refusal;
    const feed = new BlockFeed((isBusy) => this.#runWatchdog.progress(isBusy));
    const { source } = feed;
    const restored = this.#run({ kind: 'restore', run: this.#nextRun++, index, source }, [source.port]);
    this.#sentIndex = index;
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
   * Carries out the code upgrade in the log entry `index`: loads the new code, and passes the current state to it. Does
   * nothing if another upgrade has already replaced the old code. All earlier calls of `apply` must have ended. Do not
   * call `apply` again until this call has ended. Calling `read` is allowed.
   *
   * If `command.replays` is set, the new code must rebuild the state from the log instead:
   * 1. This call adds the upgrade to the worker's list `library.standIns`, and rejects.
   * 2. The worker starts a new host, which replays the log.
   * 3. The new host finds the upgrade in that list, and so runs the new code in place of the old code.
   * @param position - The index of the snapshot, if one will be restored next. Upgrades in `library.standIns` count
   * only if their index is above `position`.
   * @throws CODE_MISSING if the code cannot be found or loaded here, or the log is for another state machine.
   * STATE_MACHINE_FAILED if the upgrade requires a replay, or if passing the state on fails, which ends the thread.
   */
  async upgradeCode(command: CodeUpgrade, index: number, position = index): Promise<void> {
    if (!this.#runningCode.obeys(command, index)) return;
    const { standIns } = this.library;
    const code = codeInPlaceOf(command.to, position, standIns.concat(this.#options.standIn ?? []));
    if (command.replays === true && !isSameCode(this.#loaded, code)) {
      if (!standIns.some((standIn) => standIn.index === index)) standIns.push({ ...command, index });
      throw new ScriptoriumError('STATE_MACHINE_FAILED', `entry ${index} requires replaying the log with ${code.file}`);
    }
    if (!isSameCode(this.#loaded, code)) await this.replace(code, index, isNamingCommand(command), command.to);
    else this.announceCode(command.to);
    this.#runningCode.replaced(command.to);
  }

  /** Tells the state machine that the log names `code` for the following entries, without loading that code. */
  announceCode({ hash }: MachineCode): void {
    this.#loggedCodes.push(hash);
  }

  /**
   * Loads a new instance of `code` and passes the current state to it, even if the same code already runs. Rejects with
   * CODE_MISSING, RESOURCE_EXHAUSTED or STATE_MACHINE_FAILED.
   * @param isFirst - True if no command has been applied yet. The new instance then keeps its own initial state.
   * @param logged - The code that the log names from now on. Leave it out in a dry run.
   */
  async replace(code: MachineCode, index: number, isFirst = false, logged?: MachineCode): Promise<void> {
    const program = await this.library.programOf(code);
    const { services } = this.#options;
    const from = { file: this.code.file, hash: this.code.hash };
    const loading = { program, home: this.library.home.href, services, isFirst, from, name: this.#name };
    const outcome = await this.#run({
      kind: 'codeUpgrade',
      run: this.#nextRun++,
      index,
      logged: logged?.hash,
      ...loading,
    });
    const { refusal, name, canSnapshot, hasDigest, requiredServices } = outcome as LoadOutcome;
    if (areOtherMachines(name, this.#name)) throw logIsForOtherMachine(String(name), this.machineName);
    if (refusal !== null) {
      const reason = judgeFailedLoad(code, refusal);
      // After a shortage, the code is not to blame. But this thread may never load it, so the caller needs a new host.
      throwIfShortage(`${describeCode(code)} cannot be loaded`, reason);
      throw new ScriptoriumError('CODE_MISSING', `${describeCode(code)} cannot be loaded here: ${reason}`);
    }
    forgetFailedLoads(code);
    this.hasDigest = hasDigest;
    this.#canSnapshot = canSnapshot;
    this.requiredServices = requiredServices;
    this.settings = decodeSettings(settingsTextOf(program));
    this.#name = name;
    this.#loaded = code;
    if (isFirst) this.#digests = []; // these hashes describe the initial state of the replaced code
    this.observer?.changed();
  }

  /**
   * Makes the state machine produce a report for `observer.applied`, without applying an entry. Errors are ignored,
   * because the `onCrash` listeners already learn of a crash.
   */
  requestReport(): void {
    if (this.#pending.some(({ task }) => task.kind === 'report')) return;
    this.#run({ kind: 'report', run: this.#nextRun++ }).catch(() => {});
  }

  /**
   * Resolves with the state hash after all earlier `apply` calls. Do not call this between `upgradeCode` and the
   * `apply` of the entry that holds the upgrade.
   */
  async stateHash(): Promise<StateHash> {
    const stateHash = (await this.#run({ kind: 'stateHash', run: this.#nextRun++ })) as StateHash;
    this.#keep(stateHash);
    return stateHash;
  }

  /** Resolves with the bounds of the state after all earlier `apply` calls. */
  async measureBounds(nowMillis: number): Promise<StateBounds> {
    return (await this.#run({ kind: 'bounds', run: this.#nextRun++, nowMillis })) as StateBounds;
  }

  #keep(stateHash: StateHash): void {
    const earlier = this.#digests.filter(({ index }) => index !== stateHash.index);
    this.#digests = [...earlier, asStateDigest(stateHash)].slice(-KEPT_DIGESTS);
  }

  /** Collects garbage in the state machine's thread, so that `memory` is up to date. Other calls wait until it ends. */
  async collectGarbage(): Promise<void> {
    await this.#run({ kind: 'collect', run: this.#nextRun++ });
  }

  /** Ends the thread. All unanswered calls fail with CLOSED. */
  async stop(): Promise<void> {
    this.#close(new ScriptoriumError('CLOSED', 'the state machine was stopped', { outcome: 'unknown' }));
    await this.#thread.stop();
  }

  /**
   * Throws SNAPSHOT_REFUSED unless the loaded code can take and restore snapshots. This is not an assertion, because a
   * caller cannot know in advance which code the log or a snapshot will select.
   */
  #checkCanSnapshot(): void {
    if (this.#canSnapshot) return;
    throw new ScriptoriumError('SNAPSHOT_REFUSED', `${this.#loaded.file} has no \`snapshot\` and \`restore\``);
  }

  async #ask(queries: readonly Uint8Array[]): Promise<readonly (Uint8Array | ScriptoriumError)[]> {
    if (queries.length === 0) return [];
    try {
      const task: ReadTask = { kind: 'read', run: this.#nextRun++, minimumIndex: this.#sentIndex, queries };
      const { bytes: section, count, thrown } = (await this.#run(task, [], flattenRead(task))) as ReadOutcome;
      if (queries[0] !== EMPTY_QUERY) for (const error of thrown) this.#options.threw?.(error);
      return decodeResults(Buffer.from(section.buffer), count).map(({ failed, bytes }) =>
        failed ? decodeThrown(bytes) : bytes,
      );
    } catch (error) {
      if (!(isScriptoriumError(error) && error.code === 'STATE_MACHINE_FAILED')) throw error;
      const notRun = new ScriptoriumError('NO_LEADER', `the query was not run: ${error.message}`, { cause: error });
      return queries.map((query) => (this.#crashes.refusal(query) === null ? notRun : error));
    }
  }

  async #nextBlock(firstRun: number): Promise<Uint8Array | null> {
    const outcome = (await this.#run({ kind: 'snapshot', run: this.#nextRun++, firstRun })) as SnapshotOutcome;
    if ('block' in outcome) return outcome.block;
    const message = `the state machine failed to make a snapshot: ${outcome.failure}`;
    throw new ScriptoriumError('STATE_MACHINE_FAILED', message, { outcome: 'not-executed' });
  }

  get #refusal(): ScriptoriumError | null {
    if (this.#closed !== null || this.#pending.length < MAX_PENDING_RUNS) return this.#closed;
    return new ScriptoriumError(
      'OVERLOADED',
      `${MAX_PENDING_RUNS} tasks are waiting for the state machine; slow down and retry`,
    );
  }

  /**
   * Sends a task to the thread, and resolves with its outcome. If `flat` is given, it is the same task in encoded form
   * (flat-messages.ts), and is sent in place of `task`.
   */
  #run(task: Run['task'], transfer: (ArrayBuffer | MessagePort)[] = [], flat?: FlatTask): Promise<unknown> {
    const refusal = this.#refusal;
    if (refusal !== null) return Promise.reject(refusal);
    return new Promise((resolve, reject) => {
      const message = flat === undefined ? (task as Task) : packTask(flat, this.#staging.tasks);
      this.#thread.post(
        this.#loggedCodes.length > 0 ? { loggedCodes: this.#loggedCodes.splice(0), task: message } : message,
        Array.isArray(message) ? [message[1]] : transfer,
        this.#pending.length === 0,
      );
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
      if (this.#code !== null) this.#thread.terminate(reply.error);
      else if (this.#closed === null)
        void this.#cannotLoad('STATE_MACHINE_FAILED', judgeFailedLoad(this.library.own, reasonOf(reply.error)));
      return;
    }
    const run = Array.isArray(reply) ? null : reply.run;
    const position = this.#pending.findIndex(({ task }) => (run === null ? task.kind === 'apply' : task.run === run));
    if (position < 0) return; // the host was closed
    const { task, resolve } = (position === 0 ? this.#pending.shift() : this.#pending.splice(position, 1)[0]) as Run;
    this.#progress();
    // Pass a requested report to the observer here, and not through the task's promise. A promise callback runs later,
    // so the report of the next `apply` could overtake this older report.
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
    return unflattenResults(results, this.#staging.results);
  }

  async #load(): Promise<void> {
    const { services, memoryBytes, isCopy = false, isBackground = false } = this.#options;
    const { own, home } = this.library;
    try {
      const staging = { tasks: this.#staging.tasks.memory, results: this.#staging.results.memory };
      const shared = { crashLocation: this.#crashLocation.memory, gauge: this.#gauge.memory, staging };
      const code = { program: await this.library.programOf(own), home: home.href, services };
      const loaded = await this.#run({
        kind: 'load',
        run: this.#nextRun++,
        ...code,
        isCopy,
        isBackground,
        memoryBytes,
        notes: this.#crashes.replayFile?.order,
        ...shared,
      });
      const { refusal, name, canSnapshot, hasDigest, requiredServices, handlerRevisions } = loaded as LoadOutcome;
      if (refusal !== null) return await this.#cannotLoad('BAD_OPTION', judgeFailedLoad(own, refusal));
      forgetFailedLoads(own);
      if (handlerRevisions !== undefined) this.library.ownRevisions = handlerRevisions;
      this.hasDigest = hasDigest;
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
    // Name the file and not the module's URL, because for a built machine no file exists at that URL.
    const what = `the state machine ${this.library.own.file} cannot be loaded`;
    this.#close(
      isShortage(reason)
        ? exhausted(what, reason)
        : new ScriptoriumError(code, `${what}: ${reason}`, { outcome: 'not-executed' }),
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
    void this.#thread.stop();
    for (const listener of this.#crashListeners) listener(error);
  }

  /** Adds the crash to the crash history. Returns where the thread died, as text for the error message. */
  #notePlace(cause: unknown): string {
    const place = this.#crashLocation.now;
    const tasks = this.#pending.map(({ task }) => task);
    // Queries may run while new code is loading. A crash at that time is blamed on the code upgrade, not on a query.
    const codeUpgrade = tasks.find(({ kind }) => kind === 'codeUpgrade');
    const task = codeUpgrade ?? tasks.find(({ run }) => run === place?.run);
    const query = task?.kind === 'read' ? task.queries[place?.at ?? 0] : undefined;
    if (query !== undefined) {
      this.#crashes.ofQuery(query);
      return 'during a query';
    }
    const at = task?.kind === 'codeUpgrade' ? task.index : task?.kind === 'apply' ? (place?.at ?? 0) : 0;
    // The code and the commands of a user can put any text into an error, or ask for more memory than any host has. So
    // the error alone does not excuse a log entry. The entry would be retried for ever, and could not be skipped.
    const isExcused = isShortage(cause) && (at === 0 || isShortOfDescriptors());
    if (!(cause instanceof SourceFailed) && !isExcused) this.#crashes.ofLog(at === 0 ? null : at);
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

function startThread(options: MachineThreadOptions & Pick<MachineOptions, 'isInline'>): TaskQueue {
  if (options.isInline === true && !options.isCopy) return new InlineThread(options);
  try {
    return new MachineThread(options);
  } catch (cause) {
    throwIfShortage("the state machine's thread cannot be started", cause);
    throw cause;
  }
}

/** Returns the message of an error from a user's module, followed by the first file and line in its stack. */
function reasonOf(error: unknown): string {
  if (!(error instanceof Error)) return String(error);
  const place = /file:\/\/(\/[^\s()]+:\d+)/.exec(error.stack ?? '')?.[1];
  return place === undefined ? error.message : `${error.message} (${place})`;
}
