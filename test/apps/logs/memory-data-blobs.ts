/**
 * An in-memory stand-in for the data blobs on the scribes. It deletes a data blob as soon as `retain` allows that, so
 * that code which still needs the data blob fails.
 */
import assert from 'node:assert/strict';
import { crc32c } from '../../../src/base/addon/addon.ts';
import { ScriptoriumError } from '../../../src/base/errors.ts';
import type { DataBlobRange } from '../../../src/core/types.ts';
import type { DataBlobStore } from '../../../src/net/rpc/data-blobs.ts';
import type { BuiltInStateMachine } from '../../../src/node/machine/built-in-contract.ts';
import { Entry } from '../../../src/node/machine/entry.ts';
import { type Copy, MAX_PLAN_BYTES, walkPlan } from '../../../src/wire/data-blob-plan.ts';
import { fitsReadToken, RANGES } from '../../../src/wire/read-token.ts';

export class MemoryDataBlobs implements DataBlobStore {
  readonly stored = new Map<number, Buffer>();
  /** The commands that the scribes' log still has, by their index. */
  readonly log = new Map<number, Buffer>();
  /** The total size of the data blobs and plans that were sent to the scribes. */
  sentBytes = 0;
  /** The room for new data blobs. Compaction may use `reserveBytes` more. */
  capacityBytes = Number.POSITIVE_INFINITY;
  reserveBytes = 0;
  calls = 0;
  readTokensUsed = 0;
  /** Injects faults by throwing or by delaying. It is awaited before each call, and also after a write. */
  disturb: (call: 'write' | 'read' | 'retain') => Promise<void> | void = () => {};
  #retain = (): void => {};
  #index = 0;
  #open = 0;

  get bytes(): number {
    return [...this.stored.values()].reduce((sum, { length }) => sum + length, 0);
  }

  /** Appends an out-of-line value to the open data blob, as a leader does at the entry `index`. */
  place(machine: BuiltInStateMachine, index: number, value: Uint8Array): DataBlobRange {
    if (this.#open === 0 || this.stored.get(this.#open)!.length > 100_000) this.open(machine, index, index);
    const before = this.stored.get(this.#open)!;
    this.stored.set(this.#open, Buffer.concat([before, value]));
    return { dataBlob: this.#open, offset: before.length, length: value.length };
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
    for (const { length } of bytes) this.sentBytes += length;
    await this.#store(id, bytes, isCompacted);
  }

  async assemble(id: number, plans: readonly Uint8Array[]): Promise<void> {
    const plan = Buffer.concat(plans);
    assert.ok(plan.length <= MAX_PLAN_BYTES);
    this.sentBytes += plan.length;
    const dataBlob = Buffer.alloc(walkPlan(plan));
    const copier =
      (sources: Map<number, Buffer>) =>
      ({ source, offset, length, to }: Copy) => {
        if (sources.get(source)?.copy(dataBlob, to, offset, offset + length) !== length)
          throw new ScriptoriumError('RANGE_GONE', `${source} is gone`);
      };
    walkPlan(plan, {
      literal: (bytes, to) => dataBlob.set(bytes, to),
      command: copier(this.log),
      dataBlob: copier(this.stored),
      check: (start, end, expected) => assert.equal(crc32c(dataBlob, start, end), expected),
    });
    let isCompacted = false;
    walkPlan(plan, { dataBlob: () => (isCompacted = true) });
    await this.#store(id, [dataBlob], isCompacted);
  }

  async #store(id: number, bytes: readonly Uint8Array[], isCompacted: boolean): Promise<void> {
    this.calls++;
    await this.disturb('write');
    if (this.bytes + Buffer.concat(bytes).length > this.capacityBytes + (isCompacted ? this.reserveBytes : 0))
      throw new ScriptoriumError('NO_SPACE', 'the disks are full');
    assert.ok(!this.stored.has(id), `data blob ${id} is written twice`);
    this.stored.set(id, Buffer.concat(bytes));
    this.#retain();
    await this.disturb('write');
  }

  async read(id: number, offset: number, length: number): Promise<Uint8Array> {
    this.calls++;
    await this.disturb('read');
    const dataBlob = this.stored.get(id);
    if (dataBlob === undefined) throw new ScriptoriumError('RANGE_GONE', `there is no data blob ${id}`);
    assert.ok(offset + length <= dataBlob.length);
    return Buffer.from(dataBlob.subarray(offset, offset + length));
  }

  async readTokenFor(ranges: readonly DataBlobRange[]): Promise<Uint8Array> {
    assert.ok(fitsReadToken(ranges));
    return RANGES.encode(ranges);
  }

  /** Reads the ranges of a read token, as a client does from the scribes. */
  readonly readRanges = (readToken: Uint8Array): Promise<Uint8Array[]> => {
    this.readTokensUsed++;
    return Promise.all(
      RANGES.decode(readToken).map(({ dataBlob, offset, length }) => this.read(dataBlob, offset, length)),
    );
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
