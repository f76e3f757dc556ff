/**
 * A second copy of the state machine, in a thread of its own. It starts from the newest snapshot and reads the log from
 * scribes, so the copy that serves clients never waits for it.
 */

import { type Index, lastIndex, type MachineCode, type SnapshotBase, type Swap } from '../../core/types.ts';
import { ScriptoriumError } from '../../errors.ts';
import { MachineHost, type MachineHostOptions } from '../../machine/host.ts';
import { type MachineBatch, machineBatch } from '../../machine/tasks.ts';
import type { Access } from '../../net/security.ts';
import { readClusterLog } from '../../rpc/log-reader.ts';
import { listSnapshots } from '../../rpc/snapshots.ts';
import type { Snapshot } from '../../wire/snapshot.ts';
import type { PoisonEntries } from '../apply/poison-entries.ts';
import { baseAfter } from '../apply/snapshot-base.ts';
import type { DutyCycle } from './duty-cycle.ts';
import { restoreFrom } from './restore.ts';

/**
 * Maximum size in bytes of the log entries in one `apply` call. A larger batch gets a call of its own. On a busy machine, the
 * thread waits long for its turn, so it then needs much to do.
 */
const RUN_BYTES = 256 * 1024;

/** New code is refused if its snapshot is this many times as large as that of the old code: it may never end. */
const MAX_GROWTH = 10;
const SMALL_SNAPSHOT_BLOCKS = 1000;

export class Shadow {
  readonly #host: MachineHost;
  readonly #poison: PoisonEntries;
  readonly #duty: DutyCycle;
  #base: SnapshotBase | null = null;
  #restoredIndex: Index = 0;
  readonly #skipped = new Set<Index>();
  #waiting: MachineBatch[] = [];
  #waitingBytes = 0;
  #applying: Promise<unknown> = Promise.resolve();

  private constructor(host: MachineHost, poison: PoisonEntries, duty: DutyCycle) {
    this.#host = host;
    this.#poison = poison;
    this.#duty = duty;
  }

  /** Rejects like `MachineHost.start`. */
  static async start(machine: MachineHostOptions, poison: PoisonEntries, duty: DutyCycle): Promise<Shadow> {
    return new Shadow(await MachineHost.start({ ...machine, isBackground: true }), poison, duty);
  }

  get canSnapshot(): boolean {
    return this.#host.canSnapshot;
  }

  /** What the state stands for; null before the first log entry. */
  get base(): SnapshotBase | null {
    return this.#base;
  }

  /** Takes the state of the newest snapshot on these scribes. Returns null if there is none. */
  async restore(access: Access, scribes: readonly string[]): Promise<Snapshot | null> {
    const [newest] = await listSnapshots(access, scribes);
    if (newest === undefined) return null;
    await restoreFrom({ access, scribes }, newest.snapshot, this.#host, (blocks) => this.#duty.spread(blocks));
    this.#base = newest.snapshot;
    this.#restoredIndex = newest.snapshot.id.index;
    return newest.snapshot;
  }

  /** Applies the log up to the last entry that the scribes know to be committed now. */
  async catchUp(access: Access, scribes: readonly string[]): Promise<void> {
    const reading = { ...access, isThrottled: () => this.#duty.yields };
    for await (const batch of this.#duty.spread(readClusterLog(reading, scribes, this.#base?.id))) {
      if (this.#waitingBytes + batch.bytes.length > RUN_BYTES) await this.#apply();
      const skipped = this.#poison.skippedIn(batch.firstIndex, lastIndex(batch));
      for (const index of skipped ?? []) this.#skipped.add(index);
      this.#checkSkipped(batch.skipped ?? 0);
      if (batch.swap !== undefined && skipped === undefined) await this.#swap(batch.swap, batch.firstIndex);
      this.#waiting.push(machineBatch(batch, false, skipped));
      this.#waitingBytes += batch.bytes.length;
      this.#base = baseAfter(batch, this.#base);
    }
    await this.#apply();
    await this.#applying;
  }

  /** Hands the state to the state machine of another module. Rejects if it does not take it, or cannot give it back. */
  async tryCode(to: MachineCode): Promise<void> {
    const before = await countBlocks(this.blocks(), Number.POSITIVE_INFINITY);
    await this.#swap({ from: this.#host.code, to }, this.#base?.id.index ?? 0);
    await countBlocks(this.blocks(), MAX_GROWTH * before + SMALL_SNAPSHOT_BLOCKS);
  }

  /** Throws if an operator has had an entry skipped that was applied here. */
  checkSkipped(): void {
    for (const index of this.#poison.skipped) if (index <= (this.#base?.id.index ?? 0)) this.#checkSkipped(index);
  }

  /** The module that runs now if the log names it, otherwise null. */
  get loggedCode(): MachineCode | null {
    return this.#host.loggedCode;
  }

  async #swap(swap: Swap, index: Index): Promise<void> {
    await this.#apply();
    await this.#applying;
    await this.#host.swap(swap, index);
  }

  /** Yields the state in blocks. */
  blocks(): AsyncGenerator<Uint8Array, void> {
    return this.#duty.spread(this.#host.snapshot());
  }

  async stop(): Promise<void> {
    await this.#host.stop();
  }

  /** Throws if the entry at `index` was applied here, and an operator has had it skipped meanwhile. */
  #checkSkipped(index: Index): void {
    if (index <= this.#restoredIndex || this.#skipped.has(index)) return;
    throw new ScriptoriumError('SNAPSHOT_REFUSED', `entry ${index} is skipped from now on; take the snapshot again`);
  }

  /** Hands over the collected batches. Resolves when the call before this one has ended. */
  async #apply(): Promise<void> {
    if (this.#waiting.length === 0) return;
    const before = this.#applying;
    this.#applying = this.#host.apply(this.#waiting);
    this.#applying.catch(() => {}); // reported by the next call
    this.#waiting = [];
    this.#waitingBytes = 0;
    await before;
  }
}

async function countBlocks(blocks: AsyncIterable<Uint8Array>, limit: number): Promise<number> {
  let count = 0;
  for await (const _ of blocks) {
    if (++count <= limit) continue;
    const message = `the snapshot of the new code has more than ${limit} blocks, and that of the old code far fewer`;
    throw new ScriptoriumError('STATE_MACHINE_FAILED', message, { outcome: 'not-executed' });
  }
  return count;
}
