/** The batches of a leader. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import type { Batch } from '../../../src/core/types.ts';
import { proposalLimits } from '../../../src/node/worker/proposals/batch-limits.ts';
import { BatchMemory } from '../../../src/node/worker/proposals/batch-memory.ts';
import { Outcomes, type Proposal, Proposals } from '../../../src/node/worker/proposals/proposals.ts';
import { ENTRY_HEADER_BYTES } from '../../../src/wire/batch/entries.ts';
import { encodeResults } from '../../../src/wire/results.ts';

// The limits of a leader's batches: what users may set, and that a change takes effect at once.

test('limits of batches have defaults and bounds', () => {
  const { baseBatchBytes, maxBatchBytes, maxBatchesInFlight } = proposalLimits({ maxBatchesInFlight: undefined });
  assert.deepEqual([baseBatchBytes, maxBatchBytes, maxBatchesInFlight], [131_072, 1_048_576, 32]);
  assert.equal(proposalLimits({ maxBatchBytes: 4096 }).maxBatchBytes, 4096);
  for (const limits of [{ maxBatchBytes: 4095 }, { maxBatchBytes: 2 ** 20 + 1 }, { maxBatchBytes: Number.NaN }])
    assert.throws(() => proposalLimits(limits), { code: 'BAD_OPTION' });
  for (const maxBatchesInFlight of [0, 65, 1.5])
    assert.throws(() => proposalLimits({ maxBatchesInFlight }), { code: 'BAD_OPTION' });
});

test('a changed limit applies to the batch that forms', () => {
  const limits = { ...proposalLimits({}) };
  const proposals = new Proposals(limits);
  const command = Buffer.alloc(5000);
  const proposal: Proposal = {
    count: 1,
    bytes: command.length,
    evenIfFull: false,
    timeoutMillis: 0,
    write: (writer) => writer.append(command),
    settle: () => assert.fail('nothing was committed'),
  };
  proposals.add(proposal, { now: () => 0 });
  assert.equal(proposals.waiting, 'some');
  Object.assign(limits, proposalLimits({ maxBatchBytes: 4096 }));
  assert.equal(proposals.waiting, 'full');
});

const KIBIBYTE = 1024;

/** Proposes `count` commands of 1 KiB at once. */
function propose(proposals: Proposals, count: number): void {
  const command = Buffer.alloc(KIBIBYTE - ENTRY_HEADER_BYTES);
  const write: Proposal['write'] = (writer) => writer.append(command);
  for (let made = 0; made < count; made += 1)
    proposals.add(
      { count: 1, bytes: KIBIBYTE, evenIfFull: false, timeoutMillis: 0, write, settle() {} },
      { now: () => 0 },
    );
}

/** Proposes `count` commands, and has each answered with `resultBytes`. Returns the KiB of each batch. */
function round(proposals: Proposals, count: number, resultBytes = 0): number[] {
  propose(proposals, count);
  const batches: Batch[] = [];
  for (let index = 1; proposals.waiting !== 'none'; index += batches.at(-1)!.count)
    batches.push(proposals.seal(1, index, 0, 0).batch);
  for (const batch of batches) {
    proposals.committed(batch, 0);
    proposals.applied(
      batch,
      encodeResults(new Array(batch.count).fill({ failed: false, bytes: Buffer.alloc(resultBytes) })),
    );
  }
  return batches.map((batch) => batch.count);
}

test('batches grow to a third of the load and to 1 MiB at most, and shrink again', () => {
  const proposals = new Proposals(proposalLimits({}, 8));
  const settled = (count: number): number[] => {
    round(proposals, count);
    return round(proposals, count);
  };
  assert.deepEqual(settled(300), [128, 128, 44]);
  assert.deepEqual(settled(1500), [500, 500, 500]);
  assert.deepEqual(settled(4096), [1024, 1024, 1024, 1024]);
  assert.deepEqual(settled(300), [128, 128, 44]);
});

