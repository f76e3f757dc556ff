/**
 * A shadow is a temporary copy of the state machine in a thread of its own, used for snapshots and dry runs. It reads
 * snapshots and the log from the scribes, so the state machine that serves clients never waits for it.
 *
 * A shadow can also "rehearse": apply its most recent commands a second time, as test input. This shows whether new
 * code can run real commands, or whether a restored snapshot behaves like the state from which it was taken.
 */

import { assert } from '../../../core/assert.ts';
import { type Batch, type CodeUpgrade, type Index, lastIndex, type SnapshotBase } from '../../../core/types.ts';
import { readClusterLog } from '../../../net/rpc/log-reader.ts';
import type { Described } from '../../../net/rpc/snapshots.ts';
import {
  commandStart,
  ENTRY_HEADER_BYTES,
  EntryWriter,
  entryLength,
  sessionHeaderAt,
} from '../../../wire/batch/entries.ts';
import type { Snapshot } from '../../../wire/snapshot.ts';
import { MachineHost, type MachineHostOptions } from '../../machine/host.ts';
import type { StateHash } from '../../machine/state-hash.ts';
import { type MachineBatch, machineBatch } from '../../machine/tasks.ts';
import type { PoisonEntries } from '../apply/poison-entries.ts';
import { baseAfter } from '../apply/snapshot-base.ts';
import type { DutyCycle } from './duty-cycle.ts';
import { restoreBlocks, restoreFrom, type SnapshotSource } from './restore.ts';

/**
 * Maximum size in bytes of the log entries in one `host.apply` call, unless a single batch is larger. The shadow's
 * thread has a low priority, so under load each call waits long for a CPU. A high limit keeps the number of calls low.
 */
const RUN_BYTES = 256 * 1024;
/**
 * The number of recent batches that are kept for `lastCommands`. Fewer are kept if their total size exceeds RUN_BYTES,
 * but the newest batch is always kept.
 */
const LAST_BATCHES = 1000;

interface ShadowOptions {
  readonly source: SnapshotSource;
  readonly poison: PoisonEntries;
  readonly duty: DutyCycle;
}

/** Returns the manifest for a snapshot of a state machine whose state is at the log position `base`. */
export const describe = ({ machineName, loggedCode }: MachineHost, base: SnapshotBase): Described => ({
  id: base.id,
  timestampMillis: base.timestampMillis,
  configuration: base.configuration,
  machine: machineName,
  code: loggedCode,
});

export class Shadow {
  readonly host: MachineHost;
  readonly #options: ShadowOptions;
  #base: SnapshotBase | null = null;
  /** Batches that were read from the log and not yet passed to the thread. */
  #waiting: MachineBatch[] = [];
  #waitingBytes = 0;
  #applying: Promise<unknown> = Promise.resolve();
  /** The encoded commands of the most recent batches, for `lastCommands`. A code upgrade clears the list. */
  #sections: Uint8Array[] = [];
  #sectionsBytes = 0;
  /** True once `rehearse` was called. The state then no longer corresponds to any index of the log. */
  #hasRehearsed = false;
  /** True once a skipped entry was among the followed batches. The commands after it are not rehearsed. */
  #hasMetSkip = false;

  private constructor(host: MachineHost, options: ShadowOptions) {
    this.host = host;
    this.#options = options;
  }

  /** Starts an empty copy. Rejects with BAD_OPTION or STATE_MACHINE_FAILED if the state machine cannot be loaded. */
  static async start(machine: MachineHostOptions, options: ShadowOptions): Promise<Shadow> {
    return new Shadow(await MachineHost.start({ ...machine, isCopy: true }), options);
  }

  /** The log position of the state; null before the first log entry. */
  get base(): SnapshotBase | null {
    return this.#base;
  }

