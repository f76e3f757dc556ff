/**
 * Remembers the workers that speak only an older protocol version, so that the cluster does not turn on a feature that
 * they would not understand. A worker is remembered for a while after it disconnects, because it may be restarting with
 * the same old version. The configuration lists only scribes, so there is no other record of such a worker.
 *
 * Forgetting a worker, after that time or in a restart of this server, endangers no data. A worker persists nothing.
 * If it comes back after the feature was turned on, its links are refused with WRONG_PROTOCOL, so it can neither read
 * the log nor lead. The cluster only lacks that worker until it is upgraded. A worker that shares a node with a scribe
 * is never overlooked, because every member scribe must answer with the new version (status/protocols.ts).
 */
import type { Clock } from '../../base/clock.ts';
import type { WorkerIdentity } from '../../core/types.ts';
import { PROTOCOL_MAX } from '../../wire/protocols.ts';

/** A worker that has been disconnected for this long is assumed to have left the cluster. */
export const REMEMBERED_MILLIS = 10 * 60_000;
const MAX_REMEMBERED = 64;

/** A worker whose newest protocol version is older than that of the reporting server. */
export interface OlderWorker {
  /** The worker's name. */
  readonly workerId: string;
  /** The address at which the worker listens. */
  readonly address: string;
  /** The newest protocol version that the worker speaks. */
  readonly protocol: number;
  /** How long the worker has been disconnected from the reporting server; null while it is connected. */
  readonly absentMillis: number | null;
}

export class OlderWorkers {
  readonly #clock: Clock;
  readonly #byIncarnation = new Map<string, { identity: WorkerIdentity; protocol: number; leftAt: number | null }>();

  constructor(clock: Clock) {
    this.#clock = clock;
  }

  /**
   * Records that a worker has connected. Any remembered worker with the same id or address is forgotten. The new worker
   * is remembered only if its `protocol` is older than this server's.
   */
  came(identity: WorkerIdentity, protocol: number): void {
    const known = this.#byIncarnation;
    for (const [incarnation, { identity: other, leftAt }] of known) {
      const isSame = other.workerId === identity.workerId || other.address === identity.address;
      if (isSame || (leftAt !== null && known.size >= MAX_REMEMBERED)) known.delete(incarnation);
    }
    if (protocol < PROTOCOL_MAX && known.size < MAX_REMEMBERED)
      known.set(identity.incarnation, { identity, protocol, leftAt: null });
  }

  left({ incarnation }: WorkerIdentity): void {
    const worker = this.#byIncarnation.get(incarnation);
    if (worker !== undefined) worker.leftAt = this.#clock.now();
  }

  get all(): readonly OlderWorker[] {
    const now = this.#clock.now();
    return [...this.#byIncarnation.values()].flatMap(({ identity: { workerId, address }, protocol, leftAt }) => {
      const absentMillis = leftAt === null ? null : Math.round(now - leftAt);
      return (absentMillis ?? 0) < REMEMBERED_MILLIS ? { workerId, address, protocol, absentMillis } : [];
    });
  }
}