test('batches do not grow if their size is set, or if their results are large', () => {
  const fixed = new Proposals(proposalLimits({ maxBatchBytes: 128 * KIBIBYTE }));
  round(fixed, 1500);
  assert.equal(Math.max(...round(fixed, 1500)), 128);
  const talkative = new Proposals(proposalLimits({}));
  round(talkative, 1500, 40 * KIBIBYTE);
  assert.equal(Math.max(...round(talkative, 1500)), 128);
});

test('on two processors, batches grow to half of the load', () => {
  const proposals = new Proposals(proposalLimits({}, 2));
  round(proposals, 1500);
  assert.deepEqual(round(proposals, 1500), [750, 750]);
});

test('under the heaviest load, a batch that is not full waits for those before it, and no longer', () => {
  const proposals = new Proposals(proposalLimits({}, 2));
  round(proposals, 2500);
  propose(proposals, 2500);
  const sent = [1, 1025].map((index) => {
    assert.equal(proposals.isHeldBack, false, 'a full batch never waits');
    return proposals.seal(1, index, 0, 0).batch;
  });
  for (const batch of sent) {
    assert.equal(proposals.isHeldBack, true);
    proposals.committed(batch, 0);
  }
  assert.deepEqual([proposals.waiting, proposals.isHeldBack], ['some', false]);
});

test('under a lighter load, or with a fixed size, it leaves at once', () => {
  for (const [limits, count] of [
    [{}, 1500],
    [{ maxBatchBytes: 1024 * KIBIBYTE }, 2500],
  ] as const) {
    const proposals = new Proposals(proposalLimits(limits, 2));
    round(proposals, count);
    propose(proposals, count);
    for (let index = 1; proposals.waiting !== 'none'; ) index += proposals.seal(1, index, 0, 0).batch.count;
    propose(proposals, 1);
    assert.equal(proposals.isHeldBack, false);
  }
});

test('a batch that has no space for another proposal like its last one is full', () => {
  const states = [60, 70].map((kibibytes) => {
    const proposals = new Proposals(proposalLimits({}));
    const command = Buffer.alloc(kibibytes * KIBIBYTE);
    const write: Proposal['write'] = (writer) => writer.append(command);
    const bytes = ENTRY_HEADER_BYTES + command.length;
    proposals.add({ count: 1, bytes, evenIfFull: false, timeoutMillis: 0, write, settle() {} }, { now: () => 0 });
    return proposals.waiting;
  });
  assert.deepEqual(states, ['some', 'full']);
});

// The memory of a batch is written again only when nobody can read it any more.

const COMMAND = Buffer.alloc(10_000);
const PROPOSAL: Proposal = {
  count: 1,
  bytes: 4 + COMMAND.length,
  evenIfFull: false,
  timeoutMillis: 0,
  write: (writer) => writer.append(COMMAND),
  settle() {},
};

/** Whether the second batch lies in the memory of the first. */
function isReused({ isApplied = true, base = 1, isAllSent = true, linkEnds = false }): boolean {
  const memory = new BatchMemory(() => isAllSent);
  const proposals = new Proposals(proposalLimits({}), new Outcomes(), memory);
  const seal = (index: number) => {
    proposals.add(PROPOSAL, { now: () => 0 });
    return proposals.seal(1, index, 0, 0).batch;
  };
  const first = seal(1);
  if (linkEnds) memory.linkEnded();
  proposals.committed(first, 0);
  if (isApplied) proposals.applied(first, encodeResults([{ failed: false, bytes: Buffer.alloc(0) }]));
  memory.reclaim(base);
  return seal(2).bytes.buffer === first.bytes.buffer;
}

test('the memory of a batch is reused once it is applied, has left the log, and is in no queue', () => {
  assert.equal(isReused({}), true);
  for (const reader of [{ isApplied: false }, { base: 0 }, { isAllSent: false }, { linkEnds: true }])
    assert.equal(isReused(reader), false, JSON.stringify(reader));
});
