/**
 * The commands `log append | read | follow | list | trim | dead-letters | retry`, which give shell pipelines access to
 * named logs, and `log print`, which does the same for a `DurableLog`. Only data goes to standard output.
 * This file also defines the command `release`, which lets records expire again after a restore with `--hold`.
 */

import { type Readable, Writable } from 'node:stream';
import { pipeline } from 'node:stream/promises';
import type { FollowOptions, NamedLog } from '../../../apps/logs/client/named-log.ts';
import type { NamedLogs } from '../../../apps/logs/client/named-logs.ts';
import { NAME } from '../../../apps/logs/format/operations.ts';
import { isScriptoriumError, ScriptoriumError } from '../../../base/errors.ts';
import { formatCounted } from '../../../base/format.ts';
import { DurableLog } from '../../../storage/durable-log.ts';
import { describeRange, type EntryRange } from '../../../storage/log-reader.ts';
import { defineCommand, EXIT } from '../../command.ts';
import { badOption, choice, directoryPath, integer, type Settings, text, toggle } from '../../options/options.ts';
import { shardContacts } from '../../options/shards.ts';
import { json } from '../../options/shared.ts';
import { note, print, printAll, printJson } from '../../output.ts';
import { withLogs } from './reach-logs.ts';
import { contentOf, encodeRecord, FORMATS, type Format, type Printed, RecordDecoder } from './record-formats.ts';

const BATCH_BYTES = 512 * 1024;
/** The maximum number of bytes that a record adds to a batch, in addition to its content. */
const RECORD_OVERHEAD_BYTES = 12;

export interface Appended {
  readonly count: number;
  /** Index of the first record; null if there was none. Records of other writers may lie between it and `lastIndex`. */
  readonly firstIndex: number | null;
  readonly lastIndex: number | null;
}

/**
 * Appends the records in `input` to `log`, in order. Only one batch is in flight at a time, while the next batch is
 * collected. After a failure the log therefore holds a prefix of the input, without holes, and the error says how long
 * that prefix is.
 */
export async function appendInput(
  input: Readable,
  format: Format,
  log: Pick<NamedLog, 'appendBatch'>,
): Promise<Appended> {
  const decoder = new RecordDecoder(format);
  let appended: Appended = { count: 0, firstIndex: null, lastIndex: null };
  let inFlight = 0;

  async function append(records: Iterable<Uint8Array>): Promise<void> {
    for (const batch of batchesOf(records)) {
      inFlight = batch.length;
      const index = await log.appendBatch(batch);
      const { count, firstIndex } = appended;
      appended = { count: count + inFlight, firstIndex: firstIndex ?? index, lastIndex: index + inFlight - 1 };
      inFlight = 0;
    }
  }

  const sink = new Writable({
    highWaterMark: BATCH_BYTES,
    writev: (chunks, done) =>
      void append(decoder.push(Buffer.concat(chunks.map(({ chunk }) => chunk)))).then(() => done(), done),
    final: (done) => void append(decoder.end()).then(() => done(), done),
  });
  try {
    await pipeline(input, sink);
    return appended;
  } catch (error) {
    const known = isScriptoriumError(error);
    const isUncertain = inFlight > 0 && !(known && error.outcome === 'not-executed');
    const rest = isUncertain ? `perhaps the next ${inFlight} too (all or none), but no later one` : 'but no later one';
    const first = `appended the first ${formatCounted(appended.count, 'record')}, ${rest}`;
    const outcome = appended.count > 0 || isUncertain ? first : 'nothing was appended';
    const message = `${(error as Error).message}; ${outcome}`;
    throw new ScriptoriumError(known ? error.code : 'IO_ERROR', message, { cause: error });
  }
}

/**
 * Groups records into batches of about `BATCH_BYTES`. If iterating over `records` throws, the incomplete batch is
 * yielded before the error propagates.
 */
function* batchesOf(records: Iterable<Uint8Array>): Generator<Uint8Array[], void> {
  let batch: Uint8Array[] = [];
  let bytes = 0;
  try {
    for (const record of records) {
      if (batch.length > 0 && bytes + record.length > BATCH_BYTES) {
        const full = batch;
        batch = [];
        bytes = 0;
        yield full;
      }
      batch.push(record);
      bytes += RECORD_OVERHEAD_BYTES + record.length;
    }
  } finally {
    if (batch.length > 0) yield batch;
  }
}

const parent = 'log';

