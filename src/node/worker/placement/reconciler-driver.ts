/**
 * Runs the core's `Reconciler`, which makes the voters follow the operator's declaration and replaces dead scribes with
 * spares. While this worker leads, the driver asks the servers for their statuses, passes what it sees to the
 * reconciler, and requests the membership change that the reconciler decides on.
 *
 * The driver polls immediately when a link or the configuration changes, or when a scribe asks where it stands.
 * Otherwise it
 * polls every second while something is to be done, and every few seconds while the lists agree with the members.
 * A leader without a list of its own does not poll until a scribe asks it, so a cluster without lists is never polled.
 * A scribe asks such a leader when its list lacks a voter (ops/bootstrap/joining.ts).
 *
 * Whether or not the worker leads, the driver also remembers the zone of each scribe, because a dead scribe can no
 * longer be asked for its zone.
 */

import { FAILING_JOB } from '../../../base/alarms/kinds.ts';
import { pause, systemClock } from '../../../base/clock.ts';
import { ScriptoriumError } from '../../../base/errors.ts';
import type { WorkerEffects, WorkerEvent } from '../../../core/effects.ts';
import { MAX_PEERS } from '../../../core/limits.ts';
import { isStable } from '../../../core/membership.ts';
import { scribeKey } from '../../../core/messages.ts';
import { isMember, isVoter, membersOf } from '../../../core/quorum.ts';
import { laggingShards } from '../../../core/shard-lag.ts';
import { REPLACE_AFTER_MILLIS } from '../../../core/timing.ts';
import type { EntryId, ScribeMember, StorageUuid } from '../../../core/types.ts';
import type { AnsweringScribe, Observation } from '../../../core/worker/observation.ts';
import { Reconciler } from '../../../core/worker/reconciler.ts';
import type { JoinAnswer, JoinRequest } from '../../../net/rpc/ask-to-join.ts';
import { readBatchAt } from '../../../net/rpc/log-reader.ts';
import type { FoundScribe, PeerAnswer } from '../../../net/rpc/status-queries.ts';
import { shardReportsIn } from '../../../net/status/shard-reports.ts';
import { type ScribeStatus, textsIn, type WorkerStatus } from '../../../net/status/status.ts';
import { reaches, type SpareState, type SparesStatus, zoneOf } from '../../../net/status/zones.ts';
import type { DriverObserver } from '../driver.ts';
import type { RunningWorker } from '../running-worker.ts';
import { ChangeRequests } from './change-requests.ts';

/**
 * The pauses between two polls. A worker that only tracks zones polls seldom, because a zone changes only when its
 * scribe restarts. `quiet` must be shorter than the gap that the reconciler takes for a pause of the leader.
 */
const PAUSE_MILLIS = { busy: 1000, quiet: 4000, zones: 10_000 };
/** A scribe repeats its request every second or two. It is forgotten after this time without a request. */
const ASKER_MILLIS = 5000;
/** How long the answer to a scribe's first request waits for that scribe's status. */
const FIRST_ANSWER_MILLIS = 1000;

const isIntact = ({ state, noSpace, damaged, objects, dataBlobs }: ScribeStatus): boolean =>
  state === 'ok' &&
  !noSpace &&
  damaged.length + objects.damaged.length + objects.missing.length + dataBlobs.damaged + dataBlobs.missing === 0;

export class ReconcilerDriver implements DriverObserver {
  readonly #worker: RunningWorker;
  readonly #spareAddresses: readonly string[];
  readonly #afterMillis: number;
  readonly #tracksZones: boolean;
  readonly #reconciler: Reconciler;
  readonly #requests: ChangeRequests;
  #zones = new Map<StorageUuid, string | null>();
  /** The last request of each scribe that has lately asked where it stands. */
  readonly #askers = new Map<StorageUuid, JoinRequest & { readonly askedAt: number }>();
  /** The addresses on the members' lists at the last poll. A newcomer or a member that has moved may answer there. */
  #listed: readonly string[] = [];
  /** True if there was nothing to do at the last poll. */
  #isQuiet = false;
  /** The term and the time at which the reconciler got its last observation. */
  #observed = { term: 0, at: 0 };
  /** The poll that is running, or the last poll. */
  #polling: Promise<void> = Promise.resolve();
  /** The poll that starts when the running poll has ended. All who ask for a poll meanwhile share this poll. */
  #nextPoll: Promise<void> | null = null;
  /** True if the next poll must give the reconciler an observation, because a scribe waits for its verdict. */
  #isAsked = false;
  #cancelTimer = (): void => {};
  #spares: SparesStatus['spares'] = [];

