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
 * Returns the facts; see `BlobStoreOptions` for the meaning of each. `own` is the storage uuid of this scribe, and
 * `addressesIn` returns the addresses at which the other members of a configuration answer.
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
    logStart: () => store.state().logStart.index,
    tail: () => driver.core.tail.index,
    reached: () => {
      const { commit, durableTail } = driver.core;
      return Math.min(commit.index, durableTail.index);
    },
    takes: (snapshot: Snapshot) => driver.core.takes(snapshot),
    has: (entry: EntryId) => {
      const log = store.state();
      return entry.index <= log.logStart.index || (entry.index <= driver.core.durableTail.index && reaches(log, entry));
    },
    coldThrough: () => newest().coldThrough ?? 0,
    loggedColdThrough: () => driver.configurations.configuration.configuration.coldThrough ?? 0,
    hasTiering: () => newest().archive?.tiering === true,
    peers: () => (driver.core.mayStore ? addressesIn(newest()) : null),
    enough: () => {
      const others = membersOf(newest()).filter((member) => member.storageUuid !== own);
      return Math.max(1, others.length - storageOf(newest()).quorum + 1);
    },
  } satisfies Partial<BlobStoreOptions>;
}
