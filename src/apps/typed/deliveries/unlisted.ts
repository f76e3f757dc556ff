/**
 * Finds the deliveries that a shard has begun, but that its leader's option `receives` does not list. Only the leader
 * delivers, so their events would wait unnoticed. The leader cannot know whether the item was forgotten or removed on
 * purpose. So such a delivery is stuck, at an obstacle that stands for its end. A leader that has the item removes the
 * obstacle and goes on. An operator's skip ends the delivery.
 */
import type { LogService } from '../../../node/client/log-service.ts';
import { readCursors } from './client.ts';
import { DELIVER, endedAt, isEnded, isSamePlace, progressIn, sourcesIn, withoutPosition } from './format.ts';
import { nameOfReceive, type Receive } from './options.ts';
import { newSourceState, type SourceState } from './status.ts';

/** Marks each unlisted delivery as stuck, unless it was ended. Resolves with the states of the stuck deliveries. */
export async function markUnlisted(
  client: LogService,
  receives: readonly Receive[],
  signal: AbortSignal,
): Promise<SourceState[]> {
  const listed = receives.map(nameOfReceive);
  const cursors = await readCursors(client, { signal });
  const states: SourceState[] = [];
  for (const source of sourcesIn(cursors)) {
    const { cursor, obstacle } = progressIn(cursors, source);
    if (listed.includes(withoutPosition(source)) || isEnded(cursor)) continue;
    const end = endedAt(cursor);
    if (!isSamePlace(obstacle, end)) {
      const mark = DELIVER.encode({ source, command: 'none', from: cursor, to: cursor, obstacle: end, events: [] });
      await client.propose(mark, { signal, evenIfFull: true });
    }
    const cause = new Error(
      `the leader was started without ${withoutPosition(source)} in \`receives\`; ` +
        'restart it with that item, or end the delivery with `deliveries skip`',
    );
    states.push({ ...newSourceState(source), stuckAt: cursor.index, cause });
  }
  return states;
}
