/** The limits of a leader's batches: what users may set, and that a change takes effect at once. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { proposalLimits } from '../../src/worker/batch-limits.ts';
import { type Proposal, Proposals } from '../../src/worker/proposals.ts';

test('limits of batches have defaults and bounds', () => {
  const { maxBatchBytes, maxBatchesInFlight } = proposalLimits({ maxBatchesInFlight: undefined });
  assert.deepEqual([maxBatchBytes, maxBatchesInFlight], [131_072, 32]);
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
    patienceMillis: 0,
    write: (writer) => writer.append(command),
    settle: () => assert.fail('nothing was committed'),
  };
  proposals.add(proposal, { now: () => 0 });
  assert.equal(proposals.waiting, 'some');
  Object.assign(limits, proposalLimits({ maxBatchBytes: 4096 }));
  assert.equal(proposals.waiting, 'full');
});
