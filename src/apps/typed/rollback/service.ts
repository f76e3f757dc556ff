/** Shows which states are kept from before migrations, and brings the time into the log when one has had its own. */
import { formatBytes, formatCounted, type Service, type WorkerContext } from '../../../service.ts';
import { TYPED_COMMAND } from '../format/calls.ts';
import type { KeptFigures, RollbackFigures } from '../format/rollback.ts';

const EXPIRE = Uint8Array.of(TYPED_COMMAND.expire);

export function rollbackService(worker: WorkerContext): Service {
  let kept: readonly KeptFigures[] = [];
  return {
    applied(report: RollbackFigures | null | undefined) {
      kept = report?.kept ?? [];
      worker.wakeAt(report?.nextMillis ?? null);
    },
    async wake() {
      await worker.client.propose(EXPIRE, { evenIfFull: true });
    },
    status: () => (kept.length === 0 ? undefined : { figures: { kept }, lines: kept.map(describe) }),
  };
}

function describe({ version, untilMillis, bytes, recorded, unrecorded }: KeptFigures): string {
  const until = untilMillis === null ? '' : ` until ${new Date(untilMillis).toISOString()}`;
  const lost = unrecorded === 0 ? '' : `; a rollback would LOSE ${formatCounted(unrecorded, 'call')} beyond its bounds`;
  return `version ${version} is kept${until}, with ${formatCounted(recorded, 'later call')} (${formatBytes(bytes)})${lost}`;
}
