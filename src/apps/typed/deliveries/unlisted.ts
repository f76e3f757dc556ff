/**
 * Finds the deliveries that a shard has begun, but that its leader's option `receives` does not list. Only the leader
 * delivers, so their events would wait unnoticed. The leader cannot know whether the item was forgotten or removed on
 * purpose. So such a delivery is stuck, at an obstacle that stands for its end. A leader that has the item removes the
 * obstacle and goes on. An operator's skip ends the delivery.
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

/** Marks each unlisted delivery as stuck, unless it was ended. Resolves with the unlisted deliveries of both kinds. */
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
