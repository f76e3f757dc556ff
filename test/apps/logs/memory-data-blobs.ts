/**
 * An in-memory stand-in for the data blobs on the scribes. It deletes a data blob as soon as `retain` allows that, so
 * that code which still needs the data blob fails.
 */
import assert from 'node:assert/strict';
import { TIME_OFFSET } from '../../../src/apps/logs/format/records.ts';
import { ScriptoriumError } from '../../../src/base/errors.ts';
import type { DataBlobRange } from '../../../src/core/types.ts';
import type { DataBlobStore } from '../../../src/net/rpc/data-blobs.ts';
import type { BuiltInStateMachine } from '../../../src/node/machine/built-in-contract.ts';
import { Entry } from '../../../src/node/machine/entry.ts';
import type { ValuePlace } from '../../../src/wire/batch/entries.ts';
import { putU64 } from '../../../src/wire/byte-writer.ts';
import { fitsReadToken, RANGES } from '../../../src/wire/read-token.ts';

export class MemoryDataBlobs implements DataBlobStore {
  readonly stored = new Map<number, Buffer>();
  /** The room for new data blobs. Compaction may use `reserveBytes` more. */
  capacityBytes = Number.POSITIVE_INFINITY;
  reserveBytes = 0;
  calls = 0;
  readTokensUsed = 0;
  readTokensReleased = 0;
  /** Injects faults by throwing or by delaying. It is awaited before each call, and also after a write. */
  disturb: (call: 'write' | 'read' | 'retain') => Promise<void> | void = () => {};
  #retain = (): void => {};
  #index = 0;
  #open = 0;

  get bytes(): number {
    return [...this.stored.values()].reduce((sum, { length }) => sum + length, 0);
  }

  /**
   * Appends an out-of-line value to the open data blob, as a leader does at the entry `index`. With `millis`, it is in
   * the body of a batch of that time.
   */
  place(machine: BuiltInStateMachine, index: number, value: Uint8Array, millis?: number): ValuePlace {
    if (this.#open === 0 || this.stored.get(this.#open)!.length > 100_000) this.open(machine, index, index);
    const before = this.stored.get(this.#open)!;
    const after = Buffer.concat([before, value]);
    if (millis !== undefined) putU64(after, before.length + TIME_OFFSET, millis);
    this.stored.set(this.#open, after);
    return { dataBlob: this.#open, offset: before.length, length: value.length, isTimed: millis !== undefined };
  }

  open(machine: BuiltInStateMachine, index: number, dataBlob: number): void {
    this.#open = dataBlob;
    if (dataBlob !== 0) this.stored.set(dataBlob, Buffer.alloc(0));
    machine.packOpened?.(dataBlob, new Entry(index, 1, 0));
  }

  async spaceBytes(): Promise<number> {
    return Math.max(0, this.capacityBytes - this.bytes);
  }

  async write(id: number, bytes: readonly Uint8Array[], isCompacted = false): Promise<void> {
    this.calls++;
    await this.disturb('write');
    if (this.bytes + Buffer.concat(bytes).length > this.capacityBytes + (isCompacted ? this.reserveBytes : 0))
      throw new ScriptoriumError('NO_SPACE', 'the disks are full');
    assert.ok(!this.stored.has(id), `data blob ${id} is written twice`);
    this.stored.set(id, Buffer.concat(bytes));
    this.#retain();
    await this.disturb('write');
  }

  async read(id: number, offset: number, length: number, memory: Buffer = Buffer.alloc(length)): Promise<Uint8Array> {
    this.calls++;
    await this.disturb('read');
    const dataBlob = this.stored.get(id);
    if (dataBlob === undefined) throw new ScriptoriumError('RANGE_GONE', `there is no data blob ${id}`);
    assert.ok(offset + length <= dataBlob.length);
    memory.set(dataBlob.subarray(offset, offset + length));
    return memory.subarray(0, length);
  }

  async readTokenFor(ranges: readonly DataBlobRange[]): Promise<Uint8Array> {
    assert.ok(fitsReadToken(ranges));
    return RANGES.encode(ranges);
  }

  /** Reads the ranges of a read token, as a client does from the scribes. `release` overwrites them, as a reuse would. */
  readonly readRanges = async (readToken: Uint8Array): Promise<Uint8Array[] & { release(): void }> => {
    this.readTokensUsed++;
    const ranges = await Promise.all(
      RANGES.decode(readToken).map(({ dataBlob, offset, length }) => this.read(dataBlob, offset, length)),
    );
    const release = (): void => {
      this.readTokensReleased++;
      for (const range of ranges) range.fill(0xee);
    };
    return Object.assign(ranges, { release });
  };

  async retain({ index, through, live, open }: Parameters<DataBlobStore['retain']>[0]): Promise<void> {
    this.calls++;
    await this.disturb('retain');
    if (index < this.#index) return;
    this.#index = index;
    this.#retain = () => {
      for (const id of this.stored.keys())
        if (id <= through && ![...live, ...open].includes(id)) this.stored.delete(id);
    };
    this.#retain();
  }

  close(): void {}
}
