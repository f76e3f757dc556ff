/**
 * Remembers the workers that speak only an older protocol, also for a while after they have gone. Workers are in no
 * configuration, so nothing else tells that one is being restarted and may come back as old as it was.
 */
import type { Clock } from '../../base/clock.ts';
import type { WorkerIdentity } from '../../core/types.ts';
import { PROTOCOL_MAX } from '../../wire/protocols.ts';

/** A worker that stays away for this long is taken to have left the cluster. */
export const REMEMBERED_MILLIS = 10 * 60_000;
const MAX_REMEMBERED = 64;

/** A worker whose newest protocol is older than that of the server which tells of it. */
export interface OlderWorker {
  /** The worker's name. */
  readonly workerId: string;
  /** Where it is reached. */
  readonly address: string;
  /** The newest protocol that it speaks. */
  readonly protocol: number;
  /** For how long it has had no link to this server; null while it has one. */
  readonly absentMillis: number | null;
}

export class OlderWorkers {
  readonly #clock: Clock;
  readonly #byIncarnation = new Map<string, { identity: WorkerIdentity; protocol: number; leftAt: number | null }>();

  constructor(clock: Clock) {
    this.#clock = clock;
  }

  /** A worker takes the place of an absent one that had its id or its address. */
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
