/** Takes the snapshots of one incarnation, and lends out second copies of its state. */
import { storageOf } from '../../rpc/objects.ts';
import type { SnapshotsStatus } from '../../status/status.ts';
import type { Snapshot } from '../../wire/snapshot.ts';
import { isEngine } from '../apply/engine.ts';
import { DEFAULT_SNAPSHOT_LOG_BYTES, retentionOf } from '../options.ts';
import { onlyByEngine, type RunningWorker } from '../running-worker.ts';
import type { Shadow } from './shadow.ts';
import { type SnapshotRequest, takeEngineSnapshot, takeSnapshot, withShadow } from './take-snapshot.ts';

export class Snapshots {
  readonly #worker: RunningWorker;
  #taking: Promise<Snapshot> | null = null;
  #turn: Promise<unknown> = Promise.resolve();

  constructor(worker: RunningWorker) {
    this.#worker = worker;
  }

  get status(): SnapshotsStatus {
    const { host, options } = this.#worker;
    const { snapshotLogBytes = DEFAULT_SNAPSHOT_LOG_BYTES } = options;
    return {
      lastError: null,
      failures: 0,
      logBytes: snapshotLogBytes > 0 && host.canSnapshot ? snapshotLogBytes : null,
    };
  }

  take(): Promise<Snapshot> {
    this.#taking ??= this.#inTurn(() => this.#take()).finally(() => {
      this.#taking = null;
    });
    return this.#taking;
  }

  /** Calls `use` with a second copy of the state, which is thrown away afterwards. */
  withCopy<T>(use: (copy: Shadow) => Promise<T>): Promise<T> {
    return this.#inTurn(() => withShadow(this.#request(), this.#worker.signal, use));
  }

  /** Resolves when all work that was begun has ended. */
  async ended(): Promise<void> {
    await this.#turn;
  }

  #take(): Promise<Snapshot> {
    const { driver, engine, options, signal } = this.#worker;
    // Which of the logs is right is for an operator to decide. A snapshot would decide it.
    if (driver.core.missingEntry) throw driver.notLeader();
    if (engine === null) return takeSnapshot(this.#request(), signal);
    return takeEngineSnapshot(engine, { access: options.access, ...this.#storage }, signal);
  }

  get #storage() {
    const { driver, options } = this.#worker;
    const { quorum } = storageOf(driver.core.configuration.configuration);
    return { scribes: driver.memberAddresses, quorum, retention: retentionOf(options) };
  }

  /** There is one second copy of the state machine at a time, since it needs the memory of the state again. */
  #inTurn<T>(work: () => Promise<T>): Promise<T> {
    const turn = this.#turn.then(() => {
      this.#worker.signal.throwIfAborted();
      return work();
    });
    this.#turn = turn.catch(() => {});
    return turn;
  }

  #request(): SnapshotRequest {
    const { driver, options, host } = this.#worker;
    const { machine, access, poison, metrics } = options;
    if (isEngine(machine)) throw onlyByEngine(machine.name);
    const before = driver.committedBytes;
    // The log may double before writes are slowed down for it.
    const isUrgent = (): boolean => driver.committedBytes - before > (this.status.logBytes ?? Number.POSITIVE_INFINITY);
    return {
      access,
      machine,
      ...this.#storage,
      machineName: host.machineName,
      poison,
      demand: { isUrgent, served: () => driver.committedBytes + metrics.reads },
    };
  }
}
