/** Makes throw-away copies of a worker's state machine, and checks them against the state that serves. */

import { NOTABLE_MILLIS, UNREPEATABLE_STATE } from '../../../base/alarms/kinds.ts';
import { systemClock } from '../../../base/clock.ts';
import { ScriptoriumError } from '../../../base/errors.ts';
import type { Index } from '../../../core/types.ts';
import { listSnapshots } from '../../../net/rpc/snapshots.ts';
import type { Snapshot } from '../../../wire/snapshot.ts';
import type { MachineHost } from '../../machine/host.ts';
import type { StandIn } from '../../machine/programs/library.ts';
import { differenceOf, type StateHash } from '../../machine/state-hash.ts';
import type { RunningWorker } from '../running-worker.ts';
import { DutyCycle } from './duty-cycle.ts';
import { describe, Shadow } from './shadow.ts';

/** The state that the scribes hold is not the one that this worker has. */
export class CopyDiffers extends Error {}

/** A copy could not be brought to the state that serves; `cause` says why. */
export class NoCopy extends Error {}

export interface Rebuilt {
  readonly copy: Shadow;
  /** Of the copy and of the state that serves. */
  readonly stateHash: StateHash;
  /** The snapshot from which the copy started, if some scribe has it without damage. */
  readonly start: Snapshot | null;
}

export class Copies {
  readonly worker: RunningWorker;
  readonly live: MachineHost;
  readonly #duty: DutyCycle;
  readonly #isAwaited: () => boolean;

  /** Unless it is awaited, the work has a low priority, and is spread over time until the log has grown by `urgentBytes`. */
  constructor(worker: RunningWorker, urgentBytes: number, isAwaited: () => boolean) {
    const { driver, options, host } = worker;
    this.worker = worker;
    this.#isAwaited = isAwaited;
    this.live = host.asThread();
    const before = driver.committedBytes;
    this.#duty = new DutyCycle(systemClock, {
      isUrgent: () => isAwaited() || driver.committedBytes - before > urgentBytes,
      served: () => driver.committedBytes + options.metrics.reads,
    });
  }

  liveStateHash(): Promise<StateHash> {
    return this.worker.driver.live.whilePaused(() => this.live.stateHash());
  }

  /** Calls `use` with a state machine that has no state yet. */
  async withEmpty<T>(use: (copy: Shadow) => Promise<T>, standIn?: StandIn): Promise<T> {
    const { options, members, signal } = this.worker;
    const { access, poison } = options;
    const source = { access, scribes: members.scribeAddresses, signal };
    const machine = { ...this.live.optionsOfCopy, standIn, isBackground: !this.#isAwaited() };
    const copy = await Shadow.start(machine, { source, poison, duty: this.#duty });
    const end = (): void => void copy.stop();
    signal.addEventListener('abort', end);
    try {
      signal.throwIfAborted();
      return await use(copy);
    } finally {
      signal.removeEventListener('abort', end);
      await copy.stop();
    }
  }

  /** Calls `use` with a copy that was built from what the scribes hold. Rejects with `NoCopy` if there can be none. */
  withRebuilt<T>(use: (rebuilt: Rebuilt) => Promise<T>, standIn?: StandIn): Promise<T> {
    return this.withEmpty(async (copy) => {
      const rebuilt = await this.#rebuild(copy).catch((cause: Error) => {
        this.worker.signal.throwIfAborted();
        if (cause instanceof CopyDiffers && standIn === undefined)
          this.worker.alarms.raise(UNREPEATABLE_STATE, 'its log, applied again, does not give its state', {
            cause,
            forMillis: NOTABLE_MILLIS,
          });
        throw new NoCopy(cause.message, { cause });
      });
      return await use(rebuilt);
    }, standIn);
  }

  /** Calls `use` with a copy that was restored from the state that serves, which applies no entry meanwhile. */
  withCloned<T>(use: (copy: Shadow) => Promise<T>): Promise<T> {
    return this.withEmpty(async (copy) => {
      const stateHash = await this.worker.driver.live.whilePaused(async (base) => {
        if (base === null) throw emptyLog();
        const expected = await this.live.stateHash();
        await copy.load(describe(this.live, base), this.live.snapshot());
        return expected;
      });
      const difference = differenceOf(stateHash, await copy.host.stateHash());
      if (difference !== null) throw notRestored(difference);
      return await use(copy);
    });
  }

  async #rebuild(copy: Shadow): Promise<Rebuilt> {
    const { options, members, signal } = this.worker;
    const verified = await listSnapshots(options.access, members.scribeAddresses, signal);
    const stateHash = await this.liveStateHash();
    const start = verified.find(({ snapshot }) => snapshot.id.index <= stateHash.index);
    if (start !== undefined) await copy.restore(start.snapshot);
    await copy.catchUp(stateHash.index);
    const difference = differenceOf(stateHash, await copy.host.stateHash());
    if (difference !== null)
      throw new CopyDiffers(`the state that is rebuilt from ${originOf(start?.snapshot.id.index)} ${difference}`);
    return { copy, stateHash, start: start?.isWhole === true ? start.snapshot : null };
  }
}

const originOf = (index: Index | undefined): string =>
  index === undefined ? 'the log' : `the snapshot of entry ${index} and the log`;

export const emptyLog = (): ScriptoriumError => new ScriptoriumError('SNAPSHOT_REFUSED', 'the log is empty');

export const notRestored = (how: string): ScriptoriumError =>
  new ScriptoriumError(
    'SNAPSHOT_REFUSED',
    `a state machine that is restored from the new snapshot ${how}; the snapshot is not used, and the log is kept; see that \`snapshot\` and \`restore\` cover the whole state, and that \`apply\` and \`read\` depend on the log alone, then deploy the correction with \`scriptorium upgrade-code --replay\``,
  );
