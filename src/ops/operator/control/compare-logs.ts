/**
 * Compares the committed log entries of all scribes, byte by byte. Committed entries are identical on all scribes, so
 * any difference is a fault. No other check finds such a fault before someone reads from the faulty scribe.
 */

import { isScriptoriumError } from '../../../base/errors.ts';
import { quorumsOf } from '../../../core/quorum.ts';
import { type Batch, type EntryId, lastIndex, ORIGIN, type Voters } from '../../../core/types.ts';
import { readScribeLog } from '../../../net/rpc/log-reader.ts';
import { askEach, scribeIn } from '../../../net/rpc/status-queries.ts';
import type { Access } from '../../../net/security.ts';
import type { ScribeStatus } from '../../../net/status/status.ts';

/** Scribes may drop entries while these are compared. Then the comparison starts again, at most so many times in all. */
const ATTEMPTS = 5;

interface ComparedScribe {
  readonly address: string;
  /** `behind`: the log lacks recent entries, which may be normal. `differs`: it contradicts most logs, a fault. */
  readonly state: 'equal' | 'behind' | 'differs' | 'unreachable' | 'refuses';
  /** Up to this index, the log of this scribe equals the logs of most scribes. 0 if nothing was compared. */
  readonly through: number;
}

export interface ComparedLogs {
  /** The entries up to this index were not compared: a scribe has dropped them, since a snapshot replaces them. */
  readonly droppedIndex: number;
  readonly commitIndex: number;
  readonly scribes: readonly ComparedScribe[];
  /** True if no log contradicts another and a commit quorum holds all committed entries. Other logs may be shorter. */
  readonly sound: boolean;
}

interface Reading {
  readonly address: string;
  readonly batches: AsyncGenerator<Batch, void, undefined>;
  state: ComparedScribe['state'];
  through: number;
  next: Batch | null;
}

async function advance(reading: Reading, commitIndex: number): Promise<void> {
  try {
    const { value } = await reading.batches.next();
    reading.next = value !== undefined && value.firstIndex <= commitIndex ? value : null;
    if (reading.next === null) reading.state = reading.through >= commitIndex ? 'equal' : 'behind';
  } catch (error) {
    if (!isScriptoriumError(error) || (error.code !== 'UNREACHABLE' && error.code !== 'BEYOND_TAIL')) throw error;
    reading.next = null;
    // The log is long enough. So BEYOND_TAIL means that it has another entry where the comparison begins.
    reading.state = error.code === 'UNREACHABLE' ? 'unreachable' : 'differs';
  }
}

const sameBytes = (left: Batch, right: Batch): boolean => Buffer.compare(left.bytes, right.bytes) === 0;

function prevailing(readings: readonly Reading[]): Batch {
  const batches = readings.flatMap(({ next }) => next ?? []);
  const votes = (batch: Batch): number => batches.filter((other) => sameBytes(batch, other)).length;
  return batches.reduce((best, batch) => (votes(batch) > votes(best) ? batch : best));
}

async function compareAll(readings: readonly Reading[], commitIndex: number): Promise<void> {
  await Promise.all(readings.map((reading) => advance(reading, commitIndex)));
  for (let reading = readings.filter(({ next }) => next !== null); reading.length > 0; ) {
    const expected = prevailing(reading);
    for (const one of reading.filter(({ next }) => next !== null && !sameBytes(next, expected))) {
      one.next = null;
      one.state = 'differs';
    }
    reading = reading.filter(({ next }) => next !== null);
    for (const one of reading) one.through = lastIndex(expected);
    await Promise.all(reading.map((one) => advance(one, commitIndex)));
    reading = reading.filter(({ next }) => next !== null);
  }
}

/** Rejects with RANGE_GONE if scribes drop entries so often that the comparison never ends. */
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
    const batches = readScribeLog({ ...access, address, after: start });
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
  const scribes = readings.map(({ address, state, through }) => ({ address, state, through }));
  const complete = scribes.filter(({ state }) => state === 'equal').length;
  const sound = complete >= quorumsOf(voters).commit && scribes.every(({ state }) => state !== 'differs');
  return { droppedIndex: start.index, commitIndex, scribes, sound };
}

/** What is known of a log before its entries after `start` are read. */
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
