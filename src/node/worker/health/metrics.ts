/**
 * A worker's counters, latency histograms and event history, for `/metrics`, `status` and the dashboard. Recording is
 * cheap enough to be always on. The values survive a restart of the state machine.
 */

import type { Clock } from '../../../base/clock.ts';
import { Durations } from '../../../base/durations.ts';
import type { Role } from '../../../core/effects.ts';
import { MAX_SCRIBES } from '../../../core/limits.ts';
import { type AppendReply, type PeerKey, scribeKey } from '../../../core/messages.ts';
import { membersOf } from '../../../core/quorum.ts';
import { type Batch, type Index, lastIndex, type Term } from '../../../core/types.ts';
import type { WorkerCore } from '../../../core/worker/core.ts';
import type { KnownLeader } from '../../../core/worker/state.ts';
import { History } from '../../../net/status/event-history.ts';
import type { FollowingScribe } from '../../../net/status/status.ts';
import { Outcomes } from '../proposals/proposals.ts';
import { Stages } from './stages.ts';

interface Position {
  readonly workerId: string;
  readonly role: Role;
  readonly term: Term;
  readonly tookOver: boolean;
  readonly leader: KnownLeader | null;
}

export class WorkerMetrics {
  readonly stages = new Stages();
  readonly proposals = new Outcomes();
  readonly delays = new ScribeDelays();
  readonly history: History;
  /** Log entries that this worker has committed as leader. */
  committedEntries = 0;
  /** Linearizable reads that were handed to the state machine. */
  reads = 0;
  elections = 0;
  /** How often this worker has become leader. */
  leaderships = 0;
  /** How often the state machine was started again, after a crash or because the log that it needed was dropped. */
  restarts = 0;

  #role: Role = 'learner';
  #term: Term = 0;

  constructor(clock: Pick<Clock, 'now' | 'setTimer'>) {
    this.history = new History(clock);
  }

  start(): void {
    const { history, stages, delays } = this;
    history.sample(
      () => this.committedEntries,
      stages.durations.quorum,
      () => delays.sample(),
    );
  }

  /**
   * Records the times of a batch that was just sent. It waited in the queue from `queuedSince` to `encodedAt`, and was
   * being encoded from `encodedAt` to `now`. All times are in milliseconds.
   */
  sent(batch: Batch, queuedSince: number, encodedAt: number, now: number): void {
    this.stages.record('queue', (encodedAt - queuedSince) * 1000);
    this.stages.record('encode', (now - encodedAt) * 1000);
    this.delays.sent(lastIndex(batch), now);
  }

  /** Records a follower's reply to an append. Replies without an fsync time, such as a learner's, are ignored. */
  heard(from: PeerKey, { fsyncMicros, durable }: AppendReply, now: number): void {
    if (fsyncMicros === 0) return;
    this.stages.record('fsync', fsyncMicros);
    this.delays.heard(from, durable.index, now);
  }

  /** Returns what this leader knows of each scribe's progress and delay, for the status. */
  followingScribes(core: Pick<WorkerCore, 'configuration' | 'durableOn' | 'isFenced'>): FollowingScribe[] {
    return membersOf(core.configuration.configuration).map(({ scribeId, storageUuid }) => ({
      scribeId,
      durableIndex: core.durableOn(storageUuid),
      isFenced: core.isFenced(storageUuid),
      delaysMicros: this.delays.mediansOf(scribeKey(storageUuid)),
    }));
  }

  /** Notes elections and leaders. Called when the role, the term or the leader of this worker may have changed. */
  changed({ workerId, role, term, tookOver, leader }: Position): void {
    const shouldReport = role !== this.#role || term !== this.#term;
    this.#role = role;
    this.#term = term;
    if (shouldReport) this.delays.forget();
    if (shouldReport && role === 'candidate') {
      this.elections += 1;
      this.history.note('election', { term });
    }
    if (shouldReport && role === 'leader') this.leaderships += 1;
    if (role === 'leader') this.history.led(workerId, term, tookOver ? 'handed over' : 'elected');
    else if (leader !== null) this.history.led(leader.identity.workerId, leader.term);
  }
}

/**
 * A scribe's delay is the time from sending a batch until the scribe reports it durable. To measure it, the send times
 * of this many recent batches are kept. If a scribe lags further behind, its delay is measured from the oldest kept
 * batch, and is therefore underestimated.
 */
const KEPT_BATCHES = 256;
/** How many median delays are kept for each scribe. `ScribeDelays.sample` adds one after each sampling interval. */
const KEPT_SAMPLES = 120;

interface Scribe {
  readonly delays: Durations;
  durable: Index;
  medians: number[];
}

/** Measures the time from sending a batch until each scribe reports it durable. That includes disk, CPU and network. */
export class ScribeDelays {
  /** Two ring buffers with the last index and the send time of each recent batch. `#count` counts all batches added. */
  readonly #lasts = new Float64Array(KEPT_BATCHES);
  readonly #times = new Float64Array(KEPT_BATCHES);
  #count = 0;
  readonly #scribes = new Map<PeerKey, Scribe>();

  sent(last: Index, at: number): void {
    this.#lasts[this.#count % KEPT_BATCHES] = last;
    this.#times[this.#count++ % KEPT_BATCHES] = at;
  }

  /** Records a scribe's report that its log is durable up to the index `durable`. */
  heard(key: PeerKey, durable: Index, now: number): void {
    const scribe = this.#scribes.get(key) ?? this.#add(key);
    if (durable <= scribe.durable) return;
    const firstNew = scribe.durable === 0 ? durable : scribe.durable + 1;
    scribe.durable = durable;
    const oldest = Math.max(0, this.#count - KEPT_BATCHES);
    let at = this.#count - 1;
    while (at > oldest && this.#lasts[at % KEPT_BATCHES]! > durable) at -= 1;
    // Record a delay only if the batch at `at` is newly durable. A batch that an earlier reply has already covered
    // would overstate the delay.
    if (at < 0 || this.#lasts[at % KEPT_BATCHES]! < firstNew) return;
    scribe.delays.record((now - this.#times[at % KEPT_BATCHES]!) * 1000);
  }

  /** Forgets the kept batches after a change of role or term, because their indexes may be given to other entries. */
  forget(): void {
    this.#count = 0;
    for (const scribe of this.#scribes.values()) scribe.durable = 0;
  }

  /** Ends a sampling interval: stores each scribe's median delay, and forgets scribes that have long been silent. */
  sample(): void {
    for (const [key, scribe] of this.#scribes) {
      scribe.medians = [...scribe.medians, scribe.delays.percentile(50)].slice(-KEPT_SAMPLES);
      scribe.delays.reset();
      if (scribe.medians.every((median) => median === 0)) this.#scribes.delete(key);
    }
  }

  /**
   * Returns a scribe's median delay in each interval, in microseconds, oldest first; 0 for an interval without data.
   */
  mediansOf(key: PeerKey): readonly number[] {
    return this.#scribes.get(key)?.medians ?? [];
  }

  #add(key: PeerKey): Scribe {
    const scribe: Scribe = { delays: new Durations(), durable: 0, medians: [] };
    if (this.#scribes.size < 2 * MAX_SCRIBES) this.#scribes.set(key, scribe);
    return scribe;
  }
}
