/**
 * What a blob store asks about its log. Whether a blob may be stored, fetched or deleted depends on how far the log has
 * come, and on the configuration in it. The answers change with every message, so each is a function that looks anew.
 */

import { membersOf, peerAddressesOf } from '../../../core/quorum.ts';
import type { EntryId, StorageUuid } from '../../../core/types.ts';
import { storageOf } from '../../../net/rpc/objects.ts';
import type { Snapshot } from '../../../wire/snapshot.ts';
import type { ScribeDriver } from '../driver.ts';
import { type JournalStore, reaches } from '../log-store.ts';
import type { BlobStoreOptions } from './store.ts';

/** `BlobStoreOptions` describes each of the functions. `own` names this scribe's disk. */
export function factsOfLog(driver: ScribeDriver, store: JournalStore, own: StorageUuid) {
  /** The newest configuration that this scribe has heard of, which may not be in its log yet. */
  const heard = () => driver.core.peers.configuration;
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
    coldThrough: () => heard().coldThrough ?? 0,
    loggedColdThrough: () => driver.core.configuration.configuration.coldThrough ?? 0,
    hasTiering: () => heard().archive?.tiering === true,
    peers: () => (driver.core.mayStore ? peerAddressesOf(heard(), own) : null),
    enough: () => {
      const others = membersOf(heard()).filter((member) => member.storageUuid !== own);
      return Math.max(1, others.length - storageOf(heard()).quorum + 1);
    },
  } satisfies Partial<BlobStoreOptions>;
}
