/**
 * Opens the history of a cluster (history.ts), either from a stopped scribe's directory or from the running cluster.
 * The history consists of the log entries. If the start of the log was dropped, the history begins with a snapshot.
 */

import { isScriptoriumError, ScriptoriumError } from '../../../base/errors.ts';
import { type Batch, lastIndex, ORIGIN } from '../../../core/types.ts';
import { readClusterLog, withHeldHistory } from '../../../net/rpc/log-reader.ts';
import { listSnapshots, readSnapshot } from '../../../net/rpc/snapshots.ts';
import { type FoundScribe, furthestScribe } from '../../../net/rpc/status-queries.ts';
import type { Access } from '../../../net/security.ts';
import { decodeBatches } from '../../../wire/batch/batch.ts';
import type { Archive } from '../../archive/archive.ts';
import { type ArchivedHistory, historyOfOneCode } from '../archive/history.ts';
import { openArchive } from '../archive/open.ts';
import { OfflineJournal } from '../offline/offline-journal.ts';
import { StoppedScribe } from '../offline/stopped-scribe.ts';
import { SurvivingLog } from '../offline/surviving-log.ts';
import type { History } from './history.ts';
import { oneShardNamed } from './shard-contacts.ts';

const READ_BYTES = 1024 * 1024;

/**
 * Calls `use` with the history in a stopped scribe's directory. The last entries may not have been committed. Rejects
 * with CORRUPT if the start of the log was dropped and the snapshot cannot be read.
 * @param shard - The name of a shard, such as `seats/3`. The default is shard 0.
 */
export const withDirectoryHistory = <T>(
  directory: string,
  allowBuffered: boolean,
  use: (history: History) => Promise<T>,
  shard?: string,
): Promise<T> =>
  OfflineJournal.withAll([directory], allowBuffered, async ([opened]) => {
    const scribe = await StoppedScribe.of(shard === undefined ? opened! : await shardIn(opened!, shard));
    const { logStart } = scribe.log;
    if (logStart.index === 0) return await use({ start: null, batches: () => readEntries(scribe, 0) });
    const start = scribe.snapshots.find(({ snapshot }) => snapshot.id.index >= logStart.index);
    if (start === undefined)
      throw new ScriptoriumError('CORRUPT', `the snapshot up to entry ${logStart.index} is damaged in ${directory}`);
    return await use({ start, batches: () => readEntries(scribe, start.snapshot.id.index) });
  });

/** Finds a shard's log by the newest list of machines in `first`, which is the log of shard 0. */
async function shardIn(first: OfflineJournal, name: string): Promise<OfflineJournal> {
  const list = await new SurvivingLog(await StoppedScribe.of(first), []).configuration();
  const found = list && oneShardNamed(list, name);
  if (found !== undefined && first.journal.sublogs().includes(found.shard)) return first.forShard(found.shard);
  const message = `no log of the shard ${name} was found in ${first.directory}; give the directory of another scribe`;
  throw new ScriptoriumError('BAD_OPTION', message);
}

async function* readEntries(scribe: StoppedScribe, after: number): AsyncGenerator<Batch, void> {
  for (let next = after + 1; next <= scribe.log.tail.index; )
    for (const batch of decodeBatches(await scribe.read(next, READ_BYTES))) {
      yield batch;
      next = batch.firstIndex + batch.count;
    }
}

/** How to read a running cluster's archive, if it has one. */
export interface ArchiveReading {
  readonly keyFile?: string | undefined;
  readonly progress?: (step: string, share: number) => void;
  /** Called with the reason if the archive cannot be used. The history then has only what the scribes still keep. */
  readonly unused?: (why: string) => void;
}

/**
 * Calls `use` with the committed history of a running cluster. Entries that the scribes have dropped come from the
 * archive, if there is one. The scribes keep their part until `use` has ended. If they have to give up that hold,
 * reading fails with RANGE_GONE. Rejects with UNREACHABLE if no scribe answers at `addresses`.
 */
export async function withClusterHistory<T>(
  access: Access,
  addresses: readonly string[],
  use: (history: History) => Promise<T>,
  reading: ArchiveReading = {},
): Promise<T> {
  const found = await furthestScribe(access, addresses);
  // The start of the log can move until the hold is in place, so ask for it again.
  const read = async (): Promise<T> =>
    await withHistoryOf(await furthestScribe(access, addresses), access, addresses, use, reading);
  return await withHeldHistory(access, addresses, found.status.logStart, read);
}

async function withHistoryOf<T>(
  { address, status }: FoundScribe,
  access: Access,
  addresses: readonly string[],
  use: (history: History) => Promise<T>,
  { keyFile, progress, unused }: ArchiveReading,
): Promise<T> {
  if (status.logStart.index === 0) return await use({ start: null, batches: () => readClusterLog(access, addresses) });
  const url = status.configuration.archive?.url;
  let archive: Archive | undefined;
  const archived = async (): Promise<History | null> => {
    if (url === undefined) return null;
    archive = await openArchive({ url, keyFile, clusterId: access.clusterId, shard: access.shard });
    const found = await historyOfOneCode(archive, undefined, progress);
    if (found.lastIndex >= status.logStart.index) return continued(found, access, addresses);
    const message = `the archive ends at entry ${found.lastIndex}, before the scribes' log begins`;
    throw new ScriptoriumError('RANGE_GONE', message);
  };
  try {
    const history = await archived().catch((error: unknown) => {
      if (!isScriptoriumError(error)) throw error;
      unused?.(error.message);
      return null;
    });
    return await use(history ?? (await keptHistory(access, addresses, address, status.logStart.index)));
  } finally {
    archive?.close();
  }
}

/** Returns the archived history, followed by the newer entries from the scribes. */
const continued = ({ start, batches }: ArchivedHistory, access: Access, addresses: readonly string[]): History => ({
  start,
  async *batches() {
    let last = start?.snapshot.id ?? ORIGIN;
    for await (const batch of batches()) {
      yield batch;
      last = { index: lastIndex(batch), term: batch.term };
    }
    yield* readClusterLog(access, addresses, last);
  },
});

/**
 * Returns the history that the scribes still keep: a snapshot, and the log after it. The snapshot is the oldest one
 * that covers all dropped entries, which are those up to `logStart`.
 */
async function keptHistory(
  access: Access,
  addresses: readonly string[],
  address: string,
  logStart: number,
): Promise<History> {
  const oldest = (await listSnapshots(access, addresses)).findLast(({ snapshot }) => snapshot.id.index >= logStart);
  if (oldest === undefined) throw new ScriptoriumError('CORRUPT', `the scribe at ${address} has lost its snapshot`);
  const { snapshot } = oldest;
  const start = { snapshot, blocks: () => readSnapshot(access, addresses, snapshot) };
  return { start, batches: () => readClusterLog(access, addresses, snapshot.id) };
}
