/**
 * Uses the most recent commands of the log to test new code before a deploy. Running them again on the newest state
 * would test little: a command that booked a seat would be refused early, because the seat is now taken. So this file
 * rebuilds the state from before those commands, and lets the new code apply them to that state.
 */

import { isScriptoriumError } from '../../../base/errors.ts';
import { assert } from '../../../core/assert.ts';
import { type Batch, type Index, lastIndex, type MachineCode } from '../../../core/types.ts';
import { readBatchAt, readClusterLog } from '../../../net/rpc/log-reader.ts';
import { listSnapshots } from '../../../net/rpc/snapshots.ts';
import { commandStart, ENTRY_HEADER_BYTES, entryLength } from '../../../wire/batch/entries.ts';
import { decodeResults } from '../../../wire/results.ts';
import type { Snapshot } from '../../../wire/snapshot.ts';
import { type DryRunOutcome, isSameCode, type Prober } from '../../machine/code.ts';
import { machineBatch } from '../../machine/tasks.ts';
import type { RunningWorker } from '../running-worker.ts';
import type { Shadow } from '../snapshots/shadow.ts';
import type { Snapshots } from '../snapshots/snapshots.ts';

const MAX_ENTRIES = 1000;
/** Limit for the size of the commands that are kept. The last batch is kept even if it is larger. */
const MAX_BYTES = 256 * 1024;

export class RecentCommands {
  readonly #worker: RunningWorker;
  readonly #batches: readonly Batch[];
  /** The snapshots from which an earlier state can be rebuilt, newest first. */
  readonly #starts: readonly Snapshot[];

  private constructor(worker: RunningWorker, batches: readonly Batch[], starts: readonly Snapshot[]) {
    this.#worker = worker;
    this.#batches = batches;
    this.#starts = starts;
  }

  /** Reads the recent commands from the scribes, including commands before the last snapshot that are still stored. */
  static async read(worker: RunningWorker): Promise<RecentCommands> {
    const { options, members, driver, signal } = worker;
    const listed = await listSnapshots(options.access, members.scribeAddresses, signal);
    const starts = listed.map(({ snapshot }) => snapshot);
    const until = driver.applied;
    const first = Math.max(1, until - MAX_ENTRIES);
    for (const from of [first, ...starts.map(({ id }) => id.index + 1).reverse()]) {
      const batches = from >= first && from <= until ? await lastBatches(worker, from, until) : null;
      if (batches !== null) return new RecentCommands(worker, batches, starts);
    }
    return new RecentCommands(worker, [], starts);
  }

  /** The recent commands, oldest first. Batches with a poison entry that is being skipped are left out. */
  get commands(): Uint8Array[] {
    return this.#batches.filter((batch) => this.#skippedIn(batch) === undefined).flatMap(commandsOf);
  }

  /**
   * Looks for a recent call that succeeds with the running code, but throws with the new code, which is given as `to`.
   * Returns that call's error, or null if there is no such call.
   */
  async findFailure(snapshots: Snapshots, runtime: Prober, to: MachineCode): Promise<string | null> {
    // Only the batches after the last change of code were applied by the running code.
    const deploy = this.#batches.findLastIndex(
      ({ codeUpgrade }) => codeUpgrade !== undefined && !isSameCode(codeUpgrade.from, codeUpgrade.to),
    );
    const answered = this.#batches.slice(deploy + 1);
    const first = answered[0]?.firstIndex ?? 0;
    // Test as many batches as possible. Only batches after the snapshot `start` can be tested, so try in this order:
    // 1. The newest snapshot before the index `first`. If there is none, the state is rebuilt from the log's beginning.
    // 2. The later snapshots, oldest first.
    const later = this.#starts.filter(({ id }) => id.index >= first).reverse();
    for (const start of [this.#starts.find(({ id }) => id.index < first), ...later]) {
      const batches = answered.filter(({ firstIndex }) => firstIndex > (start?.id.index ?? 0));
      if (!batches.some(({ kind }) => kind === 'command')) break;
      const outcomesUnder = (code: MachineCode | null): Promise<DryRunOutcome[] | null> =>
        snapshots.withEmptyCopy(async (copy) =>
          (await this.#prepare(copy, start, batches, code)) ? await this.#apply(copy, runtime, batches) : null,
        );
      const found = await outcomesUnder(to);
      if (found === null) continue;
      if (found.every(({ failure }) => failure === null)) break;
      return firstNewFailure((await outcomesUnder(null)) ?? [], found);
    }
    return null;
  }

  /**
   * Brings `copy` to the state just before `batches`, and upgrades it to `code` if that is given. Returns false if that
   * state cannot be rebuilt, or if `code` refuses it. Neither case fails the deploy, because the new code has to work
   * only with the newest state, not with an earlier one.
   */
  async #prepare(
    copy: Shadow,
    start: Snapshot | undefined,
    batches: readonly Batch[],
    code: MachineCode | null,
  ): Promise<boolean> {
    assert(batches.length > 0, 'a copy is prepared only for at least one batch');
    try {
      if (start !== undefined) await copy.restore(start);
      await copy.catchUp((batches[0] as Batch).firstIndex - 1);
      if (code !== null) await copy.host.replace(code, copy.host.appliedIndex);
      return true;
    } catch (error) {
      this.#worker.signal.throwIfAborted();
      if (isScriptoriumError(error)) return false;
      throw error;
    }
  }

