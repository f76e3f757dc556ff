/**
 * Makes temporary copies of a worker's state machine, for snapshots and dry runs. A copy is normally rebuilt from the
 * scribes' snapshot and log, so that the live state machine, which serves clients, need not pause. If the rebuild
 * fails, the live state can be cloned instead. Either way, the copy's state hash must match that of the live state.
 */

import { NOTABLE_MILLIS, UNREPEATABLE_STATE } from '../../../base/alarms/kinds.ts';
import { ScriptoriumError } from '../../../base/errors.ts';
import { assert } from '../../../core/assert.ts';
import type { Index } from '../../../core/types.ts';
import { listSnapshots } from '../../../net/rpc/snapshots.ts';
import type { Snapshot } from '../../../wire/snapshot.ts';
import type { MachineHost } from '../../machine/host.ts';
import type { StandIn } from '../../machine/programs/library.ts';
import { differenceOf, type StateHash } from '../../machine/state-hash.ts';
import type { RunningWorker } from '../running-worker.ts';
import type { DutyCycle } from './duty-cycle.ts';
import { describe, Shadow } from './shadow.ts';

/** The state that was rebuilt from the scribes differs from this worker's live state. */
export class CopyDiffers extends Error {}

/** The rebuild of a copy has failed, or the rebuilt copy differs from the live state; `cause` says which. */
export class NoCopy extends Error {}

export interface Rebuilt {
  readonly copy: Shadow;
  /** The state hash that both the copy and the live state had at the copy's index. */
  readonly stateHash: StateHash;
  /**
   * The snapshot from which the copy started, provided that at least one scribe has all of it undamaged. Otherwise
   * null, even if the snapshot could be pieced together from several scribes.
   */
  readonly start: Snapshot | null;
}

export class Copies {
  readonly worker: RunningWorker;
  readonly live: MachineHost;
  readonly #duty: DutyCycle;
  readonly #isAwaited: () => boolean;
  #hasCopy = false;

  /**
   * Copies normally run at a low priority and pause between steps, to leave the processor to the live state machine.
   * @param duty - Decides about the pauses.
   * @param isAwaited - Returns true while a deploy or a shutdown is waiting for the copy. A copy that starts then runs
   * at normal priority.
   */
  constructor(worker: RunningWorker, duty: DutyCycle, isAwaited: () => boolean) {
    this.worker = worker;
    this.#isAwaited = isAwaited;
    this.live = worker.host.asThread();
    this.#duty = duty;
  }

  liveStateHash(): Promise<StateHash> {
    return this.worker.driver.live.whilePaused(() => this.live.stateHash());
  }

  /**
   * Calls `use` with a new, empty state machine, and stops that state machine afterwards.
   * @param standIn - A code upgrade to test. The copy then uses the upgrade's new code for the entries that the old
   * code would normally apply.
   */
  async withEmpty<T>(use: (copy: Shadow) => Promise<T>, standIn?: StandIn): Promise<T> {
    assert(!this.#hasCopy, 'there is at most one copy of the state besides the live state');
    const { options, members, signal } = this.worker;
    const { access, poison } = options;
    const source = { access, scribes: members.scribeAddresses, signal };
    const machine = { ...this.live.optionsOfCopy, standIn, isBackground: !this.#isAwaited() };
    const copy = await Shadow.start(machine, { source, poison, duty: this.#duty });
    this.#hasCopy = true;
    const end = (): void => void copy.stop();
    signal.addEventListener('abort', end);
    try {
      signal.throwIfAborted();
      return await use(copy);
    } finally {
      signal.removeEventListener('abort', end);
      this.#hasCopy = false;
      await copy.stop();
    }
  }

  /**
   * Calls `use` with a copy that was rebuilt from the scribes' snapshot and log. Rejects with `NoCopy` if the rebuild
   * fails, or if the copy differs from the live state.
   */
  withRebuilt<T>(use: (rebuilt: Rebuilt) => Promise<T>, standIn?: StandIn): Promise<T> {
    return this.withEmpty(async (copy) => {
      const rebuilt = await this.#rebuild(copy).catch((cause: Error) => {
        this.worker.signal.throwIfAborted();
        if (cause instanceof CopyDiffers && standIn === undefined)
          this.worker.alarms.raise(UNREPEATABLE_STATE, "replaying the log does not reproduce the worker's state", {
            cause,
            forMillis: NOTABLE_MILLIS,
          });
        throw new NoCopy(cause.message, { cause });
      });
      return await use(rebuilt);
    }, standIn);
  }

  /**
   * Calls `use` with a copy that was cloned from the live state. The live state applies no entry during the cloning.
   */
  withCloned<T>(use: (copy: Shadow) => Promise<T>): Promise<T> {
    return this.withEmpty(async (copy) => {
      const stateHash = await this.worker.driver.live.whilePaused(async (base) => {
        if (base === null) throw emptyLog();
        const expected = await this.live.stateHash();
        assert(expected.index === base.id.index, 'a paused state is at the last index that the applier has applied');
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
      throw new CopyDiffers(`the state rebuilt from ${originOf(start?.snapshot.id.index)} ${difference}`);
    return { copy, stateHash, start: start?.isWhole === true ? start.snapshot : null };
  }
}

const originOf = (index: Index | undefined): string =>
  index === undefined ? 'the log' : `the snapshot of entry ${index} and the log`;

export const emptyLog = (): ScriptoriumError => new ScriptoriumError('SNAPSHOT_REFUSED', 'the log is empty');

export const notRestored = (how: string): ScriptoriumError =>
  new ScriptoriumError(
    'SNAPSHOT_REFUSED',
    `a state machine that is restored from the new snapshot ${how}; the snapshot is not used, and the log is kept; make sure that \`snapshot\` and \`restore\` cover the whole state, and that \`apply\` and \`read\` depend only on the log, then deploy the fix with \`scriptorium upgrade-code --replay\``,
  );
