/**
 * The end of the log as a test of new code. On the last state, a command that has succeeded is often refused before it comes to
 * its work: the seat is taken, by itself. So the commands are given to the new code on the state that they have met.
 */

import { isScriptoriumError } from '../../../base/errors.ts';
import { type Batch, type Index, lastIndex, type MachineCode } from '../../../core/types.ts';
import { readBatchAt, readClusterLog } from '../../../net/rpc/log-reader.ts';
import { listSnapshots } from '../../../net/rpc/snapshots.ts';
import { commandStart, ENTRY_HEADER_BYTES, entryLength } from '../../../wire/batch/entries.ts';
import { decodeResults } from '../../../wire/results.ts';
import type { Snapshot } from '../../../wire/snapshot.ts';
import { type DryRunOutcome, isSameCode, type MachineRuntime } from '../../machine/code.ts';
import { machineBatch } from '../../machine/tasks.ts';
import type { RunningWorker } from '../running-worker.ts';
import type { Shadow } from '../snapshots/shadow.ts';
import type { Snapshots } from '../snapshots/snapshots.ts';

const MAX_ENTRIES = 1000;
/** The last batch counts whatever its size. */
const MAX_BYTES = 256 * 1024;

export class RecentCommands {
  readonly #worker: RunningWorker;
  readonly #batches: readonly Batch[];
  /** The newest first. */
  readonly #starts: readonly Snapshot[];

  private constructor(worker: RunningWorker, batches: readonly Batch[], starts: readonly Snapshot[]) {
    this.#worker = worker;
    this.#batches = batches;
    this.#starts = starts;
  }

  /** Reads them from the scribes, also from before the last snapshot if they are still there. */
  static async read(worker: RunningWorker): Promise<RecentCommands> {
    const { options, members, driver, signal } = worker;
    const starts = (await listSnapshots(options.access, members.scribeAddresses, signal)).map((one) => one.snapshot);
    const until = driver.applied;
    const first = Math.max(1, until - MAX_ENTRIES);
    for (const from of [first, ...starts.map(({ id }) => id.index + 1).reverse()]) {
      const batches = from >= first && from <= until ? await lastBatches(worker, from, until) : null;
      if (batches !== null) return new RecentCommands(worker, batches, starts);
    }
    return new RecentCommands(worker, [], starts);
  }

  /** The oldest first, without those that an operator has had skipped. */
  get commands(): Uint8Array[] {
    return this.#batches.filter((batch) => this.#skippedIn(batch) === undefined).flatMap(commandsOf);
  }

  /** The error of a call that has succeeded, and throws under `to`; null if there is none. */
  async findFailure(snapshots: Snapshots, runtime: MachineRuntime, to: MachineCode): Promise<string | null> {
    const deploy = this.#batches.findLastIndex(
      ({ codeUpgrade }) => codeUpgrade !== undefined && !isSameCode(codeUpgrade.from, codeUpgrade.to),
    );
    const answered = this.#batches.slice(deploy + 1);
    const first = answered[0]?.firstIndex ?? 0;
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

  /** False if the state before `batches` is gone, or `code` does not take it: only the last state has to suit it. */
  async #prepare(
    copy: Shadow,
    start: Snapshot | undefined,
    batches: readonly Batch[],
    code: MachineCode | null,
  ): Promise<boolean> {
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

  async #apply({ host }: Shadow, runtime: MachineRuntime, batches: readonly Batch[]): Promise<DryRunOutcome[]> {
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

/** New code may answer otherwise. Its callers would then have sent other calls, so those that follow are not conclusive. */
function firstNewFailure(old: readonly DryRunOutcome[], found: readonly DryRunOutcome[]): string | null {
  const position = old.findIndex(({ checksum }, at) => checksum !== found[at]?.checksum);
  return found[position]?.failure ?? null;
}

/** Null if the scribes have dropped or lost some of these entries. */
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

/** One for each entry of a batch of commands. */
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
