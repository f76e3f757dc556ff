/** The part of a worker's status that is about consumer groups. */
import { GROUP_QUERY, LAGGING } from '../format/groups.ts';
import type { Ask } from './host.ts';
import type { SummaryPart } from './summary.ts';

export const groupSummary =
  (ask: Ask): SummaryPart =>
  async () => {
    const groups = LAGGING.decode(await ask(Uint8Array.of(GROUP_QUERY.lagging)));
    return { groups: groups.count === 0 ? undefined : groups };
  };
