/**
 * Decides which logs a scribe runs beside shard 0. The scribe compares the logs in its journal with the newest
 * configuration of shard 0 that it knows to be committed. node/scribe/shards.ts carries out the result.
 *
 * The danger is to begin a log twice. A first voter begins a log as a voter, so a second beginning would forget votes
 * and acknowledged entries (R26). The obvious rule, to run exactly the listed shards, does just that: after a restart
 * the commit index may be behind, so that the scribe would drop a shard that is not listed yet, or begin a shard whose
 * deletion it has forgotten. So each log only moves forward, through three stages that its own records show:
 *
 * - `unbegun`: the log has no term. It has never answered anybody. A crash may have left its first entry behind.
 * - `begun`: the log has a term. That record is written last when a log begins, and a term never decreases.
 * - `deleted`: the log starts after `DELETED_INDEX`. One record drops all entries and leaves this mark for good.
 *
 * An old configuration can therefore only delay a step. It never says that a live shard was deleted, because the
 * numbers of shards only rise (`isDeletedShard`).
 */
import { MAX_INTEGER } from '../limits.ts';
import { isVoter } from '../quorum.ts';
import { isDeletedShard, shardNumbered, shardsOf } from '../shards.ts';
import type { Configuration, EntryId, HardState, StorageUuid, Voters } from '../types.ts';

/** The start of a deleted log. No entry can follow this index. */
export const DELETED_INDEX = MAX_INTEGER;

export type ShardStage = 'unbegun' | 'begun' | 'deleted';

export function stageOf(log: { readonly hardState: HardState; readonly logStart: EntryId }): ShardStage {
  if (log.logStart.index === DELETED_INDEX) return 'deleted';
  return log.hardState.term > 0 ? 'begun' : 'unbegun';
}

export type ShardStep =
  /** Write the log's first records. With `firstVoters` null, the log stays empty, and has no vote until it is added. */
  | { readonly kind: 'begin'; readonly firstVoters: Voters | null }
  /** Run the log as it is on the disk. */
  | { readonly kind: 'open' }
  /** Stop the log, mark it as deleted, and remove its files. */
  | { readonly kind: 'drop' };

/**
 * Returns what the scribe must do about each shard, by number. A shard without a step is left as it is.
 * @param committed A committed configuration of shard 0, which may be outdated.
 * @param stages The stage of each log in the journal, except shard 0.
 */
export function planShardLogs(
  committed: Configuration,
  stages: ReadonlyMap<number, ShardStage>,
  storageUuid: StorageUuid,
): Map<number, ShardStep> {
  const steps = new Map<number, ShardStep>();
  for (const shard of new Set([...stages.keys(), ...shardsOf(committed).map((listed) => listed.shard)])) {
    const stage = stages.get(shard);
    const firstVoters = shardNumbered(committed, shard)?.machine.firstVoters;
    if (stage === 'deleted' || isDeletedShard(committed, shard)) steps.set(shard, { kind: 'drop' });
    else if (stage === 'begun') steps.set(shard, { kind: 'open' });
    else if (firstVoters !== undefined)
      steps.set(shard, { kind: 'begin', firstVoters: isVoter(firstVoters, storageUuid) ? firstVoters : null });
  }
  return steps;
}
