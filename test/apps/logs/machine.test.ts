/** Tests the state machine of named logs: against a model made of lists, across snapshots, and with malformed input. */
import assert from 'node:assert/strict';
import crypto from 'node:crypto';
import { syncBuiltinESMExports } from 'node:module';
import { mock, test } from 'node:test';
import type { AppendOptions, NamedLog } from '../../../src/apps/logs/client/named-log.ts';
import { encodeOperation, OPERATION } from '../../../src/apps/logs/format/operations.ts';
import { fc } from '../../harness/property.ts';
import { LocalLogs } from './local-logs.ts';

// Two clients must choose the same ids for their lanes, or the snapshots of their logs could not be compared.
mock.method(crypto, 'randomBytes', (bytes: number) => Buffer.alloc(bytes, 1));
syncBuiltinESMExports();

const NAMES = ['a', 'b', 'c'] as const;

/** The model of one log. */
interface Expected {
  firstIndex: number;
  records: { readonly size: number; readonly timestampMillis: number }[];
  fence: number;
}

const nextOf = ({ firstIndex, records }: Expected): number => firstIndex + records.length;

async function assertHas(log: NamedLog, expected: Expected, since: number): Promise<void> {
  const { firstIndex, lastIndex, fence } = await log.status();
  assert.deepEqual([firstIndex, lastIndex + 1, fence], [expected.firstIndex, nextOf(expected), expected.fence]);
  const all = expected.records.map((record, position) => ({ index: firstIndex + position, ...record }));
  const found = [];
  for await (const { index, timestampMillis, bytes } of log.read({ since })) {
    assert.ok(bytes.every((byte) => byte === bytes.length % 256));
    found.push({ index, size: bytes.length, timestampMillis });
  }
  const wanted = all.filter(({ timestampMillis }) => timestampMillis >= since);
  assert.deepEqual(found, wanted);
}

const step = fc.record({
  kind: fc.constantFrom(
    'append',
    'append',
    'append',
    'acquire',
    'truncatePrefix',
    'delete',
    'setCursor',
    'restart',
    'wait',
  ),
  name: fc.constantFrom(...NAMES),
  sizes: fc.array(fc.oneof(fc.nat(300), fc.nat(70_000)), { minLength: 1, maxLength: 5 }),
  number: fc.nat(12),
});

test('logs match a model under random operations, whether or not they restart from snapshots', async () => {
  await fc.assert(
    fc.asyncProperty(fc.array(step, { maxLength: 60 }), async (steps) => {
      const sites = [new LocalLogs(), new LocalLogs()] as const;
      const all: Record<string, Expected> = {};
      for (const name of NAMES) all[name] = { firstIndex: 1, records: [], fence: 0 };
      for (const { kind, name, sizes, number } of steps) {
        const expected = all[name] as Expected;
        const nextIndex = nextOf(expected);
        const onBoth = async <Result>(call: (log: NamedLog) => Promise<Result>): Promise<Result> => {
          const result = await call(sites[0].logs.log(name));
          const other = await call(sites[1].logs.log(name));
          assert.deepEqual(result, other);
          return result;
        };
        const timestampMillis = sites[0].now;
        const { fence } = expected;
        if (kind === 'restart') sites[0].restart();
        else if (kind === 'wait') for (const site of sites) site.now += number;
        else if (kind === 'setCursor') await onBoth((log) => log.setCursor(`reader-${number % 3}`, number, { fence }));
        else if (kind === 'acquire') expected.fence = await onBoth((log) => log.acquire());
        else if (kind === 'delete') {
          await onBoth((log) => log.delete({ fence }));
          all[name] = { firstIndex: 1, records: [], fence: 0 };
        } else if (kind === 'truncatePrefix') {
          await onBoth((log) =>
            log.truncatePrefix(Math.min(expected.firstIndex + number, nextIndex - 1), { fence, dropUnread: true }),
          );
          const dropped = expected.records.splice(0, number + 1);
          expected.firstIndex += dropped.length;
        } else {
          const options: AppendOptions = { fence, ...(number % 2 === 0 ? {} : { at: nextIndex }) };
          const records = sizes.map((size) => Buffer.alloc(size, size));
          assert.equal(await onBoth((log) => log.appendBatch(records, options)), nextIndex);
          expected.records.push(...sizes.map((size) => ({ size, timestampMillis })));
        }
        await assertHas(sites[0].logs.log(name), all[name] as Expected, timestampMillis - number);
      }
      assert.ok(sites[0].snapshot().equals(sites[1].snapshot()));
    }),
    { numRuns: 50 },
  );
});

test('a malformed command changes nothing', () => {
  const operation = (log: string): Uint8Array =>
    encodeOperation({ kind: OPERATION.append, log, at: 0, fence: 0, cursor: null, records: [Buffer.from('record')] });
  const whole = Buffer.concat([operation('a'), operation('b')]);
  fc.assert(
    fc.property(fc.nat(whole.length - 1), fc.nat(255), fc.uint8Array({ maxLength: 40 }), (at, byte, any) => {
      const local = new LocalLogs();
      const before = local.snapshot();
      const changed = Buffer.from(whole);
      changed[at] = byte;
      for (const command of [any, whole.subarray(0, at), changed]) {
        let isRefused = false;
        try {
          local.apply(command);
        } catch {
          isRefused = true;
        }
        if (!isRefused) return;
        assert.ok(local.snapshot().equals(before));
      }
    }),
  );
});

test('a restart does not change the extents into which an out-of-line value turns a tail', async () => {
  const stateOf = async (isRestored: boolean): Promise<Buffer> => {
    const local = new LocalLogs();
    const log = local.logs.log('a');
    for (let index = 1; index <= 600; index++) {
      await log.append(Buffer.alloc(1000));
      if (index === 60) await log.truncatePrefix(5);
      if (index === 60 && isRestored) local.restart();
    }
    await log.append(Buffer.alloc(20_000));
    return local.snapshot();
  };
  assert.ok((await stateOf(true)).equals(await stateOf(false)));
});

test('an out-of-line value is refused unless it holds exactly the records that its append declares', () => {
  const record = Buffer.concat([Buffer.of(1), Buffer.alloc(11), Buffer.from('x')]);
  const append = (outOfLineValue: Uint8Array, isJson = false, count = 1) => {
    const records = { offset: 0, isJson, runs: [{ count, bytes: 13 * count }] };
    return new LocalLogs().apply(
      encodeOperation({ kind: OPERATION.append, log: 'a', fence: 0, at: 0, cursor: null, records }),
      outOfLineValue,
    );
  };
  append(record);
  assert.throws(() => append(record, true), /not JSON/);
  assert.throws(() => append(record.with(0, 0)), /do not have the declared size/);
  assert.throws(() => append(record.with(0, 2)), /do not have the declared size/);
  assert.throws(() => append(record.with(5, 1)), /must have the time 0/);
  assert.throws(() => append(Buffer.concat([record, record])), /extra bytes after its last record/);
});
