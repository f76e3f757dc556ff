/**
 * The two implementations of `StateHost`, the object that holds a worker's state. `ThreadHost` runs a state machine in
 * a thread. `EngineHost` adapts an engine, a separate server such as Redis. Most of the worker treats both alike.
 * A worker without any state has a third kind of host, in idle-host.ts.
 */

import type { Alarms } from '../../base/alarms/alarms.ts';
import { systemClock } from '../../base/clock.ts';
import { isScriptoriumError, ScriptoriumError } from '../../base/errors.ts';
import type { Logger } from '../../base/log.ts';
import { checkArgument, FUNCTION, rule } from '../../base/options.ts';
import { assert } from '../../core/assert.ts';
import { MAX_ENTRY_BYTES } from '../../core/limits.ts';
import type { CodeUpgrade, Index, MachineCode, SnapshotBase } from '../../core/types.ts';
import { RateLimitedLog } from '../../net/links/rate-limited-log.ts';
import { ENTRY_HEADER_BYTES, iterateEntries } from '../../wire/batch/entries.ts';
import { encodeResults } from '../../wire/results.ts';
import { checkBytes } from '../client/commands.ts';
import { hashOf, namedOn, namingCommand, type Program, plainName } from '../machine/code.ts';
import type { CrashHistory } from '../machine/crash-history.ts';
import { MachineHost, type MachineHostOptions } from '../machine/host.ts';
import { CodeLibrary } from '../machine/programs/library.ts';
import { RunningCode } from '../machine/running-code.ts';
import type { MachineBatch, StateBounds } from '../machine/tasks.ts';
import type { ThrownError } from '../machine/thrown-errors.ts';
import { BARRIER } from './apply/applier.ts';
import { baseAfter } from './apply/snapshot-base.ts';
import type { WorkerDriver } from './driver.ts';
import {
  type Engine,
  type EngineBatch,
  type EngineLog,
  type EngineServer,
  isEngine,
  type StateCopy,
} from './engine.ts';
import { MemoryWatch } from './health/memory-watch.ts';
import { IdleHost } from './idle-host.ts';
import type { WorkerIncarnationOptions } from './options.ts';
import { EngineStateHashes } from './replay/engine-state-hashes.ts';
import { NODE_MAJOR } from './replay/node-version.ts';
import type { EngineGuard, RunningWorker, StateHost } from './running-worker.ts';

/** Time that `EngineLog.catchUp` allows for applying the committed entries. */
const CATCH_UP_MILLIS = 5000;
const SERVER_METHODS = ['restore', 'begin', 'apply', 'changed', 'copy', 'stop'] as const;
const STATE_HASH_METHODS = ['logStateHashes', 'verifyStateHash'] as const;
const STRING = rule('a string', (value) => typeof value === 'string');
const NO_RESULT = encodeResults([{ failed: false, bytes: new Uint8Array(0) }]);

/** Starts a host with an empty state. `fetch` downloads code from the scribes. */
export function startHost(
  { machine, crashes, log, alarms }: WorkerIncarnationOptions,
  fetch: CodeLibrary['fetch'],
): Promise<StateHost> {
  if (machine === null) return Promise.resolve(new IdleHost());
  return isEngine(machine)
    ? EngineHost.open(machine, crashes, alarms)
    : ThreadHost.open({ ...machine, threw: logThrown(log) }, crashes, fetch);
}

/** Hosts the state machine that serves clients, and watches its memory. */
class ThreadHost extends MachineHost implements StateHost {
  readonly whyNotReady = null;
  readonly commandRefusal = null;
  readonly keepsBatches = false;
  readonly copy = null;

  static async open(
    options: MachineHostOptions,
    crashes: CrashHistory,
    fetch: CodeLibrary['fetch'],
  ): Promise<ThreadHost> {
    const library = options.library ?? (await CodeLibrary.open(options));
    library.fetch = fetch;
    return await new ThreadHost(options, library, crashes).loaded();
  }

