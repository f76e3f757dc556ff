/**
 * The versions of the named logs' state machine. All workers must apply an entry by the same rules, so the replicated
 * log names the version, and a worker behaves as that version until the leader deploys a newer one. Code that changes
 * behaviour must therefore check `LogTable.version`. A snapshot begins with the version that wrote it.
 *
 * - Version 5 is the oldest that can be replayed. Version 4 of the typed runtime contains it.
 * - Version 6 has new rules for consumer groups (decision 0150), higher limits (decision 0144), and sequence marks
 *   (decision 0151). Version 5 of the typed runtime contains it.
 * - Version 7 lets readers hold their logs, counts ids from the time of the first change, and fits the producers of
 *   streams into the memory (decision 0181). Version 6 of the typed runtime contains it.
 */

export const LOGS_VERSION = 7;
export const OLDEST_LOGS_VERSION = 5;
