/**
 * A shortcut for snapshots of a small state that cannot be frozen. The usual way to take such a snapshot rebuilds the
 * state from the log, which applies every command a second time, and so doubles the work under a heavy load. The
 * shortcut instead pauses the live state machine (the one that serves clients) briefly, and copies its state.
 *
 * This file also collects what is needed to verify the copy later:
 * - The live state's answers to recent queries, and to a query of zero bytes (EMPTY_QUERY), which many state machines
 *   answer with a summary of their state. The copy must give the same answers.
 * - The hash of the live state after FOLLOWING_BYTES of further commands. The copy must reach the same hash when those
 *   commands are applied to it. The commands are kept in memory, so that the busy scribes need not read them.
 */

import { pause, systemClock } from '../../../base/clock.ts';
import { assert } from '../../../core/assert.ts';
import { type Batch, type Index, lastIndex, type MachineCode } from '../../../core/types.ts';
import { type Described, listSnapshots, readSnapshot } from '../../../net/rpc/snapshots.ts';
import type { Snapshot } from '../../../wire/snapshot.ts';
import { isSameCode } from '../../machine/code.ts';
import type { StateHash } from '../../machine/state-hash.ts';
import { EMPTY_QUERY } from '../../machine/tasks.ts';
import type { DriverObserver } from '../driver.ts';
import type { Copies } from './copies.ts';
import { answersOf, type ExpectedBehaviour, FOLLOWING_BYTES } from './expected-behaviour.ts';
import { describe, type Shadow } from './shadow.ts';

export const SMALL_STATE_BYTES = 1024 * 1024;
/** The live state machine applies no entries while it is copied. The copy is abandoned if it takes longer than this. */
const MAX_PAUSE_MILLIS = 50;
/** `max` is how long to wait for FOLLOWING_BYTES of further commands, and `step` is the polling interval. */
const FOLLOWING_MILLIS = { max: 2000, step: 20 };
/**
 * Without a snapshot, nothing is known about the size of the state. A temporary copy then replays this fraction of the
 * log, and its snapshot must have at most the same fraction of SMALL_STATE_BYTES.
 */
const SAMPLED_FRACTION = 1 / 16;
/** A sample has at least this many entries, because a log begins with entries that are no commands. */
const MIN_SAMPLED_ENTRIES = 8;
const NO_BYTES = new Uint8Array(0);

export interface Captured extends Pick<ExpectedBehaviour, 'stateHash' | 'answers'> {
  readonly described: Described;
  readonly blocks: readonly Uint8Array[];
  /**
   * The hash of the live state after FOLLOWING_BYTES of further commands. If `blocks` come from a snapshot that is
   * already verified (see `verifiedBlocks`), no further commands are needed, and this equals `stateHash`.
   */
  readonly later: StateHash;
  /** The batches after `stateHash`, up to `later`. */
  readonly following: readonly Batch[];
}

/** Keeps the batches that the live state applies. Only commands keep their bytes, which the driver would reuse. */
class AppliedBatches implements DriverObserver {
  readonly #batches: Batch[] = [];

  applied(batches: readonly Batch[]): void {
    for (const batch of batches)
      this.#batches.push({ ...batch, bytes: batch.kind === 'command' ? new Uint8Array(batch.bytes) : NO_BYTES });
  }

  between(after: Index, until: Index): Batch[] {
    return this.#batches.filter((batch) => batch.firstIndex > after && lastIndex(batch) <= until);
  }
}

/**
 * Returns the blocks of the newest verified snapshot, so that they can be stored again as the snapshot at `index`.
 * Returns null unless the state is unchanged since that snapshot. The state stays unchanged under a benchmark's
 * synthetic load, whose entries no state machine sees.
 */
async function verifiedBlocks({ worker }: Copies, code: MachineCode, index: Index): Promise<Uint8Array[] | null> {
  const { options, driver, members, signal } = worker;
  const snapshot = await newest(worker);
  if (snapshot === null || !isMadeBy(snapshot, code) || snapshot.bytes > SMALL_STATE_BYTES) return null;
  if (snapshot.id.index < driver.tally.lastChange || snapshot.id.index > index) return null;
  const blocks: Uint8Array[] = [];
  for await (const block of readSnapshot(options.access, members.scribeAddresses, snapshot, signal))
    blocks.push(new Uint8Array(block));
  return blocks;
}

/** Returns the newest verified snapshot, or null if there is none. */
async function newest({ options, members, signal }: Copies['worker']): Promise<Snapshot | null> {
  return (await listSnapshots(options.access, members.scribeAddresses, signal))[0]?.snapshot ?? null;
}

const isMadeBy = (snapshot: Snapshot, code: MachineCode): boolean =>
  snapshot.code !== null && isSameCode(snapshot.code, code);

