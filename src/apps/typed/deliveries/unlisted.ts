/**
 * Notices a delivery that has begun, but that the option `receives` no longer lists. service.ts explains the model.
 *
 * Only the leader delivers events, and only for the items in its own `receives`. If an item is missing there, nobody
 * delivers that item's events, and nothing would say so. The user may have removed the item on purpose, or may have
 * started one node with an old configuration. The leader cannot tell which, so it leaves the decision to an operator.
 *
 * The leader records the delivery as stuck, which raises the alarm `stuck-delivery`. There are two ways on from there:
 * - A leader that has the item takes over. It clears the record, and delivers from the cursor on.
 * - The operator runs `deliveries skip`. That ends the delivery and the alarm, and frees the sender's log for trims.
 *
 * An ordinary skip does that, with no rule of its own. A skip moves the cursor to the recorded `obstacle`, and the
 * obstacle here is the cursor itself with the mark "ended" (`endedAt` in format.ts).
 */
import type { LogService } from '../../../node/client/log-service.ts';
import { readCursors } from './client.ts';
import {
  DELIVER,
  endedAt,
  isEnded,
  isSamePlace,
  type Place,
  progressIn,
  sourcesIn,
  withoutPosition,
} from './format.ts';
import { nameOfReceive, type Receive } from './options.ts';
import { newSourceState, type SourceState } from './status.ts';

export interface EndedDelivery {
  readonly source: string;
  readonly cursor: Place;
}

/**
 * Records each delivery that `receives` does not list as stuck, unless an operator has already ended it. Resolves with
 * the deliveries that are stuck for that reason, and with those that were ended.
 */
export async function markUnlisted(
  client: LogService,
  receives: readonly Receive[],
  signal: AbortSignal,
): Promise<{ stuck: SourceState[]; ended: EndedDelivery[] }> {
  const listed = receives.map(nameOfReceive);
  const cursors = await readCursors(client, { signal });
  const stuck: SourceState[] = [];
  const ended: EndedDelivery[] = [];
  for (const source of sourcesIn(cursors)) {
    const { cursor, obstacle } = progressIn(cursors, source);
    if (listed.includes(withoutPosition(source))) continue;
    if (isEnded(cursor)) {
      ended.push({ source, cursor });
      continue;
    }
    const end = endedAt(cursor);
    if (!isSamePlace(obstacle, end)) {
      const mark = DELIVER.encode({ source, command: 'none', from: cursor, to: cursor, obstacle: end, events: [] });
      await client.propose(mark, { signal, evenIfFull: true });
    }
    const cause = new Error(
      `the leader was started without ${withoutPosition(source)} in \`receives\`; ` +
        'restart it with that item, or end the delivery with `deliveries skip`',
    );
    stuck.push({ ...newSourceState(source), stuckAt: cursor.index, cause });
  }
  return { stuck, ended };
}
