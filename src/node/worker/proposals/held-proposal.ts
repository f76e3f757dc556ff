/** A proposal that waits before it joins the leader's queue, because the records of named logs are not packed fast enough. */

import type { Held } from '../../../apps/logs/server/tiers/throttle.ts';
import { ScriptoriumError } from '../../../base/errors.ts';
import { EntryWriter } from '../../../wire/batch/entries.ts';
import type { Outcomes, Proposal } from './proposals.ts';

/** `Proposal.timeoutMillis` is half of the caller's time. A refusal after this multiple of it still arrives in time. */
const TIMEOUT_FACTOR = 1.6;

/** Copies the entries, whose memory is only lent. */
export function heldProposal(proposal: Proposal, outcomes: Outcomes, propose: (copy: Proposal) => void): Held {
  const writer = new EntryWriter(proposal.bytes);
  proposal.write(writer);
  const { count, section } = writer.take();
  const copy: Proposal = {
    count,
    bytes: section.length,
    evenIfFull: proposal.evenIfFull,
    timeoutMillis: 0,
    write: (target) => target.appendSection(section, count),
    settle: (settlement) => proposal.settle(settlement),
  };
  const refuse = (error: ScriptoriumError): void => outcomes.fail(proposal, error);
  return {
    bytes: copy.bytes,
    timeoutMillis: TIMEOUT_FACTOR * proposal.timeoutMillis,
    release: () =>
      proposal.isWithdrawn === true ? refuse(new ScriptoriumError('OVERLOADED', 'its caller gave up')) : propose(copy),
    refuse,
  };
}