  async #apply({ host }: Shadow, runtime: Prober, batches: readonly Batch[]): Promise<DryRunOutcome[]> {
    const outcomes: DryRunOutcome[][] = [];
    for (const batch of batches) {
      const [section] = await host.apply([machineBatch(batch, true, this.#skippedIn(batch))]);
      if (section == null) continue;
      const commands = commandsOf(batch);
      for (const [position, { failed, bytes }] of decodeResults(section, batch.count).entries())
        if (!failed) outcomes.push(runtime.outcomesOf(commands[position] as Uint8Array, bytes));
    }
    return outcomes.flat();
  }

  #skippedIn(batch: Batch): readonly Index[] | undefined {
    return this.#worker.options.poison.skippedIn(batch.firstIndex, lastIndex(batch));
  }
}

/**
 * Compares the calls' outcomes under the running code (`old`) and under the new code (`found`). If the first call that
 * differs throws under the new code, returns its error. Otherwise returns null. Later calls are ignored, because
 * clients that had got a different answer might have sent different calls.
 */
function firstNewFailure(old: readonly DryRunOutcome[], found: readonly DryRunOutcome[]): string | null {
  const position = old.findIndex(({ checksum }, at) => checksum !== found[at]?.checksum);
  return found[position]?.failure ?? null;
}

/**
 * Reads the entries `from` to `until`, and returns the newest batches that fit in MAX_BYTES. Returns null if the
 * scribes no longer have all of these entries.
 */
async function lastBatches(
  { options, members, signal }: RunningWorker,
  from: Index,
  until: Index,
): Promise<Batch[] | null> {
  const first = await readBatchAt(options.access, members.scribeAddresses, from, signal);
  if (first === null) return null;
  const batches = [first];
  let bytes = first.bytes.length;
  const after = { index: lastIndex(first), term: first.term };
  try {
    for await (const batch of readClusterLog(options.access, members.scribeAddresses, after, { until, signal })) {
      batches.push(batch);
      bytes += batch.bytes.length;
      while (bytes > MAX_BYTES && batches.length > 1) bytes -= (batches.shift() as Batch).bytes.length;
    }
  } catch (error) {
    if (isScriptoriumError(error) && ['RANGE_GONE', 'CORRUPT'].includes(error.code)) return null;
    throw error;
  }
  return batches;
}

/** Returns the command of each entry in `batch`. Returns an empty list for a batch that holds no commands. */
function commandsOf(batch: Batch): Uint8Array[] {
  const { section } = machineBatch(batch, false);
  const commands: Uint8Array[] = [];
  for (let offset = 0; section !== null && offset < section.length; ) {
    const start = commandStart(section, offset);
    offset += ENTRY_HEADER_BYTES + entryLength(section, offset);
    commands.push(section.subarray(start, offset));
  }
  return commands;
}