const logName = text({
  placeholder: 'name',
  rule: '1 to 200 characters of ASCII without spaces',
  test: (value) => NAME.test(value),
});
const index = (description: string) =>
  integer({ description, unit: 'index', minimum: 1, maximum: Number.MAX_SAFE_INTEGER });

const log = logName({ description: 'Name of the log.' });
const fromIndex = index('Index of the first record to print; by default the oldest.');
const limit = integer({ description: 'Maximum number of records to print.', minimum: 1, maximum: 2 ** 32 - 1 });
const afterRecord = text({
  placeholder: 'logId:index',
  rule: 'the logId and the index of a record, as --format json prints them',
  test: (value) => /^\d{1,16}:\d{1,16}$/.test(value),
})({ description: 'Continue after this record. Fails if the record was lost in a restore or a deletion.' });
const format = choice({
  description:
    'Format of a record. lines: one line; json: a line of JSON with "text" or "base64"; binary: a u32 length ' +
    '(little-endian), then the bytes.',
  defaultValue: 'lines',
  choices: FORMATS,
});

/** Converts `--from-index` or `--after-record` to the position at which reading starts. */
function startOf(settings: Settings<{ fromIndex: typeof fromIndex; afterRecord: typeof afterRecord }>): FollowOptions {
  const { fromIndex: from, afterRecord: record } = settings;
  if (record === undefined) return from === undefined ? {} : { from };
  if (from !== undefined) throw badOption('--from-index cannot be combined with --after-record');
  const [logId, index] = record.split(':').map(Number) as [number, number];
  return { after: { logId, index } };
}

/** True if the log `name` exists. The list is sorted, so `name` comes first among the names that begin with it. */
async function exists(logs: NamedLogs, name: string): Promise<boolean> {
  for await (const first of logs.list({ prefix: name })) return first === name;
  return false;
}

/**
 * Returns the log `name`, or throws BAD_OPTION if it does not exist. The client library treats a missing log as empty,
 * but on a command line an unknown name is probably a typo.
 */
async function existing(logs: NamedLogs, name: string): Promise<NamedLog> {
  if (await exists(logs, name)) return logs.log(name);
  throw badOption(`there is no log ${name}, so nothing was done; run \`scriptorium log list\` to see the names`);
}

/**
 * Returns a function that encodes a record for standard output. In the format `lines`, a record with a line feed looks
 * like several records, so the function warns about the first such record.
 */
function printerOf(chosen: Format): (name: string | number, record: Printed) => readonly Uint8Array[] {
  let hasWarned = chosen !== 'lines';
  return (name, record) => {
    if (!hasWarned && record.bytes.includes(0x0a)) {
      hasWarned = true;
      note(`record ${record.index} of ${name} contains a line feed; use --format json to tell the records apart`);
    }
    return harmless(encodeRecord(chosen, name, record));
  };
}

/** If the output is a terminal, replaces control characters, so that a record cannot send escape sequences to it. */
function harmless(pieces: readonly Uint8Array[]): readonly Uint8Array[] {
  if (process.stdout.isTTY !== true) return pieces;
  const shown = Buffer.concat(pieces).toString();
  return [Buffer.from(shown.replace(/[^\P{Cc}\n\t]/gu, '\ufffd'))];
}

const append = defineCommand({
  parent,
  name: 'append',
  summary: 'append the records from standard input, in order',
  examples: ['orders < orders.txt'],
  operands: ['log'],
  options: { log, format, ...shardContacts, json },
  run: (settings) =>
    withLogs(settings, async (logs) => {
      const appended = await appendInput(process.stdin, settings.format, logs.log(settings.log!));
      const last = appended.lastIndex === null ? '' : `, the last at index ${appended.lastIndex}`;
      if (settings.json) printJson(appended);
      else note(`appended ${formatCounted(appended.count, 'record')} to ${settings.log}${last}`);
    }),
});

const read = defineCommand({
  parent,
  name: 'read',
  summary: 'print the current records of a log',
  examples: ['orders --from-index 100 --limit 10'],
  operands: ['log'],
  options: {
    log,
    fromIndex,
    afterRecord,
    limit,
    format,
    ...shardContacts,
  },
  run: (settings) =>
    withLogs(settings, async (logs) => {
      const { limit } = settings;
      const found = await existing(logs, settings.log!);
      const printer = printerOf(settings.format);
      const records = () => found.read({ ...startOf(settings), ...(limit && { limit }) });
      await printAll(process.stdout, records, (record) => printer(found.name, record));
    }),
});