  async restore(snapshot: Snapshot): Promise<void> {
    assert(this.#base === null, 'only an empty copy is restored');
    const { source, duty } = this.#options;
    await restoreFrom(source, snapshot, this.host, (blocks) => duty.spread(blocks));
    this.#base = snapshot;
  }

  /** Restores the state from the given blocks, rather than from a snapshot on the scribes. */
  async load(described: Described, blocks: AsyncIterable<Uint8Array>): Promise<void> {
    assert(this.#base === null, 'only an empty copy is loaded');
    await restoreBlocks(this.host, described, blocks);
    this.#base = described;
  }

  /** Reads the log from the scribes and applies it, up to the end of the batch that has the entry `until`. */
  catchUp(until: Index): Promise<void> {
    const { source, duty } = this.#options;
    const { access, scribes, signal } = source;
    const reading = { ...access, isThrottled: () => duty.yields };
    return this.follow(readClusterLog(reading, scribes, this.#base?.id, { until, ...(signal && { signal }) }));
  }

  /** Applies committed batches, which must directly follow the state. */
  async follow(batches: AsyncIterable<Batch> | Iterable<Batch>): Promise<void> {
    assert(!this.#hasRehearsed, 'a copy does not follow the log after a rehearsal');
    const { source, duty, poison } = this.#options;
    const { signal } = source;
    for await (const batch of duty.spread(batches)) {
      if (this.#waitingBytes + batch.bytes.length > RUN_BYTES) await this.#apply();
      const skipped = poison.skippedIn(batch.firstIndex, lastIndex(batch));
      if (batch.codeUpgrade !== undefined && skipped === undefined)
        await this.#upgradeCode(batch.codeUpgrade, batch.firstIndex);
      const runnable = machineBatch(batch, false, skipped);
      this.#waiting.push(runnable);
      this.#waitingBytes += batch.bytes.length;
      // A client may have sent a skipped command again. Its session makes that copy harmless, but a rehearsal has none.
      this.#hasMetSkip ||= skipped !== undefined;
      if (runnable.section !== null && !this.#hasMetSkip) this.#remember(runnable.section);
      this.#base = baseAfter(batch, this.#base);
    }
    signal?.throwIfAborted();
    await this.#apply();
    await this.#applying;
  }

  /** Returns the last commands that `catchUp` has applied, without their client session headers. */
  lastCommands(): Uint8Array[] {
    const commands: Uint8Array[] = [];
    for (const section of this.#sections) {
      for (let offset = 0; offset < section.length; ) {
        const end = offset + ENTRY_HEADER_BYTES + entryLength(section, offset);
        const opensSession = sessionHeaderAt(section, offset)?.session === 0;
        if (!opensSession) commands.push(section.subarray(commandStart(section, offset), end));
        offset = end;
      }
    }
    return commands;
  }

  /**
   * Applies commands as if they came next in the log, and resolves with the resulting state hash. The copy cannot
   * follow the log afterwards.
   */
  async rehearse(commands: readonly Uint8Array[]): Promise<StateHash> {
    assert(this.#waiting.length === 0, 'a rehearsal begins after all batches that were read are applied');
    this.#hasRehearsed = true;
    const writer = new EntryWriter();
    for (const command of commands) writer.append(command);
    if (this.#base !== null && commands.length > 0) {
      const { id, timestampMillis } = this.#base;
      const place = { firstIndex: this.host.appliedIndex + 1, term: id.term, timestampMillis };
      await this.host.apply([{ ...place, wantsResults: false, ...writer.take() }]);
    }
    return await this.host.stateHash();
  }

  async #upgradeCode(codeUpgrade: CodeUpgrade, index: Index): Promise<void> {
    await this.#apply();
    await this.#applying;
    await this.host.upgradeCode(codeUpgrade, index);
    this.#sections = [];
    this.#sectionsBytes = 0;
  }

  /** Takes a snapshot of the state, and yields its blocks. */
  blocks(): AsyncGenerator<Uint8Array, void> {
    assert(!this.#hasRehearsed, 'a state with rehearsed commands never becomes a snapshot');
    assert(this.#waiting.length === 0, 'a snapshot of a copy includes all batches that the copy has read');
    return this.#options.duty.spread(this.host.snapshot());
  }

  async stop(): Promise<void> {
    await this.host.stop();
  }

  #remember(section: Uint8Array): void {
    this.#sections.push(section);
    this.#sectionsBytes += section.length;
    while (this.#sections.length > (this.#sectionsBytes > RUN_BYTES ? 1 : LAST_BATCHES))
      this.#sectionsBytes -= (this.#sections.shift() as Uint8Array).length;
  }

  /**
   * Passes `#waiting` to the thread. Waits only until the batches of the previous call are applied, so that reading and
   * applying overlap.
   */
  async #apply(): Promise<void> {
    if (this.#waiting.length === 0) return;
    const before = this.#applying;
    this.#applying = this.host.apply(this.#waiting);
    this.#applying.catch(() => {}); // reported by the next call
    this.#waiting = [];
    this.#waitingBytes = 0;
    await before;
  }
}
