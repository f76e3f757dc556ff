/**
 * This folder tests one drive with the journal alone, without a cluster. There are two tests:
 * - The burn-in (burn-in.ts) overwrites a part of the drive many times, and reads everything back.
 * - The power test (power-test.ts) finds out whether acknowledged writes survive a real power cut.
 *
 * This file writes and verifies the records of both. The content of a record follows from a seed and the record's index,
 * and a log acknowledges its records in order. So one index says everything that the drive has promised to keep.
 */
import { statfs } from 'node:fs/promises';
import { hostname } from 'node:os';
import { ScriptoriumError } from '../../base/errors.ts';
import { formatBytes } from '../../base/format.ts';
import { deviceOf } from '../../storage/device.ts';
import { DurableLog } from '../../storage/durable-log.ts';
import { cannotRead, codeOf } from '../../storage/file-errors.ts';
import { type LoadOptions, runLoad } from '../load/load.ts';
import type { Recorded } from '../load/recorder.ts';
import type { Values } from '../load/values.ts';
import { damageIn, verifyRecords } from '../load/verifier.ts';

/** A test leaves this share of the file system free for other programs, but at least `minBytes`, at most `maxBytes`. */
const LEFT_FREE = { share: 0.05, minBytes: 2 ** 30, maxBytes: 16 * 2 ** 30 };

export interface Drive {
  readonly host: string;
  /** Such as `nvme0n1 (Samsung SSD 990, write back, FUA)`, or null if the device is unknown. */
  readonly device: string | null;
  readonly fileSystem: string;
  readonly writeMode: string;
  readonly durabilityWarning: string | null;
}

export function driveOf(log: DurableLog, directory: string): Drive {
  const { fileSystem, writeMode, durabilityWarning } = log.stats();
  return { host: hostname(), device: deviceOf(directory), fileSystem, writeMode, durabilityWarning };
}

/** Returns the free bytes of the file system of `directory`, and how many of them a test may use. */
export async function spaceIn(directory: string): Promise<{ freeBytes: number; usableBytes: number }> {
  const { bavail, blocks, bsize } = await statfs(directory).catch((error: unknown) => {
    if (codeOf(error) === 'ENOENT') throw new ScriptoriumError('BAD_OPTION', `--dir: ${directory} does not exist`);
    throw cannotRead(directory, error);
  });
  const leftBytes = Math.min(LEFT_FREE.maxBytes, Math.max(LEFT_FREE.minBytes, LEFT_FREE.share * blocks * bsize));
  return { freeBytes: bavail * bsize, usableBytes: bavail * bsize - leftBytes };
}

/** Rejects with NO_SPACE if a test may use no more space in `directory`. */
export async function requireSpace(directory: string): Promise<void> {
  const { freeBytes, usableBytes } = await spaceIn(directory);
  if (usableBytes > 0) return;
  const message = `only ${formatBytes(freeBytes)} are free in ${directory}, and the test leaves them to other programs`;
  throw new ScriptoriumError('NO_SPACE', `${message}; free some space, and run it again`);
}

/** Opens the log of a test. The scrubber is off, because its reads would disturb the measurement. */
export const openLog = (directory: string, create: boolean): Promise<DurableLog> =>
  DurableLog.open({ directory, create, scrubBytesPerSecond: 0 });

interface Writing extends Omit<LoadOptions, 'batch' | 'warmupSeconds'> {
  readonly directory: string;
  readonly signal: AbortSignal;
  /** Called after each group commit, with the index up to which all records are acknowledged. */
  onAcknowledged(index: number): void;
}

/** Appends records until the load ends. Rejects at the first failed write, and before the file system is full. */
export async function writeRecords(log: DurableLog, values: Values, writing: Writing): Promise<Recorded> {
  const failed = new AbortController();
  const signal = AbortSignal.any([failed.signal, writing.signal]);
  const firstIndex = log.lastIndex + 1;
  const buffer = values.make(0); // `append` copies its bytes, so all callers can share one buffer
  const fail = (error: unknown): never => {
    failed.abort(error);
    throw error;
  };
  const append = (sequence: number): Promise<number> => {
    failed.signal.throwIfAborted(); // this record would get the index of the record that has failed
    return log.append(values.make(firstIndex + sequence, buffer)).catch(fail);
  };
  const acknowledged = (index: number): void => {
    if (index === log.lastIndex && !signal.aborted) writing.onAcknowledged(index);
  };
  const onProgress: Writing['onProgress'] = (recorder, seconds) => {
    requireSpace(writing.directory).catch((error: unknown) => failed.abort(error));
    writing.onProgress?.(recorder, seconds);
  };
  const options = { ...writing, batch: 1, warmupSeconds: 0, signal, onProgress };
  const recorded = await runLoad({ caller: () => append, acknowledged }, options);
  failed.signal.throwIfAborted();
  return recorded;
}

export interface Verified {
  /** The number of records that were read, and had the right content. */
  readonly intact: number;
  /** The last index of the log on the drive, or null if the journal cannot be opened. */
  readonly lastIndex: number | null;
  /** What is lost or damaged, or null if nothing is. */
  readonly problem: string | null;
}

/**
 * Compares the records `from` to `to` with what was written. It recovers the journal anew and reads with direct I/O, so
 * neither the writer's memory nor the page cache can answer for the drive. It changes no file.
 * @param onRead Called for each record that was read, whether or not it is intact. It may throw to end the verification.
 */
export async function verifyJournal(
  directory: string,
  values: Values,
  { from, to }: { readonly from: number; readonly to: number },
  onRead?: (isIntact: boolean) => void,
): Promise<Verified> {
  const opened = await DurableLog.openReadOnly({ directory }).catch(damageIn);
  if (typeof opened === 'string')
    return { intact: 0, lastIndex: null, problem: `the journal cannot be opened (${opened})` };
  await using log = opened;
  const isAsWritten = (index: number, bytes: Buffer): boolean => {
    const isIntact = values.check(index, bytes);
    onRead?.(isIntact);
    return isIntact;
  };
  return { ...(await verifyRecords(log, { from, to, isAsWritten })), lastIndex: log.lastIndex };
}