  get naming(): CodeUpgrade {
    return namedOn(NODE_MAJOR, namingCommand(this.machineName, this.code));
  }

  asThread(): MachineHost {
    return this;
  }

  programOf(code: MachineCode): Promise<Program> {
    return this.library.programOf(code);
  }

  begin(worker: RunningWorker, start: SnapshotBase | null, services: MachineHost['observer']): void {
    const { options, peers, learners, signal, alarms, transferLeadership } = worker;
    const { log, wakeups } = options;
    this.observer = services;
    const memory = new MemoryWatch({ peers, log, alarms, wakeups, host: this, learners, transferLeadership });
    signal.addEventListener('abort', () => memory.stop());
    // Hash a restored state immediately, so that the status shows its digest even if the log stays idle. A failure can
    // be ignored here: it means that the thread has died, which is reported as a crash.
    if (start !== null) this.stateHash().catch(() => {});
  }

  changed(): void {}
}

/** Decodes log batches for an engine's server, and checks that the log belongs to this engine. */
class EngineHost implements StateHost {
  readonly machineName: string;
  readonly code: MachineCode;
  readonly loggedCode = null;
  readonly requiredServices = [];
  readonly memory = null;
  readonly deployMemory = null;
  readonly digests = [];
  readonly sessions = 0;
  readonly applyMillis = 0;
  readonly canSnapshot = true;
  readonly canFreeze = false;
  readonly keepsBatches = true;
  readonly #server: EngineServer;
  readonly #crashes: CrashHistory;
  /** Aborted with the cause of the server's death. */
  readonly #crash: AbortSignal;
  readonly #running: RunningCode;
  #base: SnapshotBase | null = null;
  /** True once the server was stopped or its death was recorded. From then on, `#blame` records no further crash. */
  #hasEnded = false;
  #services: MachineHost['observer'] = null;
  /** The driver and the state hashes are null until `begin` is called. */
  #driver: WorkerDriver | null = null;
  #stateHashes: EngineStateHashes | null = null;
  /** Resolves when the server may get further batches; null unless a state hash is waiting to be verified. */
  #verifying: Promise<void> | null = null;

  private constructor(name: string, server: EngineServer, crashes: CrashHistory, crash: AbortSignal) {
    this.machineName = plainName(name);
    this.code = { file: this.machineName, hash: hashOf(server.version) };
    this.#running = new RunningCode(this.code, { name: this.machineName, isBundled: false });
    this.#server = server;
    this.#crashes = crashes;
    this.#crash = crash;
  }

