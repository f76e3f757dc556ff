/** Tests snapshots that are taken from the frozen state of the named logs. */

import assert from 'node:assert/strict';
import { test } from 'node:test';
import { GROUP_OPERATION } from '../../../src/apps/logs/format/groups.ts';
import { OPERATION, type Operation } from '../../../src/apps/logs/format/operations.ts';
import createNamedLogs from '../../../src/apps/logs/state/machine.ts';
import { Producers } from '../../../src/apps/logs/state/producers.ts';
import { hashOfProducer, ROW } from '../../../src/apps/logs/state/snapshot/rows.ts';
import { LogTable } from '../../../src/apps/logs/state/table.ts';
import { Entry } from '../../../src/node/machine/entry.ts';
import { Partitions } from '../../../src/node/machine/freezing/partitions.ts';
import { readRows } from '../../../src/node/machine/freezing/pieces.ts';
import { Random } from '../../../src/tools/stress/random.ts';
import { assertFreezes, FrozenSnapshots, WRONG_SNAPSHOT } from '../../harness/frozen-snapshots.ts';
import { observeLogs, RandomOperations } from './random-operations.ts';

test('the named logs are restored as they were frozen, although commands ran between all steps of the snapshot', () => {
  const random = new Random(1);
  const { next: nextAction } = new RandomOperations(random);
  assertFreezes({ random, create: createNamedLogs, nextAction, observe: observeLogs, rounds: 25, maxActions: 400 });
});

test('any change that the copy on write misses fails the snapshot, and the operations reach every kind of row', ({
  mock,
}) => {
  const { next } = new RandomOperations(new Random(2));
  let machine = createNamedLogs();
  const kinds = new Set<string>();
  const failed = new Set<string>();
  for (let round = 0; round < 300; round++) {
    for (let left = 8; left > 0; left--) next(machine)(machine);
    const expected = Array.from(machine.snapshot!(), (piece) => Buffer.from(piece));
    const left = expected.slice(1);
    for (const { kind } of readRows(() => left.shift()!, ROW)) kinds.add(kind);
    const twin = createNamedLogs();
    twin.restore!(expected);
    const action = next(machine);
    action(twin);
    const frozen = machine.freeze!()!;
    const missing = mock.method(Partitions.prototype, 'changing', () => {});
    action(machine);
    missing.mock.restore();
    try {
      // A missed copy is harmless if the operation has changed no item. Otherwise the snapshot must fail.
      assert.deepEqual(
        new FrozenSnapshots().take(frozen, undefined, () => true),
        expected,
      );
    } catch (error) {
      assert.match((error as Error).message, WRONG_SNAPSHOT);
      failed.add(/snapshot of (.+) does/.exec((error as Error).message)![1]!);
    }
    // The missed call may have left an outdated piece behind, so go on with a restored machine.
    machine = twin;
  }
  assert.deepEqual([...failed].sort(), ['the consumer groups', 'the data blobs', 'the named logs', 'the streams']);
  assert.equal(kinds.size, 15);
});

test('the checksum of the producers follows an eviction', () => {
  const producers = new Producers();
  for (const id of ['evicted', 'kept', 'new']) producers.accept({ id, epoch: 0, sequence: 0 }, 1000, 2);
  const [kept, newest] = producers.copy();
  assert.equal(producers.checksum, (hashOfProducer(kept!) + hashOfProducer(newest!)) | 0);
});

class Table extends LogTable {
  #index = 0;

  run(operation: Operation): number {
    return this.apply(operation, new Entry(++this.#index, 1, 1000)).value;
  }

  append(log: string, count: number, bytes: number): void {
    const records = Array.from({ length: count }, () => Buffer.alloc(bytes, this.#index));
    this.run({ kind: OPERATION.append, log, fence: 0, at: 0, cursor: null, records });
  }
}

test('after an append to one of many logs, the next snapshot encodes only its neighbours', () => {
  const table = new Table();
  const snapshots = new FrozenSnapshots();
  for (let number = 0; number < 10_000; number++) table.append(`log-${number}`, 1, 10);
  snapshots.take(table.freeze()!);
  table.append('log-5000', 1, 10);
  snapshots.take(table.freeze()!);
  assert.ok(snapshots.last.encodedBytes < snapshots.last.bytes / 8);
});

test('a long tail and many waiting records are written in small pieces, most of which the next snapshot has too', () => {
  const table = new Table();
  const snapshots = new FrozenSnapshots();
  const log = 'jobs';
  const settings = { ackMillis: 0, maxPending: 0, maxDeliveries: 0, deadLetter: '' };
  const id = table.run({ kind: GROUP_OPERATION.open, log, group: 'mail', from: 0, settings });
  let index = 0;
  const failJobs = (): void => {
    table.append(log, 1000, 50);
    const token = table.run({ kind: GROUP_OPERATION.receive, log, id, max: 1000 });
    for (let left = 1000; left > 0; left--)
      table.run({ kind: GROUP_OPERATION.release, log, id, index: ++index, token, millis: 5000 });
  };
  for (let round = 0; round < 30; round++) failJobs();
  snapshots.take(table.freeze()!);
  table.run({ kind: OPERATION.truncatePrefix, log, fence: 0, upTo: 10 });
  table.run({ kind: GROUP_OPERATION.skipTrimmed, log, id });
  failJobs();
  snapshots.take(table.freeze()!);
  const { bytes, storedBytes, largestPiece } = snapshots.last;
  assert.ok(storedBytes < bytes / 6 && largestPiece < 128 * 1024);
});
