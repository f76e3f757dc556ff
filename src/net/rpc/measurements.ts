/** Has a running server measure what it stands on, for reports. */
import type { NativeDiskProbe } from '../../base/addon/addon.ts';
import { ScriptoriumError } from '../../base/errors.ts';
import type { Access } from '../security.ts';
import { askOnce } from './status-queries.ts';

/** Enough for a disk that takes 50 ms for each write. */
const PROBE_MILLIS = 30_000;

/**
 * What `probe-disk` finds on the disk of a scribe, with few writes. They are about 200 MiB, and slow down the log meanwhile.
 * Rejects with FORBIDDEN, with NO_SPACE if the disk has little room, or with an error of the disk or the link.
 */
export async function probeDiskOf(address: string, access: Access): Promise<NativeDiskProbe> {
  const probe = await askOnce(address, access, (request) => ({ kind: 'probeDisk', request }), PROBE_MILLIS);
  const { rows } = probe as Partial<NativeDiskProbe>;
  if (Array.isArray(rows) && rows.every((row) => typeof row?.bytes === 'number')) return probe as NativeDiskProbe;
  throw new ScriptoriumError('BAD_FRAME', `${address} tells nothing about its disk`, { outcome: 'unknown' });
}
