/** Formats the shards of named machines as a table, for the commands `status` and `top` and for the dashboard. */
import type { Alarm } from '../../../base/alarms/alarms.ts';
import { formatBytes } from '../../../base/format.ts';
import type { Health } from '../../../net/status/services.ts';
import { healthOf } from '../health/checker.ts';
import { describe } from '../health/kinds.ts';
import { countingAmong, type ShardStatus } from './cluster-status.ts';

export const SHARD_COLUMNS = ['shard', 'state', 'leader', 'workers', 'code', 'commit', 'copies', 'bytes', 'quota'];

export interface ShardRow {
  readonly health: Health;
  /** The messages of the alarms about this shard; empty if there are none. */
  readonly why: string;
  /** The id of the shard's leader; null if there is none. */
  readonly leader: string | null;
  /** A cell for each of `SHARD_COLUMNS`. */
  readonly cells: readonly (string | number)[];
}

/** Returns how many of a shard's voters can store entries and keep up, such as `2 of 3`. */
function copiesOf({ status }: ShardStatus): string {
  const counting = countingAmong(status);
  const voters = status.configuration?.scribes ?? [];
  return `${voters.filter(({ storageUuid }) => counting.has(storageUuid)).length} of ${voters.length}`;
}

/** Returns the word for the column `state`. An outage shows even if its alarm is about the whole cluster or machine. */
function stateOf({ status }: ShardStatus, own: readonly Alarm[]): string {
  if (own.some(({ code }) => code === 'full-quota')) return 'full';
  if (!status.quorum) return 'no quorum';
  if (status.leader === null) return status.workers.length === 0 ? 'no worker' : 'no leader';
  return own[0]?.code ?? 'ok';
}

export function shardRow(shard: ShardStatus, alarms: readonly Alarm[]): ShardRow {
  const { label, status, usedBytes, quotaBytes } = shard;
  const own = alarms.filter((alarm) => alarm.shard === label);
  return {
    health: status.leader === null || !status.quorum ? 'bad' : healthOf(own),
    why: own.map((alarm) => `${alarm.server === undefined ? '' : `${alarm.server}: `}${describe(alarm)}`).join('; '),
    leader: status.leader,
    cells: [
      label,
      stateOf(shard, own),
      status.leader ?? 'none',
      status.workers.length,
      status.workers.find(({ workerId }) => workerId === status.leader)?.code.slice(0, 6) ?? 'none',
      status.commitIndex,
      copiesOf(shard),
      formatBytes(usedBytes),
      quotaBytes === null ? 'default' : formatBytes(quotaBytes),
    ],
  };
}
