/**
 * Gives a scribe's blob store (store.ts) a view of the log. Whether a blob may be stored, fetched or deleted depends on
 * the progress of the log and on the cluster's configuration. Both change with every message, so each fact is a
 * function that reads the current value.
 */

import { membersOf } from '../../../core/quorum.ts';
import type { Configuration, EntryId, StorageUuid } from '../../../core/types.ts';
import { storageOf } from '../../../net/rpc/objects.ts';
import type { Snapshot } from '../../../wire/snapshot.ts';
import type { ScribeDriver } from '../driver.ts';
import { type JournalStore, reaches } from '../log-store.ts';
import type { BlobStoreOptions } from './store.ts';

/**
 * Returns the facts, as a part of the store's options.
 * @param own - The storage uuid of this scribe.
 * @param addressesIn - Returns the addresses at which the other members of a configuration answer.
 */
export function factsOfLog(
  driver: ScribeDriver,
  store: JournalStore,
  own: StorageUuid,
  addressesIn: (configuration: Configuration) => readonly string[],
) {
  /** The newest configuration that this scribe knows of. It may not be in this scribe's log yet. */
  const newest = () => driver.configurations.peers.configuration;
  return {
    /** The index of the last entry that was dropped from the start of the log; 0 if none was. */
    logStart: () => store.state().logStart.index,
    /** The index of the last entry of the log. */
    tail: () => driver.core.tail.index,
    /** The last index that is both durable on this disk and known to be committed. */
    committedOnDisk: () => {
      const { commit, durableTail } = driver.core;
      return Math.min(commit.index, durableTail.index);
    },
    refreshDurableTail: () => {
      driver.collectProgress();
      return driver.core.durableTail.index;
    },
    /** Whether the log could start at this snapshot. It cannot if, for example, the two contradict each other. */
    acceptsSnapshot: (snapshot: Snapshot) => driver.core.takes(snapshot),
    /** Whether the log durably has an entry of this index and term, or has already dropped that index. */
    isDurable: (entry: EntryId) => {
      const log = store.state();
      return entry.index <= log.logStart.index || (entry.index <= driver.core.durableTail.index && reaches(log, entry));
    },
    /** The data blobs up to this id are cold: the archive has them, so the scribes may delete them. */
    coldThrough: () => newest().coldThrough ?? 0,
    /** Like `coldThrough`, but by this disk's own log, which is all that a tool sees when it reads the disk. */
    loggedColdThrough: () => driver.configurations.configuration.configuration.coldThrough ?? 0,
    /** Whether the cluster leaves old data blobs to its archive. */
    hasTiering: () => newest().archive?.tiering === true,
    /** The addresses of the other scribes; null while this scribe must store nothing. */
    peers: () => (driver.core.mayStore ? addressesIn(newest()) : null),
    /** How many other scribes must answer, so that they and this scribe include a member of every quorum. */
    answersNeeded: () => {
      const others = membersOf(newest()).filter((member) => member.storageUuid !== own);
      return Math.max(1, others.length - storageOf(newest()).quorum + 1);
    },
  } satisfies Partial<BlobStoreOptions>;
}
