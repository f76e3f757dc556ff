/** Writing and reading an object while some of the scribes are stalled, full, lying or refusing. */
import assert from 'node:assert/strict';
import { describe, test } from 'node:test';
import { type ErrorCode, ScriptoriumError } from '../../../src/base/errors.ts';
import type { ScribeMember } from '../../../src/core/types.ts';
import { checkAbsence, listObjects, ObjectReader, ObjectWriter, storageOf } from '../../../src/net/rpc/objects.ts';
import type { ObjectAnswer, ObjectCall } from '../../../src/wire/object-protocol.ts';
import { type Descriptor, idOf } from '../../../src/wire/objects.ts';
import { blocksNamed, collect, sumsOf } from '../../storage/objects.ts';

const BLOCKS = blocksNamed('the bundle', 60);
const PARTS = [...BLOCKS, sumsOf(BLOCKS).table];
const DESCRIPTOR: Descriptor = { kind: 'bundle', ...sumsOf(BLOCKS).totals, meta: Uint8Array.of(1) };
const ID = idOf(DESCRIPTOR);

/** Answers in place of a healthy scribe, unless it returns undefined. */
type Fault = (call: ObjectCall) => Promise<ObjectAnswer> | undefined;

function scribe(fault?: Fault) {
  const made = {
    address: 'scribe',
    calls: [] as ObjectCall[],
    isClosed: false,
    close: (): void => {
      made.isClosed = true;
    },
    call: async (call: ObjectCall): Promise<ObjectAnswer> => {
      made.calls.push(call);
      await new Promise(setImmediate);
      return (await fault?.(call)) ?? healthy(call);
    },
  };
  return made;
}

function healthy(call: ObjectCall): ObjectAnswer {
  if (call.kind === 'describeObject') return { kind: 'objectDescription', descriptor: DESCRIPTOR };
  if (call.kind === 'readBlock') return { kind: 'objectBlock', bytes: PARTS[call.block]! };
  return call.kind === 'listObjects' ? { kind: 'objectList', objects: [] } : { kind: 'objectStored' };
}

const refusing =
  (code: ErrorCode): Fault =>
  () =>
    Promise.reject(new ScriptoriumError(code, `refused with ${code}`));
const stalled: Fault = (call) => ('block' in call ? new Promise(() => {}) : undefined);
const lying =
  (isWrong: (block: number) => boolean): Fault =>
  (call) =>
    call.kind === 'readBlock' && isWrong(call.block)
      ? Promise.resolve({ kind: 'objectBlock', bytes: Buffer.from('lie') })
      : undefined;

async function write(scribes: readonly ReturnType<typeof scribe>[]): Promise<void> {
  const writer = new ObjectWriter(scribes, 2);
  for (const block of BLOCKS) await writer.write(block);
  await writer.complete(DESCRIPTOR);
}

const read = async (scribes: readonly ReturnType<typeof scribe>[]): Promise<Buffer[]> =>
  await collect((await ObjectReader.open(scribes, ID)).blocks());

describe('writing an object', () => {
  for (const [name, fault] of Object.entries({ stalled, full: refusing('NO_SPACE') }))
    test(`leaves a ${name} scribe behind`, async () => {
      const [sick, ...others] = [scribe(fault), scribe(), scribe()];
      await write([sick, ...others]);
      assert.ok(sick.isClosed && sick.calls.length <= 2);
      for (const { calls } of others)
        assert.deepEqual(
          calls.map((call) => ('block' in call ? call.block : call.kind)),
          [...BLOCKS.keys(), 'completeObject'],
        );
    });

  test('fails without a quorum, also at the very end, and says why', async () => {
    const late: Fault = (call) => (call.kind === 'completeObject' ? refusing('NO_SPACE')(call) : undefined);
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
    const asked = scribes.map(({ calls }) => calls.filter(({ kind }) => kind === 'readBlock').length);
    assert.ok(asked.filter((count) => count > 0).length > 1, String(asked));
  });

  test('does not wait for a stalled scribe', async () => {
    assert.deepEqual(await read([scribe(stalled), scribe()]), BLOCKS);
  });

  test('takes each block from a scribe that has it right, though none has all', async () => {
    assert.deepEqual(await read([0, 1, 2].map((good) => scribe(lying((block) => block % 3 !== good)))), BLOCKS);
  });

  test('yields no wrong block, table or descriptor', async () => {
    const other = { kind: 'objectDescription', descriptor: { ...DESCRIPTOR, meta: Uint8Array.of(2) } } as const;
    const misdescribing: Fault = ({ kind }) => (kind === 'describeObject' ? Promise.resolve(other) : undefined);
    for (const fault of [lying((block) => block === 7), lying((block) => block === BLOCKS.length), misdescribing])
      await assert.rejects(read([scribe(fault), scribe(refusing('RANGE_GONE'))]), { code: 'CORRUPT' });
  });

  test('says that there is none only if every scribe says so', async () => {
    for (const code of ['RANGE_GONE', 'FORBIDDEN', 'UNREACHABLE'] as const)
      await assert.rejects(read([scribe(refusing('RANGE_GONE')), scribe(refusing(code))]), { code });
  });
});

test('an empty list of a minority does not mean that there is nothing', async () => {
  checkAbsence(await listObjects([scribe(), scribe(), scribe(refusing('UNREACHABLE'))]));
  const listings = await listObjects([scribe(), scribe(refusing('FORBIDDEN')), scribe(refusing('UNREACHABLE'))]);
  assert.throws(() => checkAbsence(listings), { code: 'FORBIDDEN' });
});
