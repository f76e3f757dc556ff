/** Filler leaves the disks only when a snapshot covers it. So a leader that gets no snapshots takes none unasked. */
import { ScriptoriumError } from '../../../base/errors.ts';
import type { SnapshotsStatus } from '../../../net/status/status.ts';

/** Fewer failures in a row may be due to a server that has restarted. */
const MAX_FAILURES = 3;

export function fillerRefusal({ logBytes, failures, lastError }: SnapshotsStatus): ScriptoriumError | null {
  if (logBytes !== null && failures < MAX_FAILURES) return null;
  const why =
    logBytes === null
      ? 'this cluster takes no snapshots; give its state machine `snapshot` and `restore`, and leave `snapshotLogBytes` on'
      : `its snapshots fail (${lastError}); mend that first`;
  return new ScriptoriumError('SNAPSHOT_REFUSED', `no filler was appended, as it would stay in the log: ${why}`);
}
