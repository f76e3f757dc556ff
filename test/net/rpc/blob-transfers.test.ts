/** Tests writing and reading a blob on fake scribes, some of which stall, are full, refuse or return wrong bytes. */
import assert from 'node:assert/strict';
import { describe, test } from 'node:test';
import { pause } from '../../../src/base/clock.ts';
import { type ErrorCode, ScriptoriumError } from '../../../src/base/errors.ts';
import type { ScribeMember } from '../../../src/core/types.ts';
import { writeBlob } from '../../../src/net/rpc/blobs.ts';
import { answersForAbsence, blocksOf, describeObject, searchObjects, storageOf } from '../../../src/net/rpc/objects.ts';
import { encodePiece, encodePieces, partOf, pieceIn, summed } from '../../../src/wire/blob.ts';
import type { BlobAnswer, BlobCall } from '../../../src/wire/blob-protocol.ts';
import { type Descriptor, idOf } from '../../../src/wire/objects.ts';
import { blocksNamed, collect, sumsOf } from '../../storage/objects.ts';

const BLOCKS = blocksNamed('the bundle', 60);
const PIECES = BLOCKS.flatMap((block) => [...encodePieces([block])]);
const pieceAt = ({ block, blocks }: { block: number; blocks: number }): Uint8Array =>
  encodePiece(partOf(pieceIn(PIECES[block >> 6]!), block % 64, blocks));
const DESCRIPTOR: Descriptor = { kind: 'bundle', ...sumsOf(BLOCKS).totals, meta: Uint8Array.of(1) };
const ID = idOf(DESCRIPTOR);
const ANY = (): boolean => true;

/** Answers in place of a healthy scribe, unless it returns undefined. */
type Fault = (call: BlobCall) => Promise<BlobAnswer> | undefined;

function scribe(fault?: Fault) {
  const made = {
    address: 'scribe',
    calls: [] as BlobCall[],
    call: async (call: BlobCall): Promise<BlobAnswer> => {
      made.calls.push(call);
      await new Promise(setImmediate);
      return (await fault?.(call)) ?? healthy(call);
    },
  };
  return made;
}

function healthy(call: BlobCall): BlobAnswer {
  if (call.kind === 'describeObject') return { kind: 'objectDescription', descriptor: DESCRIPTOR };
  if (call.kind === 'readBlob') return { kind: 'blobPiece', piece: pieceAt(call) };
  return call.kind === 'listObjects' ? { kind: 'objectList', objects: [] } : { kind: 'noted' };
}

const refusing =
  (code: ErrorCode): Fault =>
  () =>
    Promise.reject(new ScriptoriumError(code, `refused with ${code}`));
const stalled: Fault = (call) => ('block' in call ? new Promise(() => {}) : undefined);
const lying =
  (isWrong: (block: number) => boolean): Fault =>
  (call) =>
    call.kind === 'readBlob' && isWrong(call.block >> 6)
      ? Promise.resolve({ kind: 'blobPiece', piece: pieceAt(call).fill(0, 0, 1) })
      : undefined;

async function write(scribes: readonly ReturnType<typeof scribe>[]): Promise<void> {
  await writeBlob(scribes, 2, { kind: 'bundle' }, PIECES, () => DESCRIPTOR);
}

const read = async (scribes: readonly ReturnType<typeof scribe>[]): Promise<Buffer[]> =>
  await collect(blocksOf(scribes, ID, await describeObject(scribes, ID)));

describe('writing an object', () => {
  test("gives a piece's memory back only when the slowest scribe has got the piece", async () => {
    let resume!: () => void;
    const resumed = new Promise<undefined>((resolve) => (resume = () => resolve(undefined)));
    const slow = scribe((call) => ('block' in call ? resumed.then(() => healthy(call)) : undefined));
    const pieces = [...PIECES].slice(0, 4);
    const given: Uint8Array[] = [];
    let allGiven!: () => void;
    const ended = new Promise<void>((resolve) => (allGiven = resolve));
    const sent = (piece: Uint8Array): void => void (given.push(piece) === pieces.length && allGiven());
    await writeBlob([slow, scribe(), scribe()], 2, { kind: 'bundle' }, pieces, () => DESCRIPTOR, undefined, sent);
    assert.equal(given.length, 0);
    resume();
    await ended;
    assert.ok(given.every((piece, position) => piece === pieces[position]));
  });

  for (const [name, fault] of Object.entries({ stalled, full: refusing('NO_SPACE') }))
    test(`succeeds without a ${name} scribe`, async () => {
      const [sick, ...others] = [scribe(fault), scribe(), scribe()];
      await write([sick, ...others]);
      assert.ok(sick.calls.length <= 3);
      for (const { calls } of others)
        assert.deepEqual(
          calls.map((call) => ('block' in call ? call.block >> 6 : call.kind)),
          ['beginBlob', ...BLOCKS.keys(), 'completeBlob'],
        );
    });

  test("fails with the scribes' errors when the quorum is lost, even at the last call", async () => {
    const late: Fault = (call) => (call.kind === 'completeBlob' ? refusing('NO_SPACE')(call) : undefined);
    for (const fault of [refusing('NO_SPACE'), late])
      await assert.rejects(write([scribe(), scribe(refusing('UNREACHABLE')), scribe(fault)]), {
        code: 'NO_SPACE',
        message: /2 of 3 scribes.*UNREACHABLE.*NO_SPACE/,
      });
  });

  test('needs a commit quorum of both sets while the members change', () => {
    const set = (names: string) => ({
      scribes: [...names].map((name): ScribeMember => ({ scribeId: name, storageUuid: name, address: name })),
    });
    assert.deepEqual(storageOf({ ...set('abc'), target: set('abd') }), { scribes: [...'abc'], quorum: 2 });
    assert.deepEqual(storageOf({ ...set('abd'), outgoing: set('abc') }), { scribes: [...'abdc'], quorum: 3 });
  });
});

