/**
 * Tells the leader how to treat the out-of-line values of named logs: when to close their data blob, whether a value
 * has the records that its command declares, and whether the values may travel in the bodies of batches.
 */
import { systemClock } from '../../../base/clock.ts';
import type { BodyPolicy, OutOfLinePolicy } from '../../../node/worker/built-in-service.ts';
import { decodeCommand, outOfLineRecordsOf } from '../format/operations.ts';
import { checkOutOfLineValue, type OutOfLineRecords, SMALL_EXTENT_BYTES } from '../format/out-of-line.ts';
import { ABILITY, QUERY } from '../format/queries.ts';
import { TIME_OFFSET } from '../format/records.ts';
import type { LogHost } from './host.ts';
import { outOfLineDataBlobBytesOf } from './tiers/flush-thresholds.ts';
import type { Flusher } from './tiers/flusher.ts';

const ALL_ABILITIES = Uint8Array.of(QUERY.abilities, ABILITY.hasBodies);
const ASK_MILLIS = 5000;
/** Until bodies have begun, the state is asked again after this time, if values arrive. */
const PAUSE_MILLIS = 500;

export class ValuePolicy implements OutOfLinePolicy {
  readonly dataBlobBytes: number;
  readonly dataBlobMillis: number;
  readonly bodies = { timeOffset: TIME_OFFSET, state: 'unknown' as BodyPolicy['state'] };
  readonly #host: LogHost;
  readonly #flusher: Flusher;
  /** When the state may be asked again, on the monotonic clock. Infinite while it is being asked. */
  #askAt = 0;

  constructor(host: LogHost, flusher: Flusher) {
    this.dataBlobBytes = outOfLineDataBlobBytesOf(host.flushing);
    this.dataBlobMillis = host.flushing.flushMillis;
    this.#host = host;
    this.#flusher = flusher;
  }

  check(command: Uint8Array, value: Uint8Array): void {
    const appends: OutOfLineRecords[] = [];
    for (const operation of decodeCommand(command, Number.POSITIVE_INFINITY)) {
      const records = outOfLineRecordsOf(operation);
      if (records !== null) appends.push(records);
    }
    checkOutOfLineValue(appends, value);
    for (const { runs } of appends)
      for (const { bytes } of runs) if (bytes < SMALL_EXTENT_BYTES) this.#flusher.expectSmall(1);
    if (this.bodies.state !== 'begun' && systemClock.now() >= this.#askAt) void this.#ask();
  }

  /** The read is linearizable, because a worker runs its own version of the machine until it has applied the log. */
  async #ask(): Promise<void> {
    this.#askAt = Number.POSITIVE_INFINITY;
    const [ability] = await this.#host.read(ALL_ABILITIES, ASK_MILLIS).catch(() => []);
    this.#askAt = systemClock.now() + PAUSE_MILLIS;
    if (ability === ABILITY.hasBodies) this.bodies.state = 'begun';
    else if (ability === ABILITY.takesBodies) this.bodies.state = 'allowed';
    else if (this.bodies.state === 'unknown') this.bodies.state = 'refused';
    this.#host.resumeWrites();
  }
}