  constructor(worker: RunningWorker) {
    const { spares, zone, replaceAfterMillis = REPLACE_AFTER_MILLIS.default } = worker.options;
    this.#worker = worker;
    this.#spareAddresses = [...new Set(spares)];
    this.#afterMillis = replaceAfterMillis;
    this.#tracksZones = zone !== undefined || spares !== undefined;
    this.#reconciler = new Reconciler(replaceAfterMillis);
    this.#requests = new ChangeRequests(worker, () => void this.#poll());
    worker.driver.observe(this);
    if (this.#tracksZones || this.#decides) this.#pollAfter(PAUSE_MILLIS.busy);
  }

  get status(): Pick<WorkerStatus, 'scribeZones' | 'spares'> {
    if (!this.#tracksZones) return {};
    const scribeZones = Object.fromEntries(this.#zones);
    if (this.#spareAddresses.length === 0) return { scribeZones };
    const { decision, last: requested } = this.#requests;
    const last = requested && { what: requested.what, ageMillis: systemClock.now() - requested.at };
    const waiting = decision.kind === 'wait' && decision.isForSpare ? decision.why : null;
    return { scribeZones, spares: { afterMillis: this.#afterMillis, spares: this.#spares, waiting, last } };
  }

  /**
   * Tells a scribe where it stands. Asking gives no scribe a vote: it only makes the leader look at that scribe now.
   * Rejects with NOT_LEADER.
   */
  async askToJoin(request: JoinRequest): Promise<JoinAnswer> {
    const { member, isNewcomer, committed } = request;
    const { driver } = this.#worker;
    const { term } = driver.core;
    if (!this.#leads) throw driver.notLeader();
    const isKnown = this.#askers.has(member.storageUuid);
    // A poll does not wait for an address that was silent at the poll before, as the address of a starting scribe was.
    if (!isKnown)
      await Promise.race([this.#worker.peers.watchStatus([member.address]).poll(), pause(FIRST_ANSWER_MILLIS)]);
    if (isKnown || this.#askers.size < MAX_PEERS)
      this.#askers.set(member.storageUuid, { ...request, askedAt: systemClock.now() });
    // Spares go on asking for good, so they share an observation.
    const isRecent = this.#observed.term === term && systemClock.now() - this.#observed.at < PAUSE_MILLIS.busy;
    if (!isKnown || !isNewcomer || !isRecent) await this.#poll(true);
    if (!this.#leads || this.#observed.term !== term) throw driver.notLeader();
    const verdict = this.#reconciler.verdictOn(member);
    const { decision } = this.#requests;
    const admitted = 'change' in decision && 'member' in decision.change ? decision.change.member : null;
    const refusal = admitted?.storageUuid === member.storageUuid ? this.#requests.refusal : null;
    const commitIndex = driver.core.commit;
    const mayDiscard = !isNewcomer && verdict.isDispensable && verdict.isListed === true;
    const sharesHistory = mayDiscard && committed.index <= commitIndex && (await this.#isInHistory(committed));
    return { ...verdict, why: refusal ?? verdict.why, term, commitIndex, sharesHistory };
  }

  /** Rejects with CHANGE_REFUSED if the leader would undo a command that adds this scribe. */
  async checkAddition(member: ScribeMember): Promise<void> {
    await this.#poll(true);
    if (!this.#leads || this.#observed.term === 0 || !this.#reconciler.wouldRemove(member)) return;
    throw new ScriptoriumError(
      'CHANGE_REFUSED',
      `the peers of the nodes declare no further voter, so the leader would remove ${member.address} again; ` +
        'add that address to the peers, or put the scribe in the place of a voter with `members replace`',
    );
  }

  /** Whether the committed log has this entry. The entry's index must be committed. */
  async #isInHistory({ index, term }: EntryId): Promise<boolean> {
    if (index === 0) return true;
    const { driver, members, options, signal } = this.#worker;
    const batch = await readBatchAt(options.access, members.voterAddresses, index, signal);
    if (batch !== null) return batch.term === term;
    // The voters have dropped the entry. All that can be told now is that terms never decrease along a log.
    const { base } = driver.core;
    return base.index < index || base.term >= term;
  }

  stepped({ changed }: WorkerEffects, { kind }: WorkerEvent): void {
    if (!changed && kind !== 'linkUp' && kind !== 'linkDown') return;
    if (this.#decides || !this.#requests.isAtRest) void this.#poll();
  }

  stop(): void {
    this.#cancelTimer();
  }

  get #leads(): boolean {
    const { driver, signal } = this.#worker;
    return driver.core.role === 'leader' && !signal.aborted;
  }

  /** Whether this worker leads, and the reconciler may have something to decide. */
  get #decides(): boolean {
    const { driver, options } = this.#worker;
    const { configuration } = driver.core.configuration;
    const hasLists = (options.listedPeers?.().length ?? 0) + this.#listed.length > 0;
    return this.#leads && (hasLists || this.#spareAddresses.length > 0 || !isStable(configuration));
  }

  /** Starts a poll as soon as no other poll is running, and resolves when that poll has ended. Never rejects. */
  #poll(isAsked = false): Promise<void> {
    this.#isAsked ||= isAsked;
    this.#nextPoll ??= this.#polling.then(async () => {
      const { alarms, signal } = this.#worker;
      this.#nextPoll = null;
      this.#cancelTimer();
      if (signal.aborted) return;
      const failure = 'the worker cannot compare the members with the peers and spares';
      await alarms.attempt(FAILING_JOB, failure, () => this.#reconcile()).catch(() => {});
      if (signal.aborted) return;
      if (this.#decides) this.#pollAfter(this.#isQuiet ? PAUSE_MILLIS.quiet : PAUSE_MILLIS.busy);
      else if (this.#tracksZones) this.#pollAfter(PAUSE_MILLIS.zones);
    });
    this.#polling = this.#nextPoll;
    return this.#nextPoll;
  }

  #pollAfter(millis: number): void {
    this.#cancelTimer = systemClock.setTimer(millis, () => void this.#poll());
  }

  async #reconcile(): Promise<void> {
    const { members, peers, learners, options } = this.#worker;
    for (const [uuid, { askedAt }] of this.#askers)
      if (systemClock.now() - askedAt > ASKER_MILLIS) this.#askers.delete(uuid);
    const decides = this.#decides || (this.#isAsked && this.#leads);
    this.#isAsked = false;
    if (!decides) {
      this.#rest();
      if (this.#tracksZones) this.#learnZones(await peers.scribes(members.memberAddresses));
      return;
    }
    const askers = [...this.#askers.values()].map(({ member }) => member.address);
    const others = [...this.#spareAddresses, ...this.#listed, ...askers];
    const askedWorkers = this.#isQuiet ? [] : learners();
    const [scribes, workers] = await Promise.all([
      peers.scribes([...members.memberAddresses, ...(options.listedPeers?.() ?? []), ...others]),
      peers.workers(askedWorkers),
    ]);
    this.#learnZones(scribes);
    if (!this.#leads) return this.#rest();
    const seen = this.#observe(scribes, workers);
    const decision = this.#reconciler.observe(seen, systemClock.now());
    this.#observed = { term: seen.term, at: systemClock.now() };
    this.#spares = this.#spareAddresses.map((address) => this.#describe(address, scribes));
    const lists = seen.scribes.flatMap((scribe) =>
      isMember(seen.configuration, scribe.storageUuid) && scribe.peers ? [scribe.peers] : [],
    );
    this.#listed = [...new Set(lists.flat())];
    this.#isQuiet = decision.kind === 'none' && this.#spareAddresses.length === 0;
    this.#requests.carryOut(decision);
  }

  #rest(): void {
    this.#spares = [];
    this.#isQuiet = false;
    this.#requests.carryOut({ kind: 'none' });
  }

  #learnZones(scribes: readonly FoundScribe[]): void {
    const { configuration } = this.#worker.driver.core.configuration;
    const kept = [...this.#zones].filter(([uuid]) => isMember(configuration, uuid));
    this.#zones = new Map([...kept, ...scribes.map(({ status }) => [status.storageUuid, zoneOf(status)] as const)]);
  }

  #describe(address: string, scribes: readonly FoundScribe[]): SparesStatus['spares'][number] {
    const status = scribes.find((answer) => answer.address === address)?.status;
    if (status === undefined) return { address, scribeId: null, zone: null, state: 'unreachable' };
    return { address, scribeId: status.scribeId, zone: zoneOf(status), state: this.#stateOf(status) };
  }

  #stateOf({ storageUuid, state, tail, noSpace }: ScribeStatus): SpareState {
    if (isVoter(this.#worker.driver.core.configuration.configuration, storageUuid)) return 'member';
    if (noSpace || state === 'failed') return 'failed';
    return state === 'joining' || (state === 'not-member' && tail.index === 0) ? 'ready' : 'not blank';
  }

  #answerOf({ address, status }: FoundScribe): AnsweringScribe {
    const { scribeId, storageUuid, peerCount } = status;
    const isBlank = status.state === 'not-member' && status.tail.index === 0;
    // Only the scribe knows whether a part of a log, left by a cancelled addition, has ever given it a vote.
    const hasNeverVoted = isBlank || this.#askers.get(storageUuid)?.isNewcomer === true;
    const isOwnAddress = status.address === address || this.#spareAddresses.includes(address);
    const isOutside = !isMember(this.#worker.driver.core.configuration.configuration, storageUuid);
    return {
      scribeId,
      storageUuid,
      address,
      peers: textsIn(status.peers),
      peerCount: Number.isInteger(peerCount) && peerCount! > 0 ? peerCount! : null,
      isNewcomer: hasNeverVoted && isOwnAddress && isOutside,
      progress: status.receivedBytes ?? status.durableIndex,
      runsMillis: status.history.runsMillis,
      canStore: !status.noSpace && status.state !== 'failed',
    };
  }

  #observe(scribes: readonly FoundScribe[], workers: readonly PeerAnswer<WorkerStatus>[]): Observation {
    const { driver, options, learners } = this.#worker;
    const { core } = driver;
    const { id, configuration } = core.configuration;
    const statuses = scribes.map(({ status }) => status);
    const isAlive = (uuid: StorageUuid): boolean =>
      core.linked(scribeKey(uuid)) ||
      statuses.some(({ storageUuid }) => storageUuid === uuid) ||
      workers.some(({ status }) => reaches(status, uuid));
    const keepsUp = ({ storageUuid }: ScribeStatus): boolean =>
      core.linked(scribeKey(storageUuid)) &&
      !core.isFenced(storageUuid) &&
      core.durableOn(storageUuid) >= (options.readiness.settledIndex ?? core.commit);
    const members = membersOf(configuration).map(({ storageUuid }) => storageUuid);
    return {
      term: core.term,
      configuration,
      isCommitted: core.commit >= id.index,
      alive: new Set(members.filter(isAlive)),
      healthy: new Set(
        statuses.filter((status) => isIntact(status) && keepsUp(status)).map(({ storageUuid }) => storageUuid),
      ),
      hasAllWorkerAnswers: learners().every((address) => workers.some((answer) => answer.address === address)),
      scribes: scribes.map((found) => this.#answerOf(found)),
      laggingShards: laggingShards(configuration, configuration, shardReportsIn(statuses)),
      spareAddresses: this.#spareAddresses,
      zoneOf: (storageUuid) => this.#zones.get(storageUuid),
    };
  }
}
