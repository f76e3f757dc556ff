/** The memory of a batch is written again only when nobody can read it any more. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { proposalLimits } from '../../../src/node/worker/proposals/batch-limits.ts';
import { BatchMemory } from '../../../src/node/worker/proposals/batch-memory.ts';
import { Outcomes, type Proposal, Proposals } from '../../../src/node/worker/proposals/proposals.ts';
import { encodeResults } from '../../../src/wire/results.ts';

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
