/**
 * Replaces a dead scribe with a spare. While this worker leads, `ScribeWatch` polls the scribes and spares, and passes
 * what it sees to the core's `Replacement`. If `Replacement` decides on a membership change, `ScribeWatch` requests it.
 *
 * Whether or not the worker leads, `ScribeWatch` also remembers the zone of each scribe, because a dead scribe can no
 * longer be asked for its zone.
 */

import { periodicJob } from '../../../base/alarms/periodic-job.ts';
import { systemClock } from '../../../base/clock.ts';
import type { PeriodicTask } from '../../../base/periodic-task.ts';
import type { MembershipChange } from '../../../core/membership.ts';
import { scribeKey } from '../../../core/messages.ts';
import { isVoter, membersOf } from '../../../core/quorum.ts';
import { REPLACE_AFTER_MILLIS } from '../../../core/timing.ts';
import type { StorageUuid } from '../../../core/types.ts';
import { type Observation, Replacement } from '../../../core/worker/replacement.ts';
import type { PeerAnswer } from '../../../net/rpc/status-queries.ts';
import type { ScribeStatus, WorkerStatus } from '../../../net/status/status.ts';
import { reaches, type SpareState, type SparesStatus, zoneOf } from '../../../net/status/zones.ts';
import type { RunningWorker } from '../running-worker.ts';

const POLL_MILLIS = 1000;
/**
 * A worker that does not lead, or has no spares, polls only to track the scribes' zones. A zone changes only when its
 * scribe restarts, so such a worker asks the scribes only once in this many polls.
 */
const POLLS_FOR_ZONES = 10;

type Answers = readonly PeerAnswer<ScribeStatus>[];

const isIntact = ({ state, noSpace, damaged, objects, dataBlobs }: ScribeStatus): boolean =>
  state === 'ok' &&
  !noSpace &&
  damaged.length + objects.damaged.length + objects.missing.length + dataBlobs.damaged + dataBlobs.missing === 0;

export class ScribeWatch {
  readonly #worker: RunningWorker;
  readonly #addresses: readonly string[];
  readonly #afterMillis: number;
  readonly #replacement: Replacement;
  readonly #task: PeriodicTask;
  #zones = new Map<StorageUuid, string | null>();
  #polls = 0;
  #spares: SparesStatus['spares'] = [];
  /** Why a dead scribe is not being replaced yet; null if no replacement is waiting. */
  #waiting: string | null = null;
  /** The description and time of the last change that this worker requested; null if there was none. */
  #last: { readonly what: string; readonly at: number } | null = null;

  constructor(worker: RunningWorker) {
    const { spares = [], replaceAfterMillis = REPLACE_AFTER_MILLIS.default } = worker.options;
    this.#worker = worker;
    this.#addresses = [...new Set(spares)];
    this.#afterMillis = replaceAfterMillis;
    this.#replacement = new Replacement(replaceAfterMillis);
    const failure = 'the worker cannot watch the scribes and spares';
    this.#task = periodicJob(worker.alarms, failure, POLL_MILLIS, () => this.#poll());
  }

