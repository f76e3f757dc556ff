/**
 * Measures how much of the scribes' disks the named logs have filled.
 *
 * A log without retention grows for ever, and so do the events of a typed state machine. The alarm for the last free
 * GiB of a disk gives a busy cluster only minutes. So the leader compares the size of the data blobs with the space
 * that a quorum of scribes has left for them. Other files on the disks lower the limit, and do not count as used.
 */
import type { Bound, BoundKind } from '../../../base/alarms/bounds.ts';
import type { LogHost } from './host.ts';
import type { LogsStatus } from './status.ts';

const LOG_DISK_SPACE: BoundKind = {
  name: 'log-disk-space',
  counts: "bytes of the scribes' disks for named logs",
  whenFull: 'no records can be flushed, and appends and commands that emit events fail with OVERLOADED',
  remedy: 'give the largest logs a retention, trim them, enlarge the disks, or let an archive take the old records',
};

/** The scribes are asked for their free space at every fifth measurement. */
const MEASUREMENTS_PER_REQUEST = 5;

export class DiskBound {
  readonly #host: Pick<LogHost, 'isLeader' | 'dataBlobs'>;
  /** The free space in bytes. It is infinite while it is unknown. */
  #spaceBytes = Number.POSITIVE_INFINITY;
  #measurements = 0;
  #isAsking = false;

  constructor(host: Pick<LogHost, 'isLeader' | 'dataBlobs'>) {
    this.#host = host;
  }

  /**
   * Returns the bound on the leader, once it has data blobs and knows the free space. There is no such bound once old
   * records are left to an archive, because the scribes then make room by themselves.
   */
  measure({ storage, largest }: LogsStatus): readonly Bound[] {
    const used = storage?.dataBlobBytes ?? 0;
    if (!this.#host.isLeader() || used === 0 || storage?.coldBytes !== undefined) {
      this.#spaceBytes = Number.POSITIVE_INFINITY;
      this.#measurements = 0;
      return [];
    }
    if (this.#measurements++ % MEASUREMENTS_PER_REQUEST === 0 && !this.#isAsking) void this.#ask();
    if (!Number.isFinite(this.#spaceBytes)) return [];
    const fullest = largest[0] && `log ${largest[0].name}`;
    return [{ ...LOG_DISK_SPACE, used, limit: used + this.#spaceBytes, fullest }];
  }

  /** If too few scribes answer, keeps the previous answer. Other alarms report those scribes. */
  async #ask(): Promise<void> {
    this.#isAsking = true;
    const spaceBytes = await this.#host.dataBlobs.spaceBytes().catch(() => Number.POSITIVE_INFINITY);
    if (Number.isFinite(spaceBytes)) this.#spaceBytes = spaceBytes;
    this.#isAsking = false;
  }
}
