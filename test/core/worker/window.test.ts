/** Tests how much a leader sends to a follower before the follower answers, and which batches the leader keeps. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import type { WorkerEffects } from '../../../src/core/effects.ts';
import { VolatileLog } from '../../../src/core/worker/log.ts';
import { at, Bench, batch, sent } from './bench.ts';

const BATCH_BYTES = 100;
const LAST_INDEX = 41;

test('a head counts with its body, so that a learner keeps no more batches than a leader', () => {
  const log = new VolatileLog(at(0, 0), 0);
  const place = { dataBlob: 1, offset: 0, length: 992 };
  for (let index = 1; index <= 10; index++) log.append({ ...batch(index, 1), place });
  log.applied(10, 0, 3000);
  assert.deepEqual(log.base, at(7, 1));
});

test('a leader doubles the messages in flight to a lagging follower with each answer, up to the window', () => {
  const roomy = { windowBytes: 1 << 20, maxUnappliedBytes: 1 << 20, maxInflightMessages: 64 };
  const leader = new Bench(0, {
    ...roomy,
    maxAppendBytes: BATCH_BYTES,
    firstInflightBytes: BATCH_BYTES,
    maxInflightBytes: 8 * BATCH_BYTES,
  });
  leader.lead();
  for (let index = 2; index <= LAST_INDEX; index++)
    leader.core.step(
      { kind: 'propose', batch: { ...batch(index, 1), bytes: new Uint8Array(BATCH_BYTES) } },
      leader.now,
    );
  leader.receive('worker:v1', { kind: 'follow', tail: at(1, 1) });

  const counts: number[] = [];
  for (let held = 1; counts.length < 6; held += counts.at(-1)!)
    counts.push(sent(leader.acknowledge('worker:v1', at(held, 1)), 'append').length);
  assert.deepEqual(counts, [1, 2, 4, 8, 8, 8]);
});

/**
 * Applies ten batches of 100 KB, which end at entry 11, while scribe c holds the log up to `heldByThird`. Returns the
 * kinds of messages sent to a new learner whose log ends at entry 3.
 */
function offeredAfter(heldByThird: number): string[] {
  const roomy = 1 << 24;
  const leader = new Bench(0, { windowBytes: roomy, maxUnappliedBytes: roomy, maxInflightBytes: roomy });
  leader.lead();
  for (let index = 2; index <= 11; index++)
    leader.core.step({ kind: 'propose', batch: { ...batch(index, 1), bytes: new Uint8Array(100_000) } }, leader.now);
  leader.acknowledge('scribe:a', at(11, 1));
  leader.acknowledge('scribe:b', at(11, 1));
  leader.acknowledge('scribe:c', at(heldByThird, 1));
  leader.core.step({ kind: 'applied', index: 11 }, leader.now);
  return leader.receive('worker:v1', { kind: 'follow', tail: at(3, 1) }).sends.map(({ message }) => message.kind);
}

test('R16: a leader keeps applied batches only as long as a follower lacks them', () => {
  assert.deepEqual(offeredAfter(3), ['append']);
  assert.equal(offeredAfter(4).at(-1), 'fetch');
});

test('R16: a scribe that has fetched what it was told gets appends again, although the window has moved on', () => {
  const roomy = 1 << 24;
  const leader = new Bench(0, { windowBytes: 10 * BATCH_BYTES, maxUnappliedBytes: roomy, maxInflightBytes: roomy });
  leader.lead();
  let tail = 1;
  let upTo = at(0, 0);
  const toThird = ({ sends }: WorkerEffects) => {
    const messages = sends.filter(({ to }) => to === 'scribe:c').map(({ message }) => message);
    for (const message of messages) if (message.kind === 'fetch') upTo = message.upTo;
    return messages;
  };
  const write = (batches: number): void => {
    for (let count = 0; count < batches; count++) {
      const next = { ...batch(++tail, 1), bytes: new Uint8Array(BATCH_BYTES) };
      toThird(leader.core.step({ kind: 'propose', batch: next }, leader.now));
      for (const scribe of ['scribe:a', 'scribe:b'] as const) leader.acknowledge(scribe, at(tail, 1));
      leader.core.step({ kind: 'applied', index: tail }, leader.now);
    }
  };
  leader.core.step({ kind: 'linkDown', from: 'scribe:c' }, leader.now);
  write(40);
  const peer = { role: 'scribe', storageUuid: 'c', scribeId: 'c' } as const;
  toThird(leader.core.step({ kind: 'linkUp', from: 'scribe:c', peer }, leader.now));
  write(3);
  const messages = toThird(leader.acknowledge('scribe:c', upTo));
  assert.deepEqual(new Set(messages.map(({ kind }) => kind)), new Set(['append']));
});
