/**
 * Runs each docstring example of `scriptorium/journal` from many callers at once, beside other writers. Then reopens the
 * directory, and checks that everything acknowledged is there.
 */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import * as journal from '../../src/journal.ts';
import { temporaryDirectory } from '../harness/temporary.ts';
import { SEGMENT_BYTES } from '../storage/temporary.ts';
import { assertExist, type Example, JOURNAL_EXAMPLES, load, printsInLoop } from './examples.ts';

const { DurableLog } = journal;
const CALLERS = 100;
const WRITERS = 50;
const ROUNDS = 4;
/** The directory that the examples name. */
const directory = './orders';

interface Special {
  /** The number of entries before the example runs. The default is 150. */
  readonly entries?: number;
  /** The number of callers, where each costs much. */
  readonly callers?: number;
  /** True if the example needs the directory's lock. */
  readonly isClosed?: boolean;
  /** The errors that concurrent callers and writers rightly get. At least one caller must succeed. */
  readonly errors?: readonly string[];
  /** The highest index that the example drops on purpose. */
  readonly drops?: number;
}

const SPECIAL: Readonly<Record<string, Special>> = {
  'storage/durable-log.ts open': { callers: 4, isClosed: true, errors: ['LOCKED'] },
  'storage/durable-log.ts openReadOnly': { callers: 4 },
  'storage/durable-log.ts backup': { callers: 4, errors: ['LOCKED', 'NOT_EMPTY'] },
  'storage/durable-log.ts close': { errors: ['CLOSED'] },
  'storage/journal-tools.ts inspectDirectory': { callers: 4, isClosed: true },
  'storage/log.ts acquire': { errors: ['FENCED'] },
  'storage/log.ts truncatePrefix': { drops: 100 },
  'storage/repair.ts planRepair': { callers: 4, isClosed: true },
  'storage/read-only-log.ts refresh': { callers: 4 },
  'storage/repair.ts repairDirectory': { callers: 4, isClosed: true, errors: ['LOCKED'] },
  'storage/sublog.ts acquire': { errors: ['FENCED'] },
  'storage/sublog.ts appendBatch': { entries: 0, errors: ['INDEX_TAKEN', 'EARLIER_FAILED'] },
  'storage/sublog.ts truncatePrefix': { drops: 100 },
};

/** A map in a log, as the example of `saveSnapshot` keeps it. It also notes every entry that the log acknowledges. */
class Store {
  readonly log: journal.DurableLog;
  readonly state = { map: new Map<string, number>(), index: 0 };
  /** The text of each acknowledged entry, by the number of its log and its index. */
  readonly acknowledged = new Map<number, Map<number, string>>();

  constructor(log: journal.DurableLog) {
    this.log = log;
    for (const number of [0, 7]) {
      const sublog = log.sublog(number);
      const texts = new Map<number, string>();
      const append = sublog.append.bind(sublog);
      this.acknowledged.set(number, texts);
      sublog.append = async (bytes, options) => {
        const index = await append(bytes, options);
        texts.set(index, text(bytes));
        return index;
      };
    }
  }

  async set(key: string, value: number): Promise<void> {
    this.state.index = await this.log.append(Buffer.from(JSON.stringify([key, value])));
    this.state.map.set(key, value);
  }
}

const text = (bytes: Uint8Array | null): string => Buffer.from(bytes ?? []).toString();

async function* records(): AsyncGenerator<Uint8Array> {
  for (let count = 0; count < 3; count++) yield Buffer.alloc(20_000, count);
}

/** The free names of the examples, besides the exports of `scriptorium/journal`, for the caller with this number. */
function namesFor(caller: number, log: unknown, state: unknown, printed: unknown[]): Record<string, unknown> {
  const reading = new AbortController();
  const print = (line: unknown): void => {
    printed.push(line);
    reading.abort();
  };
  return {
    ...journal,
    log,
    state,
    key: `key ${caller}`,
    value: caller,
    records: records(),
    signal: reading.signal,
    console: { log: print },
  };
}

async function assertRecovered({ log: closed, acknowledged, state }: Store, drops: number): Promise<void> {
  await using log = await DurableLog.open({ directory });
  assert.deepEqual(
    [log.firstIndex, log.lastIndex, text(log.value)],
    [closed.firstIndex, closed.lastIndex, text(closed.value)],
  );
  const map = new Map<string, number>();
  for await (const piece of log.snapshot ?? []) for (const [key, value] of JSON.parse(text(piece))) map.set(key, value);
  for (const [number, texts] of acknowledged)
    for (const [index, expected] of texts) {
      if (number === 0 && index <= drops) continue;
      if (number === 0 && index <= (log.snapshot?.index ?? 0)) assert.ok(map.has(JSON.parse(expected)[0]), expected);
      else assert.equal(text(await log.sublog(number).get(index)), expected);
    }
  if (log.snapshot === null) return;
  assert.equal(map.size + log.lastIndex - log.snapshot.index, state.map.size, 'no key is in both snapshot and log');
}

async function runConcurrently(example: Example, opened: journal.DurableLog[]): Promise<void> {
  const { entries = 150, callers = CALLERS, isClosed = false, errors = [], drops = 0 } = SPECIAL[example.name] ?? {};
  const program = await load(
    example,
    '.',
    namesFor(0, null, null, []),
    '`namesFor` in test/docstrings/journal.test.ts',
  );
  const options = { directory, create: true, segmentBytes: SEGMENT_BYTES, maxPendingBytes: 4 << 20 };
  const store = new Store(await DurableLog.open(options));
  await Promise.all(Array.from({ length: entries }, (_, at) => store.set(`old ${at}`, at)));
  if (isClosed) await store.log.close();
  await using view = example.file.endsWith('read-only-log.ts') ? await DurableLog.openReadOnly({ directory }) : null;
  const printed: unknown[] = [];
  const calls = Array.from({ length: callers }, (_, caller) =>
    program.run(namesFor(caller, view ?? store.log, store.state, printed)),
  );
  const writes = Array.from({ length: isClosed ? 0 : WRITERS }, async (_, writer) => {
    for (let round = 0; round < ROUNDS; round++) await store.set(`writer ${writer} ${round}`, round);
  });
  const outcomes = await Promise.allSettled([...calls, ...writes]);
  for (const log of opened) await log.close();
  for (const outcome of outcomes)
    if (outcome.status === 'rejected' && !errors.includes(outcome.reason.code)) throw outcome.reason;
  await Promise.any(calls);
  assert.ok(printed.length > 0 || !printsInLoop(example), 'the loop has printed nothing');
  await assertRecovered(store, drops);
}

assertExist(Object.keys(SPECIAL));

for (const example of JOURNAL_EXAMPLES)
  test(`the example of ${example.name} loses nothing beside concurrent callers`, async (context) => {
    process.chdir(temporaryDirectory());
    // An example may leave a log open.
    const opened: journal.DurableLog[] = [];
    const { open } = DurableLog;
    context.mock.method(DurableLog, 'open', async (options: journal.DurableLogOptions) => {
      const log = await open(options);
      opened.push(log);
      return log;
    });
    await runConcurrently(example, opened);
  });

test('an example with a name that no test gives fails, and says what to add', async () => {
  const example = { file: 'new.ts', name: 'new.ts ship', code: 'const parcel = await courier.ship(Math.PI, log);' };
  await assert.rejects(load(example, temporaryDirectory(), { log: null }, '`GIVEN`'), {
    message: /new\.ts ship cannot run, because nothing gives it courier\. Add each such name to `GIVEN`/,
  });
});