  static async open(engine: Engine, crashes: CrashHistory, alarms: Alarms): Promise<EngineHost> {
    const crash = new AbortController();
    let host: EngineHost | undefined;
    const server = await engine.start({
      alarms,
      died: (cause) => crash.abort(cause),
      blame: (index) => (host === undefined ? crashes.ofLog(index) : host.#blame(index)),
      passed: (index) => crashes.applied(index),
    });
    checkArgument('the version of the server that machine.start returns', server?.version, STRING);
    for (const name of SERVER_METHODS)
      checkArgument(`${name} of the server that machine.start returns`, server[name], FUNCTION);
    if (server.logStateHashes !== undefined || server.verifyStateHash !== undefined)
      for (const name of STATE_HASH_METHODS)
        checkArgument(`${name} of the server that machine.start returns`, server[name], FUNCTION);
    host = new EngineHost(engine.name, server, crashes, crash.signal);
    return host;
  }

  get isNamed(): boolean {
    return this.#running.isNamed;
  }

  get naming(): CodeUpgrade {
    return namingCommand(this.machineName);
  }

  get whyNotReady(): string | null {
    return this.#server.whyNotReady;
  }

  get commandRefusal(): ScriptoriumError {
    const name = this.machineName;
    return new ScriptoriumError(
      'BAD_OPTION',
      `this worker runs the engine ${name}, not a state machine; connect a client of ${name} to the engine's port`,
    );
  }

  asThread(): never {
    throw this.commandRefusal;
  }

  async programOf(): Promise<null> {
    return null;
  }

  onCrash(listener: (error: ScriptoriumError) => void): void {
    const notify = (): void => listener(this.#crash.reason);
    if (this.#crash.aborted) queueMicrotask(notify);
    else this.#crash.addEventListener('abort', notify);
  }

  begin(
    worker: RunningWorker,
    start: SnapshotBase | null,
    services: MachineHost['observer'],
    guard: EngineGuard,
  ): void {
    assert(this.#driver === null, "an engine's server begins only once");
    this.#base = start;
    this.#services = services;
    this.#driver = worker.driver;
    this.#stateHashes = new EngineStateHashes(worker, guard, this.#server);
    this.#server.begin(engineLog(worker.driver, this, start, this.#stateHashes));
  }

  changed(): void {
    this.#server.changed();
  }

  requestReport(): void {}

  async measureBounds(): Promise<StateBounds> {
    return { ofKernel: [], ofMachine: [] };
  }

  /**
   * Handles a code upgrade from the log. An engine's code cannot be replaced, so this rejects any upgrade that would
   * replace it. It accepts the naming command, which only records that the log belongs to this engine.
   */
  async upgradeCode(command: CodeUpgrade, index: Index): Promise<void> {
    if (this.#running.obeys(command, index)) throw this.#foreign(index);
  }

  async apply(batches: readonly MachineBatch[]): Promise<readonly (Uint8Array | null)[]> {
    assert(batches.length > 0, 'a call of apply has at least one batch');
    const given = batches.map((batch) => this.#decode(batch));
    try {
      await this.#applyInOrder(batches, given);
    } catch (error) {
      // Blame the last batch, as a guess. A wrong guess corrects itself: after repeated crashes, the worker applies
      // only the batches before the blamed one, so the next crash is blamed on an earlier batch.
      if (!this.#crash.aborted && this.#driver?.isStopped !== true)
        this.#blame(batches.findLast(({ section }) => section !== null)?.firstIndex ?? null);
      throw error;
    }
    this.#crashes.applied((given.at(-1) as EngineBatch).base.id.index);
    this.#services?.applied(null);
    return batches.map(({ wantsResults }) => (wantsResults ? NO_RESULT : null));
  }

  async read(queries: readonly Uint8Array[]): Promise<readonly ScriptoriumError[]> {
    return queries.map(() => this.commandRefusal);
  }

  async restore(_index: Index, blocks: AsyncIterable<Uint8Array>): Promise<void> {
    try {
      await this.#server.restore(blocks);
    } catch (error) {
      // A ScriptoriumError comes from reading `blocks`, and does not mean that the server died. So count no crash.
      if (!this.#crash.aborted && !isScriptoriumError(error)) this.#blame(null);
      throw error;
    }
  }

  readonly copy = (): Promise<StateCopy> => this.#server.copy();

  stop(): Promise<void> {
    this.#hasEnded = true;
    return this.#server.stop();
  }

  /**
   * Passes batches to the server. A call may begin before the previous one has finished. But if a batch holds a state
   * hash, the later batches wait until that hash is verified, because the server's state must not change meanwhile.
   */
  #applyInOrder(batches: readonly MachineBatch[], given: readonly EngineBatch[]): Promise<void> {
    const hasStateHash = batches.some((batch) => this.#hashesToVerify(batch) !== undefined);
    if (!hasStateHash && this.#verifying === null) return this.#server.apply(given);
    const turn = Promise.resolve(this.#verifying).then(() => this.#applyAndVerify(batches, given));
    this.#verifying = turn;
    return turn.then(() => {
      if (this.#verifying === turn) this.#verifying = null;
    });
  }

  async #applyAndVerify(batches: readonly MachineBatch[], given: readonly EngineBatch[]): Promise<void> {
    let from = 0;
    for (const [position, batch] of batches.entries()) {
      const hashes = this.#hashesToVerify(batch);
      if (hashes === undefined && position < batches.length - 1) continue;
      if (this.#driver?.isStopped === true)
        throw new ScriptoriumError('CLOSED', 'the worker has stopped', { outcome: 'unknown' });
      await this.#server.apply(given.slice(from, position + 1));
      from = position + 1;
      if (hashes !== undefined) await this.#stateHashes?.compare(batch.firstIndex, hashes);
    }
  }

  #hashesToVerify({ engineHashes, term }: MachineBatch): Uint8Array | undefined {
    return engineHashes !== undefined && this.#stateHashes?.mustVerify(term) === true ? engineHashes : undefined;
  }

  /** Records the server's death as a crash. `index` is the entry that may have caused it, or null if there is none. */
  #blame(index: Index | null): void {
    if (!this.#hasEnded) this.#crashes.ofLog(index);
    this.#hasEnded = true;
  }

  #decode(batch: MachineBatch): EngineBatch {
    const { firstIndex, term, section, skipped } = batch;
    if (section !== null && !this.isNamed) throw this.#foreign(firstIndex);
    this.#base = baseAfter(batch, this.#base);
    const entries = section === null ? [] : iterateEntries(section);
    const isStateHash = batch.engineHashes !== undefined;
    return { firstIndex, term, entries, isSkipped: skipped !== undefined, isStateHash, base: this.#base };
  }

  #foreign(index: Index): ScriptoriumError {
    const message =
      `entry ${index} is not for the ${this.machineName} engine; ` +
      'start this worker with the same state machine or engine as the other workers';
    return new ScriptoriumError('CODE_MISSING', message);
  }
}

/** An engine's proposals need no result: the engine learns in `apply` which of its entries were committed. */
const settle = (): void => {};

function engineLog(
  driver: WorkerDriver,
  host: StateHost,
  start: SnapshotBase | null,
  stateHashes: EngineStateHashes,
): EngineLog {
  const { core } = driver;
  return {
    start,
    isNamed: () => host.isNamed,
    leadingTerm: () => (core.role === 'leader' && core.missingEntry === null ? core.term : null),
    otherLeader: () => {
      const leader = driver.otherLeader;
      return leader === null ? null : { address: leader.identity.address, term: leader.term };
    },
    hearsLeader: () => driver.clusterView.leader !== null,
    append: (term, entry) => {
      checkBytes('an entry', entry);
      if (entry.length > MAX_ENTRY_BYTES)
        throw new ScriptoriumError(
          'TOO_LARGE',
          `an entry has ${entry.length} bytes; split it into entries of at most ${MAX_ENTRY_BYTES} bytes`,
        );
      return driver.appendIn(term, {
        count: 1,
        bytes: ENTRY_HEADER_BYTES + entry.length,
        evenIfFull: true,
        timeoutMillis: 0,
        write: (writer) => writer.append(entry),
        settle,
      });
    },
    appendStateHash: (term, hashes) => {
      checkBytes('a state hash', hashes);
      return stateHashes.append(term, hashes);
    },
    requestStateHashes: () => stateHashes.request(),
    catchUp: () =>
      new Promise((resolve, reject) => driver.read(BARRIER, CATCH_UP_MILLIS, { resolve: () => resolve(), reject })),
  };
}

/** Returns a logger for errors that the state machine throws. It logs each source location at most once a minute. */
function logThrown(log: Logger): (error: ThrownError) => void {
  const limit = new RateLimitedLog(systemClock);
  return ({ index, name, code, message, place }) => {
    if (!limit.shouldReport(`${place} ${name}`)) return;
    const fields = { error: `${name}: ${message}`, place, ...(code !== undefined && { code }) };
    if (index === null) log.warn(fields, '`read` threw');
    else log.warn({ index, ...fields }, '`apply` threw; the changes that it had already made are not undone');
  };
}
