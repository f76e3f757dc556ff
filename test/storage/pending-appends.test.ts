/** Compares `PendingAppends`, a ring buffer of promises, with a plain array over random sequences of operations. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { type AppendOwner, PendingAppends } from '../../src/storage/tick-commit.ts';
import { fc } from '../harness/property.ts';

const step = fc.oneof(
  { weight: 5, arbitrary: fc.record({ kind: fc.constant('add' as const), by: fc.integer({ min: 0, max: 2 }) }) },
  { weight: 2, arbitrary: fc.record({ kind: fc.constant('resolve' as const), by: fc.nat(150) }) },
  { weight: 1, arbitrary: fc.record({ kind: fc.constant('abandon' as const), by: fc.nat(150) }) },
  { weight: 1, arbitrary: fc.record({ kind: fc.constant('reject' as const), by: fc.nat(5) }) },
);

test('PendingAppends settles every append once and in order, with its index or an error', async () => {
  await fc.assert(
    fc.asyncProperty(fc.array(step, { maxLength: 400 }), async (steps) => {
      const pending = new PendingAppends();
      const settled: string[] = [];
      const told: string[] = [];
      const expected: string[] = [];
      const durable: string[] = [];
      const owners = [0, 1, 2].map(
        (log): AppendOwner => ({ durableThrough: (index) => void told.push(`${log}:${index}`), refused() {} }),
      );
      const last = [0, 0, 0];
      /** The model: appends that are neither resolved nor rejected, in order of their place in the ring. */
      let waiting: { place: number; name: string; abandoned: boolean }[] = [];
      for (const { kind, by } of steps) {
        if (kind === 'add') {
          last[by] = (last[by] as number) + 1;
          const name = `${by}:${last[by]}`;
          waiting.push({ place: pending.place, name, abandoned: false });
          new Promise<number>((resolve) => pending.add(owners[by] as AppendOwner, last[by] as number, 1, resolve)).then(
            (index) => settled.push(`${by}:${index}`),
            (error: Error) => settled.push(`${error.message} ${name}`),
          );
          continue;
        }
        const first = waiting[0]?.place ?? pending.place;
        if (kind === 'resolve') {
          const before = Math.min(first + by, pending.place);
          pending.resolveBefore(before);
          const there = waiting.filter(({ place }) => place < before);
          durable.push(...there.map(({ name }) => name));
          expected.push(...there.filter(({ abandoned }) => !abandoned).map(({ name }) => name));
          waiting = waiting.filter(({ place }) => place >= before);
        } else if (kind === 'abandon') {
          const before = Math.min(first + by, pending.place);
          pending.abandonBefore(before, new Error('abandoned'));
          for (const append of waiting.filter(({ place, abandoned }) => place < before && !abandoned)) {
            expected.push(`abandoned ${append.name}`);
            append.abandoned = true;
          }
        } else {
          const from = pending.place - by;
          for (const { resolve } of pending.removeFrom(from)) resolve(Promise.reject(new Error('refused')));
          const refused = waiting.filter(({ place, abandoned }) => place >= from && !abandoned);
          expected.push(...refused.map(({ name }) => `refused ${name}`));
          waiting = waiting.filter(({ place }) => place < from);
        }
        await new Promise(setImmediate);
        assert.deepEqual(settled, expected);
        assert.deepEqual(told, durable);
      }
    }),
    { numRuns: 200 },
  );
});
