/** Tests how a state machine's thread writes the snapshot of a frozen state in slices. */
import assert from 'node:assert/strict';
import { describe, mock, test } from 'node:test';
import type { FrozenPiece } from '../../../src/node/machine/frozen-state.ts';
import type { FrozenLiveState } from '../../../src/node/machine/host.ts';
import { Slicer } from '../../../src/node/machine/slicer.ts';
import type { Slice, SliceOutcome } from '../../../src/node/machine/tasks.ts';
import { PieceReader } from '../../../src/wire/snapshot-format.ts';
import { hashOfPiece } from '../../../src/wire/snapshot-index.ts';
import { batch, read, startHost } from './hosts.ts';

const NO_HASHES = new Uint8Array(0);
const FOR_EVER = Number.POSITIVE_INFINITY;

const pieceOf = (text: string) => ({ bytes: mock.fn((): Uint8Array => Buffer.from(text)) });
const packed = (...texts: string[]): Uint8Array =>
  Buffer.from(texts.map((text) => hashOfPiece(Buffer.from(text))).join(''), 'latin1');

/** Returns the content of each piece in a slice, or null for a piece whose bytes were left out. */
function contentOf(outcome: SliceOutcome): (string | null)[] {
  assert.equal(outcome.kind, 'slice');
  const { lengths, buffer } = outcome as Slice;
  let end = 0;
  return lengths.map((length) => {
    end += length ?? 0;
    return length === null ? null : Buffer.from(buffer, end - length, length).toString('latin1');
  });
}

/** Freezes a state that consists of `pieces`. */
function freeze(slicer: Slicer, pieces: Iterable<FrozenPiece>, reusable: Uint8Array = NO_HASHES) {
  const release = mock.fn();
  slicer.begin({ kind: 'freeze', run: 1, reusable }, { index: 1, pieces: () => pieces, release });
  const next = (millis = FOR_EVER) => slicer.next({ kind: 'slice', run: 2, freezeRun: 1, millis });
  return { next, release: release.mock };
}

describe('the slicer', () => {
  test('neither encodes nor sends an unchanged piece that the scribes have', () => {
    const slicer = new Slicer();
    const unchanged = pieceOf('a');
    assert.deepEqual(contentOf(freeze(slicer, [unchanged, pieceOf('b')]).next()), ['a', 'b']);
    const second = freeze(slicer, [unchanged, pieceOf('c')], packed('a', 'b')).next();
    assert.deepEqual(contentOf(second), [null, 'c']);
    assert.equal((second as Slice).hashes[0], hashOfPiece(Buffer.from('a')));
    assert.equal(unchanged.bytes.mock.callCount(), 1);
  });

  test('sends an unchanged piece again if the scribes no longer offer it', () => {
    const slicer = new Slicer();
    const unchanged = pieceOf('a');
    freeze(slicer, [unchanged]).next();
    assert.deepEqual(contentOf(freeze(slicer, [unchanged]).next()), ['a']);
  });

  test('leaves out a piece that it meets for the first time, if the scribes have the same bytes', () => {
    const others = Array.from({ length: 3000 }, (_, number) => String(number));
    const { next } = freeze(new Slicer(), [pieceOf('a'), pieceOf('b')], packed(...others, 'b'));
    assert.deepEqual(contentOf(next()), ['a', null]);
  });

  test('ends a slice when its time is up, and releases the state with the last slice', () => {
    const { next, release } = freeze(new Slicer(), [pieceOf('a'), pieceOf('b')]);
    assert.deepEqual([contentOf(next(0)), contentOf(next(0)), release.callCount()], [['a'], ['b'], 0]);
    assert.equal((next(0) as Slice).isLast, true);
    assert.deepEqual([next().kind, release.callCount()], ['interrupted', 1]);
  });

  test('ends a slice when it is full', () => {
    const pieces = ['a', 'b', 'c'].map((letter) => pieceOf(letter.repeat(300_000)));
    const { next } = freeze(new Slicer(), pieces);
    assert.deepEqual([contentOf(next()).length, contentOf(next()).length], [2, 1]);
  });

  test('reports a piece whose bytes have changed behind the back of its store', () => {
    const slicer = new Slicer();
    let changes = 0;
    const piece = { bytes: () => Uint8Array.of(changes++) };
    freeze(slicer, [piece]).next();
    const { next, release } = freeze(slicer, [piece]);
    assert.deepEqual([next().kind, release.callCount()], ['faulty', 1]);
  });

  test('does not blame the state for a failed allocation', () => {
    const bytes = (): never => {
      throw new RangeError('Array buffer allocation failed');
    };
    assert.equal(freeze(new Slicer(), [{ bytes }]).next().kind, 'noMemory');
  });
});

describe('a frozen state in a thread', () => {
  const module = new URL('./machines/tally.js', import.meta.url);
  const TALLY = { name: 'tally', version: 1, module };

  test('gives the snapshot of its moment, although commands are applied between its slices', async () => {
    const host = await startHost(TALLY);
    await host.apply([batch(1, 'a', 'b')]);
    const blocks: Uint8Array[] = [];
    for await (const block of host.snapshot()) blocks.push(block);
    const expected = [...new PieceReader(blocks).rest()].map((piece) => Buffer.from(piece).toString('latin1'));
    const frozen = (await host.freeze(NO_HASHES)) as FrozenLiveState;
    const found: (string | null)[] = [];
    for (let isLast = false; !isLast; ) {
      await host.apply([batch(host.appliedIndex + 1, 'b')]);
      const slice = await frozen.slice(0);
      found.push(...contentOf(slice));
      isLast = (slice as Slice).isLast;
    }
    assert.equal(frozen.index, 2);
    assert.deepEqual(found, expected.with(expected.indexOf('snapshot'), 'freeze'));
  });

  test('is released by a code upgrade, which passes on the live state', async () => {
    const host = await startHost(TALLY);
    await host.apply([batch(1, 'a')]);
    const frozen = (await host.freeze(NO_HASHES)) as FrozenLiveState;
    await host.apply([batch(2, 'a')]);
    await host.replace(host.code, 3);
    assert.equal((await frozen.slice(FOR_EVER)).kind, 'interrupted');
    assert.deepEqual([await read(host, 'a'), host.canFreeze], ['2', true]);
  });

  test("is never asked of a user's state machine, whatever methods it has", async () => {
    const host = await startHost({ module });
    assert.deepEqual([host.canFreeze, await host.freeze(NO_HASHES)], [false, null]);
  });
});
