/**
 * The worker's service for kept states. Before each migration, a typed state machine keeps a copy of its state, and it
 * then records the later calls, so that a rollback can replay them on that copy (kept-states.ts). Calls beyond
 * `rollback.maxCalls` are not recorded, and a rollback would lose them.
 *
 * The service shows the kept states in the worker's status, and raises an alarm if a rollback would lose calls.
 */
import type { AlarmKind, Alarms } from '../../../base/alarms/alarms.ts';
import { formatBytes, formatCounted } from '../../../base/format.ts';
import type { ServiceStatus } from '../../../net/status/services.ts';
import type { Service, WorkerContext } from '../../../node/worker/service.ts';
import type { KeptStateStats } from '../format/rollback.ts';

export function rollbackService(worker: WorkerContext): Service {
  let kept: readonly KeptStateStats[] = [];
  return {
    applied(report: readonly KeptStateStats[] | null | undefined) {
      kept = report ?? [];
    },
    checkAlarms: () => updateRollbackAlarm(worker.alarms, kept, worker.isLeader()),
    status: () => (kept.length === 0 ? undefined : rollbackStatus(kept)),
  };
}

const LOSSY_ROLLBACK: AlarmKind = {
  code: 'lossy-rollback',
  severity: 'warning',
  scope: 'cluster',
  costs: 'a rollback would lose the calls that are not recorded',
  remedy: 'if the migration is wrong, roll it back now; if it is right, wait, or deploy a lower `rollback.keepMillis`',
};

/** Raises or clears the alarm `lossy-rollback`. Only the leader raises it, as every worker would report the same. */
export function updateRollbackAlarm(alarms: Alarms, kept: readonly KeptStateStats[], leads: boolean): void {
  const lossy = leads ? totalsOf(kept).findLast(({ unrecorded }) => unrecorded > 0) : undefined;
  const message = lossy === undefined ? null : `some calls since version ${lossy.version} were not recorded`;
  alarms.update(LOSSY_ROLLBACK, message, { cause: lossy && describe(lossy) });
}

export const rollbackStatus = (kept: readonly KeptStateStats[]): ServiceStatus => ({
  stats: { kept },
  lines: totalsOf(kept).map(describe),
});

/**
 * Each kept state counts only the calls up to the next kept state. Returns the states with counts of all later calls,
 * because a rollback affects all of them.
 */
function totalsOf(kept: readonly KeptStateStats[]): readonly KeptStateStats[] {
  return kept.map((state, position) => {
    const sum = (field: 'recorded' | 'unrecorded') => kept.slice(position).reduce((all, one) => all + one[field], 0);
    return { ...state, recorded: sum('recorded'), unrecorded: sum('unrecorded') };
  });
}

function describe({ version, untilMillis, bytes, recorded, unrecorded }: KeptStateStats): string {
  const until = untilMillis === null ? '' : ` until ${new Date(untilMillis).toISOString()}`;
  const lost = unrecorded === 0 ? '' : `; a rollback would LOSE ${formatCounted(unrecorded, 'call')} (not recorded)`;
  return `version ${version} is kept${until} for a rollback, with ${formatCounted(recorded, 'call')} since the migration (${formatBytes(bytes)})${lost}`;
}
