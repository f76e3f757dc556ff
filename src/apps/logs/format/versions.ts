/**
 * The versions of the named logs' state machine. All workers must apply an entry by the same rules, so the replicated
 * log names the version, and a worker behaves as that version until the leader deploys a newer one. Code that changes
 * behaviour must therefore check `LogTable.version`. A snapshot begins with the version that wrote it.
 *
 * - Version 6 is that of release 0.3.0, and the oldest that can be replayed. Version 5 of the typed runtime contains it.
 * - Version 7 lets readers hold their logs, counts ids from the time of the first change, and fits the producers of
 *   streams into the memory. It has snapshots and imports, and refuses a trim beyond the end of a log.
 *   Version 6 of the typed runtime contains it.
 * - Version 8 lets an extent grow over the bodies of many batches, and lets readers hold a snapshot.
 *   Version 7 of the typed runtime contains it.
 */

export const LOGS_VERSION = 8;
export const OLDEST_LOGS_VERSION = 6;
