/** The scribes' packs, in this process. They delete what a catalog lets them delete, and at once. */
import assert from 'node:assert/strict';
import { ScriptoriumError } from '../../../src/base/errors.ts';
import type { PackStore } from '../../../src/net/rpc/packs.ts';
import { fitsTicket, type PackRange, RANGES } from '../../../src/wire/ticket.ts';

export class MemoryPacks implements PackStore {
  readonly stored = new Map<number, Buffer>();
  calls = 0;
  ticketsRead = 0;
  /** Awaited before each call, and also after a write. It may throw, or take its time. */
  disturb: (call: 'write' | 'read' | 'retain') => Promise<void> | void = () => {};
  #retain = (): void => {};
  #index = 0;

  get bytes(): number {
    return [...this.stored.values()].reduce((sum, { length }) => sum + length, 0);
  }

  async write(id: number, bytes: readonly Uint8Array[]): Promise<void> {
    this.calls++;
    await this.disturb('write');
    assert.ok(!this.stored.has(id), `pack ${id} is written twice`);
    this.stored.set(id, Buffer.concat(bytes));
    this.#retain();
    await this.disturb('write');
  }

  async read(id: number, offset: number, length: number): Promise<Uint8Array> {
    this.calls++;
    await this.disturb('read');
    const pack = this.stored.get(id);
    if (pack === undefined) throw new ScriptoriumError('RANGE_GONE', `there is no pack ${id}`);
    assert.ok(offset + length <= pack.length);
    return pack.subarray(offset, offset + length);
  }

  async ticketFor(ranges: readonly PackRange[]): Promise<Uint8Array> {
    assert.ok(fitsTicket(ranges));
    return RANGES.encode(ranges);
  }

  /** The client's end of a ticket. */
  readonly readRanges = (ticket: Uint8Array): Promise<Uint8Array[]> => {
    this.ticketsRead++;
    return Promise.all(RANGES.decode(ticket).map(({ pack, offset, length }) => this.read(pack, offset, length)));
  };

  async retain({ index, through, live }: Parameters<PackStore['retain']>[0]): Promise<void> {
    this.calls++;
    await this.disturb('retain');
    if (index < this.#index) return;
    this.#index = index;
    this.#retain = () => {
      for (const id of this.stored.keys()) if (id <= through && !live.includes(id)) this.stored.delete(id);
    };
    this.#retain();
  }

  close(): void {}
}