export class SmallState {
  /** The code that `#survives` last tested, and the result of that test; null before the first test. */
  #tried: { readonly code: MachineCode; readonly survives: boolean } | null = null;

  /**
   * Copies the live state, and collects what is needed to verify the copy. Resolves with null if:
   * - the state is too large or too slow to copy;
   * - `snapshot`, or EMPTY_QUERY, whose answer helps to verify the copy, might harm the live state machine (see
   *   `#survives`);
   * - too few commands follow to verify the copy. A rehearsal cannot replace those commands, because it would change
   *   the live state.
   */
  async capture(copies: Copies): Promise<Captured | null> {
    const { driver } = copies.worker;
    const { code } = copies.live;
    if (!(await this.#survives(copies, code))) return null;
    const applied = new AppliedBatches();
    driver.observe(applied);
    try {
      return await this.#capture(copies, code, applied);
    } finally {
      driver.unobserve(applied);
    }
  }

  async #capture(copies: Copies, code: MachineCode, applied: AppliedBatches): Promise<Captured | null> {
    const { driver, signal } = copies.worker;
    const copied = await this.#copy(copies, code);
    if (copied === null) return null;
    const { index } = copied.stateHash;
    // Reuse the last snapshot's blocks if the state is unchanged. The test of `lastChange` avoids a useless request to
    // the scribes.
    const verified = driver.tally.lastChange < index ? await verifiedBlocks(copies, code, index) : null;
    if (verified !== null) return { ...copied, blocks: verified, later: copied.stateHash, following: [] };
    const enough = driver.tally.commandBytes + FOLLOWING_BYTES;
    for (let waited = 0; driver.tally.commandBytes < enough; waited += FOLLOWING_MILLIS.step) {
      if (waited >= FOLLOWING_MILLIS.max || signal.aborted) return null;
      await pause(FOLLOWING_MILLIS.step);
    }
    const later = await copies.liveStateHash();
    return { ...copied, later, following: applied.between(index, later.index) };
  }

  #copy({ live, worker }: Copies, code: MachineCode): Promise<Omit<Captured, 'later' | 'following'> | null> {
    return worker.driver.live.whilePaused(async (base) => {
      if (base === null || !isSameCode(live.code, code)) return null;
      const until = systemClock.now() + MAX_PAUSE_MILLIS;
      const isLate = (): boolean => systemClock.now() > until;
      const stateHash = await live.stateHash();
      assert(stateHash.index === base.id.index, 'a paused state is at the last index that the applier has applied');
      const blocks: Uint8Array[] = [];
      let bytes = 0;
      for await (const block of live.snapshot()) {
        bytes += block.length;
        if (bytes > SMALL_STATE_BYTES || isLate()) return null;
        blocks.push(block);
      }
      const answers = await answersOf(live, [...worker.driver.live.recentQueries, EMPTY_QUERY], isLate);
      return isLate() ? null : { described: describe(live, base), blocks, stateHash, answers };
    });
  }

  /**
   * Returns true if it is safe to ask the live state machine for a snapshot, and to send it EMPTY_QUERY. To find out,
   * this method tests whether the query crashes a temporary copy. The copy is restored from a snapshot that `code` has
   * made. If there is no snapshot at all, the copy replays the start of the log, and must make a small snapshot itself.
   */
  async #survives(copies: Copies, code: MachineCode): Promise<boolean> {
    if (this.#tried !== null && isSameCode(this.#tried.code, code)) return this.#tried.survives;
    const snapshot = await newest(copies.worker);
    if (snapshot !== null && !isMadeBy(snapshot, code)) return false;
    return await copies.withEmpty(async (copy) => {
      if (snapshot !== null) await copy.restore(snapshot);
      else if (!(await isSmallAtFirst(copy, code, copies.worker.driver.applied))) return false;
      const [answer] = await copy.host.read([EMPTY_QUERY]);
      this.#tried = { code, survives: answer instanceof Uint8Array || answer?.code === 'COMMAND_FAILED' };
      return this.#tried.survives;
    });
  }
}

/** Lets an empty copy replay the start of a log of `entries`. Returns whether it then runs `code` on a small state. */
async function isSmallAtFirst(copy: Shadow, code: MachineCode, entries: number): Promise<boolean> {
  await copy.catchUp(Math.min(entries, Math.max(MIN_SAMPLED_ENTRIES, Math.ceil(SAMPLED_FRACTION * entries))));
  if (!copy.host.isNamed || !isSameCode(copy.host.code, code)) return false;
  let bytes = 0;
  for await (const block of copy.blocks()) {
    bytes += block.length;
    if (bytes > SAMPLED_FRACTION * SMALL_STATE_BYTES) return false;
  }
  return true;
}
