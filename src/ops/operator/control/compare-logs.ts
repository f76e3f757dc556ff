/**
 * Compares the committed log entries of all scribes, byte by byte. Committed entries are identical on all scribes, so
 * any difference is a fault. Without this comparison, such a fault would go unnoticed until the entry is read from the
 * faulty scribe.
 *
 * Scribes drop their oldest entries after a snapshot. So the comparison starts after the newest entry that any scribe
 * has dropped. The code calls that entry `start`. Older entries are only read, which makes their scribe check them.
 *
 * A scribe that finds damage during a read fetches a good copy, and may then deliver the right bytes. So the scribes'
 * statuses from before and after the comparison count too.
 */

import { type ErrorCode, isScriptoriumError } from '../../../base/errors.ts';
import { quorumsOf } from '../../../core/quorum.ts';
import { type Batch, type EntryId, lastIndex, ORIGIN, type Voters } from '../../../core/types.ts';
import { type LogReaderOptions, readScribeLog } from '../../../net/rpc/log-reader.ts';
import { askEach, scribeIn } from '../../../net/rpc/status-queries.ts';
import type { Access } from '../../../net/security.ts';
import type { ScribeStatus } from '../../../net/status/status.ts';

/** Maximum number of attempts. The comparison starts again if a scribe drops entries before they have been read. */
const ATTEMPTS = 5;

interface ComparedScribe {
  readonly address: string;
  /**
   * - `behind`: the log lacks recent entries, which may be normal.
   * - `differs`: the log contradicts most other logs, which is a fault.
   * - `damaged`: the scribe has entries or blobs that it cannot read, or has repaired some during the comparison.
   * - `refuses`: the scribe has refused the request.
   */
  readonly state: 'equal' | 'behind' | 'differs' | 'damaged' | 'unreachable' | 'refuses';
  /** Up to this index, the log of this scribe equals the logs of most scribes. 0 if nothing was compared. */
  readonly through: number;
}

export interface ComparedLogs {
  /** The entries up to this index were not compared, because a scribe has dropped them after a snapshot. */
  readonly droppedIndex: number;
  readonly commitIndex: number;
  readonly scribes: readonly ComparedScribe[];
  /**
   * True if no log is damaged or contradicts another, and a commit quorum holds all committed entries. Other logs may be
   * shorter.
   */
  readonly sound: boolean;
}

/** The progress of reading one scribe's log. `next` is the batch to compare next, or null once reading has ended. */
interface Reading {
  readonly address: string;
  readonly batches: AsyncGenerator<Batch, void, undefined>;
  state: ComparedScribe['state'];
  through: number;
  next: Batch | null;
}

/**
 * The state of a scribe whose log cannot be read, by the error's code. BEYOND_TAIL means that the log does not have the
 * entry `start`. The log does reach that index, as `stateAt` has checked, so it must have a different entry there.
 */
const STATE_AFTER: Partial<Record<ErrorCode, ComparedScribe['state']>> = {
  UNREACHABLE: 'unreachable',
  BEYOND_TAIL: 'differs',
  CORRUPT: 'damaged',
};

/** Reads the scribe's next batch into `reading.next`. If there is none, it sets the scribe's final state. */
async function advance(reading: Reading, commitIndex: number): Promise<void> {
  try {
    const { value } = await reading.batches.next();
    reading.next = value !== undefined && value.firstIndex <= commitIndex ? value : null;
    if (reading.next === null) reading.state = reading.through >= commitIndex ? 'equal' : 'behind';
  } catch (error) {
    const state = isScriptoriumError(error) ? STATE_AFTER[error.code] : undefined;
    if (state === undefined) throw error;
    reading.next = null;
    reading.state = state;
  }
}

/** Yields the batches of one scribe after `start`, having read all that the scribe keeps before that entry. */
async function* readAfter(options: LogReaderOptions, own: EntryId, start: EntryId): AsyncGenerator<Batch, void> {
  if (own.index < start.index)
    for await (const batch of readScribeLog({ ...options, after: own })) if (lastIndex(batch) >= start.index) break;
  yield* readScribeLog({ ...options, after: start });
}

const repairsOf = ({ repaired, objects, dataBlobs }: ScribeStatus): number =>
  repaired + objects.repaired + dataBlobs.repaired;

