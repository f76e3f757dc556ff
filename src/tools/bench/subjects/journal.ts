/** A benchmark subject that appends to a `DurableLog`, or reads one, in this process, without a network or a state machine. */

import { join } from 'node:path';
import { DurableLog, type WriteOptions } from '../../../journal.ts';
import { openInScratchDirectory } from '../../../storage/scratch-directory.ts';
import { LOCAL_LOG } from '../../load/hardware.ts';
import { logTarget } from '../../load/log-target.ts';
import { type Calls, type MeasuredSystem, ownReading, type Subject } from '../../load/subject.ts';
import type { Reading } from '../../load/utilization.ts';
import { appendWorkload } from '../../load/workload.ts';
import { UNOBSERVED } from './kv.ts';
import { type ReadableStore, type Reads, readTargets } from './reads.ts';
import { Written } from './written.ts';

const TRIM_MILLIS = 50;
const MAX_KEPT_BYTES = 2 ** 30;

export interface JournalOptions {
  /** Where to create the temporary directory of the log. */
  readonly parentDirectory: string;
  readonly allowBuffered: boolean;
  readonly writing?: WriteOptions;
  /** Whether to keep the newest MAX_KEPT_BYTES, so that `readBack` can check that they are in the log. */
  readonly verify: boolean;
}

/**
 * A subject with one more method, `reopen`, which closes the log and opens it with other settings. `reopen` must not be
 * called while a load is running. The log keeps its files, so that all settings are measured on the same files.
 */
type JournalSubject = Subject & { reopen(settings: WriteOptions): Promise<void> };

export const journalSubject = (options: JournalOptions): Promise<JournalSubject> =>
  openInScratchDirectory(options.parentDirectory, (directory) => openIn(directory, options));

/** A subject for a read load. The calls that write go to a second log in the directory, which is trimmed. */
export const journalReadSubject = (
  { parentDirectory, allowBuffered }: JournalOptions,
  reads: Reads,
): Promise<Subject> =>
  openInScratchDirectory(parentDirectory, async (directory) => {
    const log = await DurableLog.open({ directory: join(directory, 'log'), create: true, allowBuffered });
    const written = log.sublog(1);
    const timer = setInterval(() => written.truncatePrefix(written.lastIndex).catch(() => {}), TRIM_MILLIS);
    const close = (): Promise<void> => {
      clearInterval(timer);
      return log.close();
    };
    const store: ReadableStore = {
      append: (entries) => log.appendBatch(entries),
      get: (index) => log.get(index),
      async scan(from, limit, visit) {
        for await (const { bytes } of log.read({ from, limit })) visit(bytes);
      },
    };
    const target = await readTargets(store, reads, (entries) => written.appendBatch(entries)).catch((error: unknown) =>
      close().then(() => Promise.reject(error)),
    );
    return { mode: 'DurableLog', system: systemOf(() => log, directory), target, readBack: async () => null, close };
  });

function systemOf(log: () => DurableLog, directory: string): MeasuredSystem {
  const { directIo, writeMode } = log().stats();
  return {
    ...UNOBSERVED,
    transport: 'none',
    directIo,
    writeMode,
    directory,
    readings: async () => [journalReading(log())],
  };
}

/** Reads the resource counters of this process, which both makes the load and writes `log`. */
export function journalReading(log: DurableLog): Reading {
  const { syncs, blockBytes: bytes } = log.stats();
  const { host, usage } = ownReading();
  return { id: LOCAL_LOG, host, roles: ['scribe', 'load'], usage: { ...usage, written: { bytes, syncs } } };
}

async function openIn(directory: string, { allowBuffered, writing, verify }: JournalOptions): Promise<JournalSubject> {
  const options = { ...writing, directory: join(directory, 'log'), create: true, allowBuffered };
  let log = await DurableLog.open(options);
  let scans = 0;
  let trimming = Promise.resolve(0);
  let isOpen = true;
  /** For earlier moments, oldest first: how much the journal had written, and where the log ended. */
  const marks: { readonly blockBytes: number; readonly lastIndex: number }[] = [];
  // Drop old entries regularly, so that a long load does not fill the disk, and the log reuses files as in production.
  const timer = setInterval(() => {
    if (!isOpen || scans > 0) return;
    const { blockBytes } = log.stats();
    if (marks.at(-1)?.lastIndex !== log.lastIndex) marks.push({ blockBytes, lastIndex: log.lastIndex });
    let unneeded = 0;
    while (marks.length > 0 && (!verify || blockBytes - marks[0]!.blockBytes > MAX_KEPT_BYTES))
      unneeded = marks.shift()!.lastIndex;
    if (unneeded > 0) trimming = log.truncatePrefix(unneeded);
  }, TRIM_MILLIS);
  const written = new Written();
  return {
    mode: 'DurableLog',
    system: {
      ...systemOf(() => log, directory),
      async *scan() {
        scans += 1;
        try {
          for await (const { bytes } of log.read()) yield bytes.length;
        } finally {
          scans -= 1;
        }
      },
    },
    target({ batch, blockSize, compressibility }: Calls) {
      const command = appendWorkload(blockSize, compressibility);
      const onAcknowledged = written.begin(command);
      return logTarget(log, command, batch, (index, first) => verify && onAcknowledged(index, first, batch));
    },
    async readBack() {
      if (!verify) return null;
      clearInterval(timer);
      await trimming;
      return await written.acknowledgements.readBackLog(log, written.command);
    },
    async reopen(settings) {
      isOpen = false;
      await trimming.finally(() => log.close());
      log = await DurableLog.open({ ...options, ...settings });
      isOpen = true;
    },
    async close() {
      clearInterval(timer);
      await trimming.finally(() => log.close());
    },
  };
}
