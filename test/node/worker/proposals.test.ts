/**
 * Tests the leader's queue of proposals: the outcome that each proposal gets across changes of leader (protocol §5,
 * C12), the sizes of batches, and the reuse of their memory.
 */

import assert from 'node:assert/strict';
import { test } from 'node:test';
import { ScriptoriumError } from '../../../src/base/errors.ts';
import type { Batch } from '../../../src/core/types.ts';
import { proposalLimits } from '../../../src/node/worker/proposals/batch-limits.ts';
import { BatchMemory } from '../../../src/node/worker/proposals/batch-memory.ts';
import { Outcomes, type Proposal, Proposals, type Settlement } from '../../../src/node/worker/proposals/proposals.ts';
import { encodeBatch } from '../../../src/wire/batch/batch.ts';
import { ENTRY_HEADER_BYTES, type EntryWriter, encodeEntry } from '../../../src/wire/batch/entries.ts';
import { encodeResults } from '../../../src/wire/results.ts';

const LIMITS = { baseBatchBytes: 1000, maxBatchBytes: 1000, stages: 3, maxBatchesInFlight: 8, maxQueuedBytes: 5000 };
const command = new Uint8Array([1, 2, 3]);
const CLOCK = { now: () => 0 };
const write = (writer: EntryWriter): void => writer.append(command);
const SMALL = { count: 1, bytes: 4 + command.length, evenIfFull: false, timeoutMillis: 0, write };

function propose(proposals: Proposals, settled: Settlement[]): void {
  proposals.add({ ...SMALL, settle: (settlement: Settlement) => void settled.push(settlement) }, CLOCK);
}

const seal = (proposals: Proposals, term: number, firstIndex: number): Batch =>
  proposals.seal(term, firstIndex, 1, 0).batch;

/** One proposal, in a batch at index 10 of term 3. */
function inFlight(): { proposals: Proposals; settled: Settlement[] } {
  const proposals = new Proposals(LIMITS);
  const settled: Settlement[] = [];
  propose(proposals, settled);
  seal(proposals, 3, 10);
  return { proposals, settled };
}

const foreign = (term: number, firstIndex: number): Batch =>
  encodeBatch({ kind: 'command', term, firstIndex, timestampMillis: 1, count: 1, section: encodeEntry(command) });

const codes = (settled: readonly Settlement[]): (string | number)[] =>
  settled.map((settlement) => (settlement.kind === 'failed' ? settlement.error.code : settlement.firstIndex));

test('each proposal of a batch gets its own results', () => {
  const proposals = new Proposals(LIMITS);
  const first: Settlement[] = [];
  const second: Settlement[] = [];
  propose(proposals, first);
  propose(proposals, second);
  const batch = seal(proposals, 3, 10);
  assert.equal(batch.count, 2);
  proposals.committed(batch, 0);
  const results = ['a', 'bb'].map((text) => ({ failed: false, bytes: Buffer.from(text) }));
  proposals.applied(batch, encodeResults(results), 0);
  assert.deepEqual([codes(first), codes(second)], [[10], [11]]);
  const [settlement] = second;
  assert.ok(settlement?.kind === 'applied');
  assert.equal(Buffer.from(settlement.results.subarray(5)).toString(), 'bb');
});

test('C12 a truncated batch is not reported as superseded until another entry is committed at its index', () => {
  const { proposals, settled } = inFlight();
  proposals.truncated(10);
  assert.deepEqual(codes(settled), []);
  proposals.committed(foreign(3, 9), 0);
  assert.deepEqual(codes(settled), []);
  proposals.committed(foreign(5, 10), 0);
  assert.deepEqual(codes(settled), ['SUPERSEDED']);
});

test('C12 a truncated batch is superseded once an entry of a later term is committed at a lower index', () => {
  const { proposals, settled } = inFlight();
  proposals.truncated(10);
  proposals.committed(foreign(4, 9), 0);
  assert.deepEqual(codes(settled), ['SUPERSEDED']);
});

test('C12 a truncated batch is executed if a later leader brings it back', () => {
  const { proposals, settled } = inFlight();
  proposals.truncated(10);
  const again = foreign(3, 10); // the same entry, read back from a scribe
  proposals.committed(again, 0);
  proposals.applied(again, encodeResults([{ failed: false, bytes: new Uint8Array(0) }]), 0);
  assert.deepEqual(codes(settled), [10]);
});

test('C12 a leader elected again at the same index tells old and new proposals apart', () => {
  const proposals = new Proposals(LIMITS);
  const old: Settlement[] = [];
  const young: Settlement[] = [];
  propose(proposals, old);
  seal(proposals, 3, 10);
  proposals.truncated(10);
  propose(proposals, young);
  const batch = seal(proposals, 6, 10);
  proposals.committed(batch, 0);
  proposals.applied(batch, encodeResults([{ failed: false, bytes: new Uint8Array(0) }]), 0);
  assert.deepEqual([codes(old), codes(young)], [['SUPERSEDED'], [10]]);
});

test('abandoned proposals are reported as not executed if queued, and as unknown if in flight', () => {
  const { proposals, settled } = inFlight();
  propose(proposals, settled);
  proposals.abandon(() => new ScriptoriumError('LEADERSHIP_LOST', 'gone'));
  assert.deepEqual(codes(settled), ['NOT_LEADER', 'LEADERSHIP_LOST']);
  const outcomes = settled.map((settlement) => (settlement.kind === 'failed' ? settlement.error.outcome : 'executed'));
  assert.deepEqual(outcomes, ['not-executed', 'unknown']);
});

