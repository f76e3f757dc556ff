/**
 * Reads the bytes of records for consumer-group.ts, because a group's state has only the records' indexes. The bytes
 * are normally in the group's log. For a dead letter ("letter" for short), they are in the group's dead-letter log.
 */
import { asBuffer } from '../../../base/bytes.ts';
import { copyOf } from '../../../base/unpinned.ts';
import { type DeadLetter, parseDeadLetter } from '../format/dead-letter.ts';
import { logIdAt } from '../format/epochs.ts';
import type { DeadLetterRange, Located, Offer } from '../format/groups.ts';
import type { LogRecord, Page } from '../format/queries.ts';
import { readPage } from './page-fetcher.ts';

/** Sends a query to a worker, and resolves with the answer. */
type Ask = (query: Uint8Array) => Promise<Uint8Array>;

const MAX_LETTERS_IN_PAGE = 1000;

/**
 * Reads the `wanted` records, each from `log` or from its dead letter.
 *
 * The third parameter is the worker's offer: its answer that the group has records to reserve. The offer supplies the
 * id of `log`, and the name and id of the dead-letter log.
 *
 * Records that were trimmed or deleted since the offer are left out. They are not lost silently: they stay pending in
 * the group, and the next offer reports them as trimmed.
 */
export async function readLocated(
  ask: Ask,
  log: string,
  { logId, letters }: Offer,
  wanted: readonly Located[],
): Promise<LogRecord[]> {
  const inLog = wanted.filter(({ letter }) => letter === 0).map(({ index }) => index);
  const inLetters = wanted.map(({ letter }) => letter).filter((letter) => letter !== 0);
  const records = await readIndexes(ask, log, logId, inLog);
  if (inLetters.length === 0) return records;
  // Dead letters do not store the epoch of their original record. Read one page of `log` to get the log's epochs.
  const lineage = await pageAt(ask, log, 0, 1);
  for (const record of await readIndexes(ask, letters.log, letters.logId, inLetters)) {
    const { index, bytes } = parseDeadLetter(record.bytes);
    records.push({
      logId: logIdAt(lineage, index),
      index,
      timestampMillis: record.timestampMillis,
      bytes: asBuffer(bytes),
    });
  }
  return records;
}

/**
 * Yields the dead letters of the group `owner`, a page at a time. `at` is a letter's index in the dead-letter log.
 * Several groups may share that log, so letters of other groups are skipped.
 */
export async function* readLetters(
  ask: Ask,
  owner: Pick<DeadLetter, 'log' | 'group'>,
  { log, logId, from, end }: DeadLetterRange,
): AsyncGenerator<{ at: number; letter: DeadLetter }[], void> {
  for (let next = from; next < end; ) {
    const { id, records } = await pageAt(ask, log, next, Math.min(end - next, MAX_LETTERS_IN_PAGE));
    if (id !== logId || records.length === 0) return;
    next = records.at(-1)!.index + 1;
    yield records.flatMap(({ index: at, bytes }) => {
      const letter = letterIn(bytes);
      return at < end && letter?.log === owner.log && letter.group === owner.group ? [{ at, letter }] : [];
    });
  }
}

function letterIn(record: Uint8Array): DeadLetter | null {
  try {
    const letter = parseDeadLetter(record);
    return { ...letter, bytes: copyOf(letter.bytes) };
  } catch {
    return null;
  }
}

const pageAt = (ask: Ask, log: string, from: number, limit: number): Promise<Page> =>
  readPage(ask, { log, from, sinceMillis: 0, limit, waitMillis: 0 });

/** Reads the records with the ascending `indexes`. Omits records that the log with the id `logId` no longer has. */
async function readIndexes(ask: Ask, log: string, logId: number, indexes: readonly number[]): Promise<LogRecord[]> {
  const runs = runsOf(indexes).map(async ({ from, end }) => {
    const records: LogRecord[] = [];
    for (let next = from; next < end; next = from + records.length) {
      const page = await pageAt(ask, log, next, end - next);
      if (page.id !== logId || page.firstIndex > next || page.records.length === 0) break;
      records.push(...page.records);
    }
    return records;
  });
  return (await Promise.all(runs)).flat();
}

/** Groups ascending indexes into ranges of consecutive indexes. `end` is exclusive. */
function runsOf(indexes: readonly number[]): { from: number; end: number }[] {
  const runs: { from: number; end: number }[] = [];
  for (const index of indexes) {
    const last = runs.at(-1);
    if (last?.end === index) last.end++;
    else runs.push({ from: index, end: index + 1 });
  }
  return runs;
}
