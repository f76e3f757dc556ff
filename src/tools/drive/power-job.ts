/** The steps of the power test that run on the tested host. power-test.ts starts each of them over ssh. */
import { existsSync, readFileSync } from 'node:fs';
import { mkdir, readdir, rm } from 'node:fs/promises';
import { hostname } from 'node:os';
import { join } from 'node:path';
import { ScriptoriumError } from '../../base/errors.ts';
import { replaceFile } from '../../ops/operator/files/directories.ts';
import { cannotRead, making, unlessAbsent } from '../../storage/file-errors.ts';
import { planFileRepairs } from '../../storage/journal-tools.ts';
import { Values } from '../load/values.ts';
import { directoryOf, type Found, POWER_QUEUE_DEPTH, type PowerJob, type PowerMessage } from './power-format.ts';
import { driveOf, openLog, requireSpace, verifyJournal, writeRecords } from './records.ts';

const BOOT_ID = '/proc/sys/kernel/random/boot_id';
const JOURNAL = 'journal';
/**
 * A file that the writer creates whenever it has time to stop. From another host, an orderly shutdown can look just like
 * a power cut, but it lets the drive empty its cache.
 */
const STOPPED = 'STOPPED';

/** Returns the id that Linux draws at each boot, or an empty string on another system. */
export const ownBootId = (): string => (existsSync(BOOT_ID) ? readFileSync(BOOT_ID, 'utf8').trim() : '');

type Send = (message: PowerMessage) => void;

const remove = ({ load }: PowerJob): Promise<void> => rm(directoryOf(load), { recursive: true, force: true });

async function write(job: PowerJob, send: Send, signal: AbortSignal): Promise<void> {
  const { load } = job;
  const bootId = ownBootId();
  if (bootId === '') throw new ScriptoriumError('IO_ERROR', `${BOOT_ID} is missing, so no restart could be seen`);
  if (bootId === job.bootId)
    throw new ScriptoriumError(
      'BAD_OPTION',
      'this host would also record the acknowledgements, and lose them with its power; run the command on another machine',
    );
  await requireSpace(load.parent);
  const directory = directoryOf(load);
  await making(directory, mkdir(directory));
  const log = await openLog(join(directory, JOURNAL), true).catch(async (error: unknown) => {
    await remove(job);
    throw error;
  });
  send({ started: { bootId, drive: driveOf(log, directory) } });
  try {
    const onAcknowledged = (acknowledged: number): void => send({ acknowledged });
    await writeRecords(log, new Values(load), {
      ...load,
      queueDepth: POWER_QUEUE_DEPTH,
      directory,
      signal,
      onAcknowledged,
    });
  } finally {
    await replaceFile(join(directory, STOPPED), '').finally(() => log.close());
  }
}

async function verify({ load, acknowledged }: PowerJob): Promise<Found> {
  const directory = directoryOf(load);
  const journal = join(directory, JOURNAL);
  // A directory that this user may not read must not count as a lost journal.
  const [names] = await Promise.all(
    [directory, journal].map((path) =>
      unlessAbsent(readdir(path)).catch((error) => Promise.reject(cannotRead(path, error))),
    ),
  );
  const records = names ? await verifyJournal(journal, new Values(load), { from: 1, to: acknowledged }) : null;
  const plan = records?.lastIndex === null ? await planFileRepairs(journal).catch(() => null) : null;
  return {
    bootId: ownBootId(),
    host: hostname(),
    wasStopped: names?.includes(STOPPED) ?? false,
    records,
    repairableIndex: plan?.cut?.keeps[0]?.tail.index ?? null,
  };
}

/** Runs one step. Aborting `signal` stops the step `write`. */
export async function runPowerJob(job: PowerJob, send: Send, signal: AbortSignal): Promise<void> {
  if (job.step === 'write') await write(job, send, signal);
  else if (job.step === 'verify') send({ found: await verify(job) });
  else await remove(job);
}