test('proposals beyond maxQueuedBytes are refused as overloaded, and taken again once a batch has left', () => {
  const proposals = new Proposals({ ...LIMITS, baseBatchBytes: 10, maxBatchBytes: 10, maxQueuedBytes: 15 });
  const settled: Settlement[] = [];
  for (let count = 0; count < 3; count++) propose(proposals, settled);
  assert.deepEqual(codes(settled), ['OVERLOADED']);
  assert.equal(proposals.waiting, 'full');
  seal(proposals, 1, 2);
  propose(proposals, settled);
  assert.deepEqual(codes(settled), ['OVERLOADED']);
});

test('a proposal that is retried from within its own refusal stays queued for the next leader', () => {
  const proposals = new Proposals(LIMITS);
  const again: Settlement[] = [];
  const refused: Settlement[] = [];
  const proposal = {
    ...SMALL,
    settle: (settlement: Settlement) => {
      refused.push(settlement);
      assert.ok(refused.length < 10, 'it is refused over and over');
      propose(proposals, again);
    },
  };
  proposals.add(proposal, CLOCK);
  proposals.refuseForming(() => new ScriptoriumError('NO_LEADER', 'nobody leads'));
  assert.deepEqual([codes(refused), codes(again)], [['NO_LEADER'], []]);
  assert.equal(proposals.waiting, 'some');
  const batch = seal(proposals, 3, 10);
  proposals.committed(batch, 0);
  proposals.applied(batch, encodeResults([{ failed: false, bytes: new Uint8Array(0) }]), 0);
  assert.deepEqual(codes(again), [10]);
});

test('commands overtake queued synthetic load, which takes neither their queue space nor their batch slots', () => {
  const proposals = new Proposals({ ...LIMITS, maxBatchesInFlight: 1, maxQueuedBytes: 4 * SMALL.bytes });
  const settled: Settlement[] = [];
  const fill = (): void =>
    proposals.add({ ...SMALL, isSynthetic: true, settle: (one) => void settled.push(one) }, CLOCK);
  fill();
  assert.equal(seal(proposals, 3, 10).kind, 'synthetic');
  for (let count = 0; count < 3; count++) fill();
  assert.ok(proposals.hasSpaceForCommand);
  propose(proposals, settled);
  propose(proposals, settled);
  assert.deepEqual(codes(settled), ['OVERLOADED']);
  const batches = [seal(proposals, 3, 11), seal(proposals, 3, 13)];
  assert.deepEqual(
    batches.map(({ kind, count }) => `${count} ${kind}`),
    ['2 command', '2 synthetic'],
  );
  assert.ok(!proposals.hasSpaceForCommand);
});

// The sizes of a leader's batches.

test('the limits of batches have defaults, and values out of range are refused', () => {
  const { baseBatchBytes, maxBatchBytes, maxBatchesInFlight } = proposalLimits({ maxBatchesInFlight: undefined });
  assert.deepEqual([baseBatchBytes, maxBatchBytes, maxBatchesInFlight], [131_072, 1_048_576, 32]);
  assert.equal(proposalLimits({ maxBatchBytes: 4096 }).maxBatchBytes, 4096);
  for (const limits of [{ maxBatchBytes: 4095 }, { maxBatchBytes: 2 ** 20 + 1 }, { maxBatchBytes: Number.NaN }])
    assert.throws(() => proposalLimits(limits), { code: 'BAD_OPTION' });
  for (const maxBatchesInFlight of [0, 65, 1.5])
    assert.throws(() => proposalLimits({ maxBatchesInFlight }), { code: 'BAD_OPTION' });
});

test('a changed limit applies to the batch that is being filled', () => {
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
function proposeSome(proposals: Proposals, count: number): void {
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
  proposeSome(proposals, count);
  const batches: Batch[] = [];
  for (let index = 1; proposals.waiting !== 'none'; index += batches.at(-1)!.count)
    batches.push(proposals.seal(1, index, 0, 0).batch);
  for (const batch of batches) {
    proposals.committed(batch, 0);
    proposals.applied(
      batch,
      encodeResults(new Array(batch.count).fill({ failed: false, bytes: Buffer.alloc(resultBytes) })),
      0,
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

test('under the heaviest load, a partial batch waits until the batches before it are committed', () => {
  const proposals = new Proposals(proposalLimits({}, 2));
  round(proposals, 2500);
  proposeSome(proposals, 2500);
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

test('under a lighter load, or with a fixed size, a partial batch is sent at once', () => {
  for (const [limits, count] of [
    [{}, 1500],
    [{ maxBatchBytes: 1024 * KIBIBYTE }, 2500],
  ] as const) {
    const proposals = new Proposals(proposalLimits(limits, 2));
    round(proposals, count);
    proposeSome(proposals, count);
    for (let index = 1; proposals.waiting !== 'none'; ) index += proposals.seal(1, index, 0, 0).batch.count;
    proposeSome(proposals, 1);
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

// The memory of a batch is reused only when nothing can read it any more.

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
  if (isApplied) proposals.applied(first, encodeResults([{ failed: false, bytes: Buffer.alloc(0) }]), 0);
  memory.reclaim(base);
  return seal(2).bytes.buffer === first.bytes.buffer;
}

test('the memory of a batch is reused once it is applied, has left the log, and is in no queue', () => {
  assert.equal(isReused({}), true);
  for (const reader of [{ isApplied: false }, { base: 0 }, { isAllSent: false }, { linkEnds: true }])
    assert.equal(isReused(reader), false, JSON.stringify(reader));
});

test('a proposal that writes fewer bytes than it declares leaves no bytes counted as queued', () => {
  const proposals = new Proposals(LIMITS);
  proposals.add({ ...SMALL, bytes: SMALL.bytes + 20, settle() {} }, CLOCK);
  proposals.committed(seal(proposals, 3, 10), 0);
  assert.equal(proposals.pendingBytes, 0);
});