const follow = defineCommand({
  parent,
  name: 'follow',
  summary: 'print the records of a log, and wait for new ones',
  examples: ['orders', 'order- --as-prefix --format json'],
  operands: ['log'],
  options: {
    log,
    asPrefix: toggle({
      description: 'Follow all logs whose names begin with the given name, including logs that are created later.',
    }),
    fromIndex,
    afterRecord,
    format,
    ...shardContacts,
  },
  async run(settings) {
    const { asPrefix } = settings;
    if (asPrefix && (settings.fromIndex ?? settings.afterRecord) !== undefined)
      throw badOption('--after-record and --from-index apply to a single log, and cannot be combined with --as-prefix');
    const name = settings.log!;
    const printer = printerOf(settings.format);
    return await withLogs(settings, async (logs) => {
      if (asPrefix) {
        const records = (signal: AbortSignal) => logs.follow({ prefix: name, signal });
        return await printAll(process.stdout, records, (record) => printer(record.log, record));
      }
      if (!(await exists(logs, name))) note(`there is no log ${name} yet; waiting for it`);
      const records = (signal: AbortSignal) => logs.log(name).follow({ ...startOf(settings), signal });
      await printAll(process.stdout, records, (record) => printer(name, record));
    });
  },
});

const printDirectory = defineCommand({
  parent,
  name: 'print',
  summary: 'print the entries of a DurableLog, also while another process writes to it',
  examples: ['--dir data/stock', '--dir data/stock --sublog 7 --follow --format json'],
  options: {
    dir: directoryPath({ description: 'The directory of the DurableLog.' }),
    sublog: integer({
      description: 'The number of the log in the directory.',
      defaultValue: 0,
      minimum: 0,
      maximum: 2 ** 52 - 1,
    }),
    fromIndex,
    limit,
    follow: toggle({ description: 'Wait for new entries at the end of the log.' }),
    format,
  },
  async run({ dir, sublog, fromIndex: from, limit, follow, format }) {
    if (dir === undefined) throw badOption('--dir is needed');
    if (follow && limit !== undefined) throw badOption('--follow cannot be combined with --limit');
    await using all = await DurableLog.openReadOnly({ directory: dir });
    if (sublog !== 0 && !follow && !all.sublogs().includes(sublog))
      throw badOption(`${dir} has no log ${sublog}; \`scriptorium inspect --dir ${dir}\` lists its logs`);
    const found = all.sublog(sublog);
    if (found.snapshot !== null)
      note(`the entries up to ${found.snapshot.index} are replaced by a snapshot, which is not printed`);
    let exitCode: number = EXIT.done;
    const onLost = (range: EntryRange): void => {
      note(`a repair has marked ${describeRange(range)} as lost`);
      exitCode = EXIT.foundWrong;
    };
    const start = { ...(from && { from }), onLost };
    const entries = (signal: AbortSignal) =>
      follow ? found.follow({ ...start, signal }) : found.read({ ...start, ...(limit && { limit }) });
    const printer = printerOf(format);
    await printAll(process.stdout, entries, (entry) => printer(sublog, entry));
    return exitCode;
  },
});

/** The number of logs whose status is requested concurrently. */
const STATUS_WINDOW = 256;

/** Yields a line of JSON with the status of each log in `names`, in the same order. */
async function* describeAll(logs: NamedLogs, names: AsyncIterable<string>): AsyncGenerator<string, void> {
  const describe = async (name: string): Promise<string> => {
    const { firstIndex, lastIndex, bytes } = await logs.log(name).status();
    return JSON.stringify({ log: name, firstIndex, lastIndex, bytes });
  };
  const window: string[] = [];
  for await (const name of names)
    if (window.push(name) === STATUS_WINDOW) yield* await Promise.all(window.splice(0).map(describe));
  yield* await Promise.all(window.map(describe));
}

const list = defineCommand({
  parent,
  name: 'list',
  summary: 'print the sorted names of the logs; --json adds their indexes and sizes',
  examples: ['--prefix order-'],
  options: {
    prefix: logName({ description: 'List only the logs whose names begin with this prefix.' }),
    ...shardContacts,
    json,
  },
  run: (settings) =>
    withLogs(settings, async (logs) => {
      const names = logs.list({ prefix: settings.prefix ?? '' });
      const lines = settings.json ? describeAll(logs, names) : names;
      await printAll(
        process.stdout,
        () => lines,
        (line) => [Buffer.from(`${line}\n`)],
      );
    }),
});

