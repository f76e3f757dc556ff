/** Reads the records that a group knows by their indexes: from its log, or from its dead letters. */
import { type DeadLetter, parseDeadLetter } from '../format/dead-letter.ts';
import { logIdAt } from '../format/epochs.ts';
import type { DeadLetterRange, Located, Offer } from '../format/groups.ts';
import type { LogRecord, Page } from '../format/queries.ts';
import { readPage } from './page-fetcher.ts';

type Ask = (query: Uint8Array) => Promise<Uint8Array>;

const MAX_LETTERS_IN_PAGE = 1000;

/** Leaves out what was trimmed or deleted meanwhile: the group still has it pending, so the next offer tells of it. */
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
  const lineage = await pageAt(ask, log, 0, 1);
  for (const record of await readIndexes(ask, letters.log, letters.logId, inLetters)) {
    const { index, bytes } = parseDeadLetter(record.bytes);
    records.push({ logId: logIdAt(lineage, index), index, timestampMillis: record.timestampMillis, bytes });
  }
  return records;
}

/** Yields the dead letters of one group a page at a time, each with its index in their log, which others may share. */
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
    return parseDeadLetter(record);
  } catch {
    return null;
  }
}

const pageAt = (ask: Ask, log: string, from: number, limit: number): Promise<Page> =>
  readPage(ask, { log, from, sinceMillis: 0, limit, waitMillis: 0 });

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

/** Joins ascending indexes that follow each other. */
function runsOf(indexes: readonly number[]): { from: number; end: number }[] {
  const runs: { from: number; end: number }[] = [];
  for (const index of indexes) {
    const last = runs.at(-1);
    if (last?.end === index) last.end++;
    else runs.push({ from: index, end: index + 1 });
  }
  return runs;
}
