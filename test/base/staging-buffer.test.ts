/** Tests `StagingBuffer` and `copyInto`. One thread plays both the writer and the reader. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { copyInto } from '../../src/base/bytes.ts';
import { type Parcel, StagingBuffer } from '../../src/base/staging-buffer.ts';
import { fc } from '../harness/property.ts';

function open() {
  const writer = new StagingBuffer();
  const reader = new StagingBuffer(writer.memory);
  const send = (payload: Buffer): Parcel => {
    const room = writer.allocate(payload.length);
    room.set(payload);
    return writer.parcelOf(room);
  };
  return { reader, send };
}

test('payloads of any size arrive intact however far the reader lags, and stay intact when the memory is reused', () => {
  const size = fc.oneof(fc.nat(100), fc.nat(40_000));
  fc.assert(
    fc.property(fc.array(fc.tuple(size, fc.nat(2)), { maxLength: 60, size: 'max' }), (steps) => {
      const { reader, send } = open();
      const sent: Buffer[] = [];
      const parcels: Parcel[] = [];
      const received: Buffer[] = [];
      const receive = (count: number) => received.push(...parcels.splice(0, count).map((one) => reader.open(one)));
      for (const [length, reads] of steps) {
        sent.push(Buffer.alloc(length, `${sent.length};`));
        parcels.push(send(sent.at(-1)!));
        receive(reads);
      }
      receive(parcels.length);
      assert.deepEqual(received, sent);
    }),
    { numRuns: 50 },
  );
});

test('small payloads get their own buffers while the shared memory is full, and not after the reader has caught up', () => {
  const { reader, send } = open();
  const parcels = Array.from({ length: 200 }, () => send(Buffer.alloc(1000)));
  assert.deepEqual([typeof parcels[0], typeof parcels.at(-1)], ['number', 'object']);
  for (const parcel of parcels) reader.open(parcel);
  assert.equal(send(Buffer.alloc(1000)), parcels[0]);
});

test('copyInto copies to and from shared memory at any alignment, and changes no other byte', () => {
  const own = (length: number) => Buffer.alloc(length);
  const shared = (length: number) => Buffer.from(new SharedArrayBuffer(length));
  for (const [makeSource, makeTarget] of [
    [own, shared],
    [shared, own],
  ] as const)
    for (const length of [0, 1, 1023, 1024, 5001]) {
      const source = makeSource(length).fill('abcdefg');
      const target = makeTarget(length + 5);
      copyInto(target, 3, source);
      assert.deepEqual(target, Buffer.concat([own(3), source, own(2)]));
    }
});