/** Throws BAD_OPTION if a reader of the log has not yet reached the record at `index`. */
async function assertRead(found: NamedLog, index: number): Promise<void> {
  const [slowest] = await found.readers().catch((error: unknown) => {
    // A worker of version 0.3.0 does not know this query. Its logs have no holds either.
    if (isScriptoriumError(error) && error.code === 'COMMAND_FAILED') return [];
    throw error;
  });
  if (slowest === undefined || slowest.position >= index) return;
  const reader = `${slowest.kind} ${slowest.name}${slowest.log === found.name ? '' : ` of ${slowest.log}`}`;
  throw badOption(
    `the ${reader} is at ${slowest.position}, so nothing was dropped; add --drop-unread to override this`,
  );
}

const trim = defineCommand({
  parent,
  name: 'trim',
  summary: 'permanently drop the oldest records of a log',
  examples: ['orders --through 100'],
  operands: ['log'],
  options: {
    log,
    through: index('Index of the last record to drop.'),
    dropUnread: toggle({
      description: 'Also drop records that a cursor, a consumer group or a delivery has not read yet.',
    }),
    ...shardContacts,
    json,
  },
  async run(settings) {
    const { through } = settings;
    if (through === undefined) throw badOption('--through is needed: the index of the last record to drop');
    return await withLogs(settings, async (logs) => {
      const found = await existing(logs, settings.log!);
      const { firstIndex, lastIndex } = await found.status();
      if (through > lastIndex)
        throw new ScriptoriumError(
          'BEYOND_TAIL',
          `${found.name} ends at ${lastIndex}, before index ${through}, so nothing was dropped`,
        );
      const wanted = Math.max(0, through - firstIndex + 1);
      if (wanted > 0 && !settings.dropUnread) await assertRead(found, through);
      // A cluster that still runs version 6 of the named logs has no holds, and does not know `dropUnread`.
      let held = wanted > 0 ? await found.truncatePrefix(through) : 0;
      if (held > 0 && settings.dropUnread) held = await found.truncatePrefix(through, { dropUnread: true });
      const count = wanted - held;
      if (settings.json) printJson({ count, firstIndex: firstIndex + count });
      else print(`dropped ${formatCounted(count, 'record')}; ${found.name} begins at ${firstIndex + count}`);
    });
  },
});

const group = logName({ description: 'Name of the consumer group.' });

const deadLetters = defineCommand({
  parent,
  name: 'dead-letters',
  summary: 'print the records that a consumer group has given up on, one line of JSON each',
  examples: ['orders mail'],
  operands: ['log', 'group'],
  options: { log, group, ...shardContacts },
  run: (settings) =>
    withLogs(settings, async (logs) => {
      const found = (await existing(logs, settings.log!)).group(settings.group!);
      await printAll(
        process.stdout,
        () => found.deadLetters(),
        ({ index, deliveries, bytes }) =>
          harmless([Buffer.from(`${JSON.stringify({ index, deliveries, ...contentOf(bytes) })}\n`)]),
      );
    }),
});

const retry = defineCommand({
  parent,
  name: 'retry',
  summary: 'return the dead letters of a consumer group to the group for another attempt',
  examples: ['orders mail'],
  operands: ['log', 'group'],
  options: { log, group, ...shardContacts, json },
  run: (settings) =>
    withLogs(settings, async (logs) => {
      const retried = await (await existing(logs, settings.log!)).group(settings.group!).retryDeadLetters();
      const rest = retried.hasMore
        ? '; more remain: run this command again when the group has processed its waiting records'
        : '';
      if (settings.json) printJson(retried);
      else print(`sent ${formatCounted(retried.count, 'dead letter')} back to group ${settings.group}${rest}`);
    }),
});

export const release = defineCommand({
  name: 'release',
  examples: ['--cluster restored/cluster.json'],
  options: { ...shardContacts, json },
  run: (settings) =>
    withLogs(settings, async (logs) => {
      const released = await logs.releaseHold();
      if (settings.json) printJson({ released });
      else print(released ? 'released: overdue expiries and timers take effect now' : 'there was no hold to release');
    }),
});

export const LOG_COMMANDS = [append, read, follow, list, trim, deadLetters, retry, printDirectory];
