/** Tests the copy on write that the built-in state machines share, with a small table of numbered texts. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { Checksum, mixText } from '../../../src/node/machine/freezing/checksum.ts';
import { isBoundary, type Member, Partitions, type RowFormat } from '../../../src/node/machine/freezing/partitions.ts';
import { frozenValue, readRows, snapshotOf } from '../../../src/node/machine/freezing/pieces.ts';
import { Random } from '../../../src/tools/stress/random.ts';
import * as codec from '../../../src/wire/codec.ts';
import { FrozenSnapshots, WRONG_SNAPSHOT } from '../../harness/frozen-snapshots.ts';

const ROW = codec.struct({ id: codec.u32, text: codec.prose(60_000) });
type Row = codec.ValueOf<typeof ROW>;
type Item = Member & { readonly id: number; texts: readonly string[] };

const checksumOf = ({ id, text }: Row): number => mixText(id, text);
const rowsOf = ({ id, texts }: Item): Row[] => texts.map((text) => ({ id, text }));

class Table {
  readonly items = new Map<number, Item>();
  readonly #partitions: Partitions<Item, Row>;
  readonly #checksum = new Checksum();
  /** How often the rows of an item were copied or read. */
  reads = 0;

  constructor(count: number, format: Partial<RowFormat<Item, Row>> = {}) {
    const counted = (item: Item): Row[] => {
      this.reads++;
      return rowsOf(item);
    };
    const { read, write } = ROW;
    this.#partitions = new Partitions({ name: 'the texts', rowsOf: counted, read, write, checksumOf, ...format });
    for (let id = 0; id < count; id++) this.set(id, [`text ${id}`]);
  }

  get rows(): Row[] {
    return [...this.items.values()].flatMap(rowsOf);
  }

  set(id: number, texts: readonly string[], tellsPartitions = true): void {
    let item = this.items.get(id);
    if (item === undefined) {
      item = { id, texts: [], partition: null, slot: 0, freezes: 0 };
      this.items.set(id, item);
      this.#partitions.add(item, isBoundary(id));
    } else if (tellsPartitions) this.#partitions.changing(item);
    for (const row of rowsOf(item)) this.#checksum.add(-checksumOf(row));
    item.texts = texts;
    for (const row of rowsOf(item)) this.#checksum.add(checksumOf(row));
  }

  delete(id: number): void {
    const item = this.items.get(id);
    if (item === undefined) return;
    this.#partitions.remove(item);
    this.set(id, [], false);
    this.items.delete(id);
  }

  freeze() {
    return this.#partitions.freeze(this.#checksum.value);
  }
}

function rowsIn(pieces: readonly Uint8Array[]): Row[] {
  const left = [...pieces];
  return [...readRows(() => left.shift() ?? new Uint8Array(0), ROW)];
}

test('a snapshot has the rows of its moment, whatever changes between its steps', () => {
  const random = new Random(1);
  const table = new Table(3000);
  const snapshots = new FrozenSnapshots();
  const textOf = (): string => `${random.next()}`.repeat(random.chance(0.003) ? 1000 : 1);
  const change = (count: number, deletes: number): void => {
    for (let left = count; left > 0; left--) {
      const id = random.integer(0, 4000);
      if (random.chance(deletes)) table.delete(id);
      else table.set(id, Array.from({ length: random.chance(0.002) ? 1000 : random.integer(1, 2) }, textOf));
    }
  };
  for (let round = 0; round < 25; round++) {
    const deletes = random.pick([0.1, 0.5, 0.98]);
    const inStep = random.pick([0, 1, 100]);
    change(random.pick([0, 5, 6000]), deletes);
    const expected = table.rows;
    const between = (): void => {
      change(inStep, deletes);
      if (random.chance(0.01)) assert.deepEqual(rowsIn([...snapshotOf(() => table.freeze())]), table.rows);
    };
    assert.deepEqual(rowsIn(snapshots.take(table.freeze(), between, () => random.chance(0.3))), expected);
  }
});

test('freezing reads no item, and a change copies only its own item, once', () => {
  const table = new Table(10_000);
  const frozen = table.freeze();
  assert.equal(table.reads, 0);
  for (const id of [5, 5, 20_000, 20_000]) table.set(id, ['changed']);
  assert.equal(table.reads, 1);
  frozen.release();
  table.set(6, ['changed']);
  assert.equal(table.reads, 1);
});

test('the next snapshot encodes only the partitions that have changed', () => {
  const table = new Table(50_000);
  const snapshots = new FrozenSnapshots();
  snapshots.take(table.freeze());
  snapshots.take(table.freeze());
  assert.equal(snapshots.last.encodedBytes, 0);
  table.delete(0);
  table.set(25_000, ['changed']);
  table.set(50_000, ['new']);
  snapshots.take(table.freeze());
  assert.ok(snapshots.last.encodedBytes > 0 && snapshots.last.encodedBytes < snapshots.last.bytes / 20);
});

test('the pieces depend on the content, and not on the changes that led to it', () => {
  const thinned = new Table(20_000);
  for (let id = 0; id < 20_000; id++) if (id % 3 > 0) thinned.delete(id);
  const built = new Table(0);
  for (const { id, texts } of thinned.items.values()) built.set(id, texts);
  assert.deepEqual([...snapshotOf(() => built.freeze())], [...snapshotOf(() => thinned.freeze())]);
});

test('an item with many rows is cut into pieces whose boundaries survive the removal of its first row', () => {
  const table = new Table(0);
  const texts = Array.from({ length: 40_000 }, (_, number) => `row ${number}`);
  const snapshots = new FrozenSnapshots();
  for (const first of [0, 1]) {
    table.set(0, texts.slice(first));
    snapshots.take(table.freeze());
  }
  const { bytes, storedBytes, largestPiece } = snapshots.last;
  assert.ok(storedBytes < bytes / 10 && largestPiece < bytes / 10);
});

test('a change without `changing` fails the snapshot', async (context) => {
  await context.test('if it comes while the state is frozen', () => {
    const table = new Table(1000);
    const frozen = table.freeze();
    table.set(500, ['missed'], false);
    assert.throws(() => new FrozenSnapshots().take(frozen), WRONG_SNAPSHOT);
  });
  await context.test('if it has come since the last snapshot, and the snapshot after that is right again', () => {
    const table = new Table(1000);
    const snapshots = new FrozenSnapshots();
    snapshots.take(table.freeze());
    table.set(500, ['missed'], false);
    assert.throws(() => snapshots.take(table.freeze()), WRONG_SNAPSHOT);
    assert.deepEqual(rowsIn(snapshots.take(table.freeze())), table.rows);
  });
  await context.test('if a known piece is asked for its bytes after that change', () => {
    const table = new Table(1000);
    const snapshots = new FrozenSnapshots();
    snapshots.take(table.freeze());
    const frozen = table.freeze();
    table.set(500, ['missed'], false);
    assert.throws(() => snapshots.take(frozen, undefined, () => true), WRONG_SNAPSHOT);
  });
});

test('a row or a value that does not decode to itself fails the snapshot', () => {
  const table = new Table(10, { write: (writer, row) => ROW.write(writer, { ...row, text: row.text.slice(0, 5) }) });
  assert.throws(() => new FrozenSnapshots().take(table.freeze()), WRONG_SNAPSHOT);
  const withFurtherField = { id: 1, text: '', forgotten: true };
  assert.throws(() => new FrozenSnapshots().take(frozenValue('a row', ROW, withFurtherField)), WRONG_SNAPSHOT);
});