describe('reading an object', () => {
  test('shares the blocks among the scribes', async () => {
    const scribes = [scribe(), scribe(), scribe()];
    assert.deepEqual(await read(scribes), BLOCKS);
    const asked = scribes.map(({ calls }) => calls.filter(({ kind }) => kind === 'readBlob').length);
    assert.ok(asked.filter((count) => count > 0).length > 1, String(asked));
  });

  test('does not wait for a stalled scribe', async () => {
    assert.deepEqual(await read([scribe(stalled), scribe()]), BLOCKS);
  });

  test('succeeds when each block is intact on some scribe, though no scribe has all blocks intact', async () => {
    assert.deepEqual(await read([0, 1, 2].map((good) => scribe(lying((block) => block % 3 !== good)))), BLOCKS);
  });

  test('fails with CORRUPT when the only copy has a wrong block or descriptor', async () => {
    const other = { kind: 'objectDescription', descriptor: { ...DESCRIPTOR, meta: Uint8Array.of(2) } } as const;
    const misdescribing: Fault = ({ kind }) => (kind === 'describeObject' ? Promise.resolve(other) : undefined);
    for (const fault of [lying((block) => block === 7), misdescribing])
      await assert.rejects(read([scribe(fault), scribe(refusing('RANGE_GONE'))]), { code: 'CORRUPT' });
  });

  test('rejects forged bytes with valid checksums until a retry picks the intact copy', async () => {
    const forging: Fault = (call) =>
      call.kind === 'readBlob'
        ? Promise.resolve({ kind: 'blobPiece', piece: encodePiece(summed(pieceIn(pieceAt(call)).data.fill(0, 0, 1))) })
        : undefined;
    const scribes = [scribe(forging), scribe(refusing('RANGE_GONE')), scribe()];
    for (let attempt = 0; attempt < 3; attempt++) await assert.rejects(read(scribes), { code: 'CORRUPT' });
    assert.deepEqual(await read(scribes), BLOCKS);
  });

  test('fails with RANGE_GONE only if every scribe reports that the object is gone', async () => {
    for (const code of ['RANGE_GONE', 'FORBIDDEN', 'UNREACHABLE'] as const)
      await assert.rejects(read([scribe(refusing('RANGE_GONE')), scribe(refusing(code))]), { code });
  });
});

test('empty listings from a minority of scribes do not show that an object is absent', async () => {
  await searchObjects([scribe(), scribe(), scribe(refusing('UNREACHABLE'))], ANY);
  const minority = [scribe(), scribe(refusing('FORBIDDEN')), scribe(refusing('UNREACHABLE'))];
  await assert.rejects(searchObjects(minority, ANY), { code: 'FORBIDDEN' });
});

test('with a commit quorum of 2 of 5, only empty listings from four scribes show that an object is absent', async () => {
  const scribes = [...'abcde'].map((id) => ({ scribeId: id, storageUuid: id.repeat(32), address: `${id}:1` }));
  const minAnswers = answersForAbsence({ scribes, quorums: { commit: 2, vote: 4 } });
  const answering = (count: number) => scribes.map((_, at) => scribe(at < count ? undefined : refusing('UNREACHABLE')));
  await assert.rejects(searchObjects(answering(3), ANY, minAnswers), { code: 'UNREACHABLE' });
  await searchObjects(answering(4), ANY, minAnswers);
});

test('a listing waits for a slow scribe, although its former address refuses at once', async () => {
  const slow = scribe((call) => pause(400).then(() => healthy(call)));
  await searchObjects([scribe(refusing('UNREACHABLE')), slow], ANY);
});