const showsDamage = (before: ScribeStatus | null, after: ScribeStatus | null): boolean =>
  after !== null &&
  (after.damaged.length + after.objects.damaged.length + after.dataBlobs.damaged > 0 ||
    repairsOf(after) > repairsOf(before ?? after));

const sameBytes = (left: Batch, right: Batch): boolean => Buffer.compare(left.bytes, right.bytes) === 0;

/** Returns the next batch. If the scribes disagree about its bytes, returns the version that is most common. */
function prevailing(readings: readonly Reading[]): Batch {
  const batches = readings.flatMap(({ next }) => next ?? []);
  const votes = (batch: Batch): number => batches.filter((other) => sameBytes(batch, other)).length;
  return batches.reduce((best, batch) => (votes(batch) > votes(best) ? batch : best));
}

/** Reads all logs in lockstep, one batch at a time. A log drops out when it ends or differs from most others. */
async function compareAll(readings: readonly Reading[], commitIndex: number): Promise<void> {
  await Promise.all(readings.map((reading) => advance(reading, commitIndex)));
  for (let active = readings.filter(({ next }) => next !== null); active.length > 0; ) {
    const expected = prevailing(active);
    for (const reading of active.filter(({ next }) => next !== null && !sameBytes(next, expected))) {
      reading.next = null;
      reading.state = 'differs';
    }
    active = active.filter(({ next }) => next !== null);
    for (const reading of active) reading.through = lastIndex(expected);
    await Promise.all(active.map((reading) => advance(reading, commitIndex)));
    active = active.filter(({ next }) => next !== null);
  }
}

/** Compares the logs of all voters. Rejects with RANGE_GONE if scribes drop entries during every attempt. */
export async function compareLogs(access: Access, voters: Voters): Promise<ComparedLogs> {
  for (let attempt = 1; ; attempt += 1) {
    try {
      return await compareOnce(access, voters);
    } catch (error) {
      if (!isScriptoriumError(error) || error.code !== 'RANGE_GONE' || attempt === ATTEMPTS) throw error;
    }
  }
}

async function compareOnce(access: Access, voters: Voters): Promise<ComparedLogs> {
  const addresses = voters.scribes.map(({ address }) => address);
  const asked = await askEach(addresses, access);
  const statuses = asked.map(scribeIn);
  const commitIndex = Math.max(0, ...statuses.map((status) => status?.commitIndex ?? 0));
  const start = latestStart(statuses);
  const readings = addresses.map((address, position): Reading => {
    const status = statuses[position] ?? null;
    const state = asked[position]?.refusal === null ? stateAt(start, status) : 'refuses';
    const batches = readAfter({ ...access, address }, status?.logStart ?? start, start);
    return { address, batches, state, through: state === 'equal' ? start.index : 0, next: null };
  });
  try {
    await compareAll(
      readings.filter(({ state }) => state === 'equal'),
      commitIndex,
    );
  } finally {
    // Close the connections to scribes whose logs were not read to the end. The other connections are closed already.
    await Promise.all(readings.map(({ batches }) => batches.return()));
  }
  const later = (await askEach(addresses, access)).map(scribeIn);
  const scribes = readings.map(({ address, state, through }, at): ComparedScribe => {
    const isDamaged = state !== 'differs' && showsDamage(statuses[at] ?? null, later[at] ?? null);
    return { address, state: isDamaged ? 'damaged' : state, through };
  });
  const complete = scribes.filter(({ state }) => state === 'equal').length;
  const hasFault = scribes.some(({ state }) => state === 'differs' || state === 'damaged');
  const sound = complete >= quorumsOf(voters).commit && !hasFault;
  return { droppedIndex: start.index, commitIndex, scribes, sound };
}

/** Returns a scribe's state as far as its status shows it. `equal` is provisional: the log is still to be compared. */
function stateAt(start: EntryId, status: ScribeStatus | null): ComparedScribe['state'] {
  if (status === null) return 'unreachable';
  if (status.durableIndex < start.index) return 'behind';
  return status.logStart.index === start.index && status.logStart.term !== start.term ? 'differs' : 'equal';
}

const latestStart = (statuses: readonly (ScribeStatus | null)[]): EntryId =>
  statuses.reduce((latest: EntryId, status) => {
    const start = status?.logStart ?? ORIGIN;
    return start.index > latest.index ? start : latest;
  }, ORIGIN);