  get status(): Pick<WorkerStatus, 'scribeZones' | 'spares'> {
    const scribeZones = Object.fromEntries(this.#zones);
    if (this.#addresses.length === 0) return { scribeZones };
    const last = this.#last && { what: this.#last.what, ageMillis: systemClock.now() - this.#last.at };
    return {
      scribeZones,
      spares: { afterMillis: this.#afterMillis, spares: this.#spares, waiting: this.#waiting, last },
    };
  }

  stop(): void {
    this.#task.stop();
  }

  /** Whether this worker decides on replacements now: it leads, and it has spares. */
  get #decides(): boolean {
    const { driver, signal } = this.#worker;
    return this.#addresses.length > 0 && driver.core.role === 'leader' && !signal.aborted;
  }

  async #poll(): Promise<void> {
    const { members, peers, learners } = this.#worker;
    const decides = this.#decides;
    if (!decides) {
      this.#spares = [];
      this.#waiting = null;
    }
    if (!decides && this.#polls++ % POLLS_FOR_ZONES !== 0) return;
    const askedWorkers = decides ? learners() : [];
    const [scribes, workers] = await Promise.all([
      peers.scribes([...members.memberAddresses, ...(decides ? this.#addresses : [])]),
      peers.workers(askedWorkers),
    ]);
    this.#learnZones(scribes);
    if (!decides || !this.#decides) return;
    this.#spares = this.#addresses.map((address) => this.#describe(address, scribes));
    const hasAllWorkerAnswers = askedWorkers.every((address) => workers.some((answer) => answer.address === address));
    const seen = { ...this.#observe(scribes, workers), hasAllWorkerAnswers };
    const decision = this.#replacement.observe(seen, systemClock.now());
    const waiting = decision.kind === 'wait' ? decision.why : null;
    if (waiting !== null && waiting !== this.#waiting) this.#worker.options.log.warn({}, waiting);
    this.#waiting = waiting;
    if ('change' in decision) this.#request(decision.change, decision.what);
  }

  #learnZones(scribes: Answers): void {
    const members = membersOf(this.#worker.driver.core.configuration.configuration);
    const kept = [...this.#zones].filter(([uuid]) => members.some(({ storageUuid }) => storageUuid === uuid));
    this.#zones = new Map([...kept, ...scribes.map(({ status }) => [status.storageUuid, zoneOf(status)] as const)]);
  }

  #describe(address: string, scribes: Answers): SparesStatus['spares'][number] {
    const status = scribes.find((answer) => answer.address === address)?.status;
    if (status === undefined) return { address, scribeId: null, zone: null, state: 'unreachable' };
    return { address, scribeId: status.scribeId, zone: zoneOf(status), state: this.#stateOf(status) };
  }

  #stateOf({ storageUuid, state, tail, noSpace }: ScribeStatus): SpareState {
    if (isVoter(this.#worker.driver.core.configuration.configuration, storageUuid)) return 'member';
    if (noSpace || state === 'failed') return 'failed';
    return state === 'joining' || (state === 'not-member' && tail.index === 0) ? 'ready' : 'not blank';
  }

  #observe(scribes: Answers, workers: readonly PeerAnswer<WorkerStatus>[]): Omit<Observation, 'hasAllWorkerAnswers'> {
    const { driver, options } = this.#worker;
    const { core } = driver;
    const statuses = scribes.map(({ status }) => status);
    const isAlive = (uuid: StorageUuid): boolean =>
      core.linked(scribeKey(uuid)) ||
      statuses.some(({ storageUuid }) => storageUuid === uuid) ||
      workers.some(({ status }) => reaches(status, uuid));
    const keepsUp = ({ storageUuid }: ScribeStatus): boolean =>
      core.linked(scribeKey(storageUuid)) &&
      !core.isFenced(storageUuid) &&
      core.durableOn(storageUuid) >= (options.readiness.settledIndex ?? core.commit);
    const members = membersOf(core.configuration.configuration).map(({ storageUuid }) => storageUuid);
    return {
      term: core.term,
      configuration: core.configuration.configuration,
      alive: new Set(members.filter(isAlive)),
      healthy: new Set(
        statuses.filter((status) => isIntact(status) && keepsUp(status)).map(({ storageUuid }) => storageUuid),
      ),
      spareAddresses: this.#addresses,
      spares: scribes
        .filter(({ address, status }) => this.#addresses.includes(address) && this.#stateOf(status) === 'ready')
        .map(({ address, status: { scribeId, storageUuid } }) => ({ scribeId, storageUuid, address })),
      zoneOf: (storageUuid) => this.#zones.get(storageUuid),
    };
  }

  /** Requests the change without waiting for it. Polling must continue, to notice if the spare fails while it joins. */
  #request(change: MembershipChange, what: string): void {
    const { members, options } = this.#worker;
    options.log.warn({ change }, what);
    options.metrics.history.note('fault', { detail: what });
    this.#last = { what, at: systemClock.now() };
    members.change(change).then(
      () => options.log.info({ change }, 'the membership change is complete'),
      (error: Error) => options.log.warn({ change, error: error.message }, 'this leader could not complete the change'),
    );
  }
}
