/**
 * A scribe's own part in becoming a member. A scribe is identified by its disk, so a blank disk has no vote until the
 * configuration names it (R26). The leader decides who joins and in whose place (core/worker/reconciler.ts). A scribe
 * only asks the leader where it stands, and reports what it waits for, or that it is a spare.
 *
 * A scribe that was removed never votes with its old disk again. It empties its directory and joins as a new member,
 * if all of this holds:
 * - The voters list it. Otherwise a node that was scaled away would come back whenever it restarts.
 * - It has been restarted since the removal, or most voters did not list it at some time. Otherwise it would undo `members remove`.
 * - A quorum of the voters has all data, in every shard, so that the scribe's copy is not needed.
 * - The cluster's log has the scribe's last committed entry. The voters might have been restored from old copies.
 * - Every shard of a named machine has removed the scribe too, and has its entries on a quorum (spare-disk.ts).
 */

import { LOST_QUORUM, NOT_A_MEMBER } from '../../base/alarms/kinds.ts';
import { systemClock } from '../../base/clock.ts';
import type { Logger } from '../../base/log.ts';
import { failureTolerance, membersOf, votersOf } from '../../core/quorum.ts';
import { describeLag, laggingShards } from '../../core/shard-lag.ts';
import { shardNumbered } from '../../core/shards.ts';
import { askToJoin, type JoinAnswer } from '../../net/rpc/ask-to-join.ts';
import { askEach, scribesAmong } from '../../net/rpc/status-queries.ts';
import type { ScribeStatus } from '../../net/status/status.ts';
import type { ScribeNode } from '../../node/scribe/node.ts';
import type { ClusterView } from '../../node/worker/health/cluster-view.ts';
import { type Contacts, findLeader } from '../operator/control/members.ts';
import { beginDiscarding, foreignFilesIn } from './discarding.ts';
import type { PeerWaiter } from './peer-waiter.ts';
import { shardThatNeeds } from './spare-disk.ts';

/** How often a voter checks that it still follows a leader. A voter that does not may have been removed. */
const CHECK_MILLIS = 2000;
/** How often a voter asks the leader while the leader holds its node back. */
const HELD_MILLIS = 500;
/** How long a scribe may be no member before it raises an alarm. An ordinary admission takes less time. */
const ALARM_MILLIS = 5000;
const COPYING = 'the scribe is copying the log';
const REMOVED = 'this scribe was removed from the cluster';
const UNLISTED = 'this node serves calls, but gets no vote unless most voters have its address among their peers';
const UNASKED =
  "a voter is not among this node's peers, and the leader has not said yet whether that voter is to leave";

export interface JoiningOptions {
  readonly scribe: ScribeNode;
  readonly directory: string;
  /** Returns the listed scribes as they are now, and the certificate with which to ask them. */
  contacts(): Promise<Contacts>;
  /** Its `why` says what the scribe waits for, and is null while the scribe votes or is a listed spare that is ready. */
  readonly waiter: PeerWaiter;
  readonly log: Logger;
}

/** Looks after the membership of one running scribe. */
export class Joining {
  readonly #options: JoiningOptions;
  /** True if this disk is known never to have voted, so that it may be admitted as it is. */
  #isNewcomer: boolean;
  /** True if, since its removal, the scribe has been told that the voters do not list it. */
  #wasUnlisted = false;
  /** The leader that has answered last. A search for the leader takes seconds if a listed host is down. */
  #leader: string | null = null;
  /** When the scribe was last known to be a member or a spare that is ready, or else when it started. */
  #memberAt = systemClock.now();
  /** True if the leader's last answer was that this scribe is a spare, and that its node may be ready. */
  #isReadySpare = false;
  /** Why the leader holds back the node of this voter; null if it does not. */
  #hold: string | null = UNASKED;
  /** True if the last result of `whyRolloutWaits` was null, and the scribe has voted ever since. */
  #isReady = false;

  constructor(options: JoiningOptions) {
    this.#options = options;
    this.#isNewcomer = !options.scribe.past.mayHaveVoted;
  }

  /** True if a leader has answered this scribe's last request, and the scribe has never voted. */
  get isWaitingAtLeader(): boolean {
    return this.#leader !== null && this.#isNewcomer;
  }

  /** Returns why the scribe keeps its node from being ready; null if it does not. */
  whyNotReady({ state, leader, notReady }: ScribeStatus): string | null {
    if (state === 'not-member' && this.#isReadySpare) return null;
    return (state === 'ok' && leader !== null ? null : this.#options.waiter.why) ?? notReady;
  }

  /**
   * Returns why a rollout must wait for a node that serves; null if it need not (core/worker/rollout-gate.ts).
   * @param view - What the node's worker knows. Its links show a dead voter sooner than the leader's next answer does.
   */
  whyRolloutWaits(status: ScribeStatus, view: ClusterView | undefined): string | null {
    if (status.state !== 'ok') {
      const isUp = (uuid: string): boolean => view!.scribes.some((it) => it.storageUuid === uuid && it.isReached);
      const isFragile = view !== undefined && failureTolerance(view, isUp) < 1;
      return isFragile ? 'this node has no vote, and the cluster could not lose a host now' : null;
    }
    // The leader's node goes on serving while the cluster shrinks, so that a load balancer still has a target.
    const staysUp = view?.leads === true && this.#isReady && (status.peers?.length ?? 0) > 1;
    const hold = this.#lacksVoter(status) && !staysUp ? this.#hold : null;
    // The other shards follow a change a little later (R36). A node that serves goes on serving meanwhile, so that one
    // lagging shard does not take the others out of the load balancer.
    const why = hold ?? (this.#isReady ? null : whyShardsLag(status));
    this.#isReady = why === null;
    return why;
  }

  /** True if the scribe's list lacks a voter, even one whose removal has begun. */
  #lacksVoter({ peers, storageUuid }: ScribeStatus): boolean {
    const { settledVoters } = this.#options.scribe.summary;
    return settledVoters.some((voter) => voter.storageUuid !== storageUuid && peers?.includes(voter.address) === false);
  }

  /**
   * Runs for as long as the scribe can use its directory. Resolves when the directory has been marked for discarding:
   * the caller must then stop the scribe and start it again. Rejects with the reason of the waiter's signal.
   */
  async run(): Promise<void> {
    const { scribe, waiter, log } = this.#options;
    const { alarms } = scribe.metrics;
    for (let isFirst = true; ; isFirst = false) {
      const status = scribe.status();
      const isOutside = ['not-member', 'joining', 'removed'].includes(status.state);
      if (status.state === 'ok' || status.state === 'removed') this.#isNewcomer = false;
      // A scribe that has only just started has not met its leader yet.
      const isForsaken = status.state === 'ok' && status.leader === null && !isFirst && !isAlone(status);
      const lacksVoter = status.state === 'ok' && this.#lacksVoter(status);
      if (isOutside || (status.notReady === null && !lacksVoter)) this.#hold = isOutside ? UNASKED : null;
      if (isOutside) this.#isReady = false;
      const wasSpare = this.#isReadySpare;
      const mustAsk = isOutside || isForsaken || lacksVoter;
      const why = mustAsk ? await untilAborted(this.#ask(status), waiter.signal) : null;
      if (why === DISCARDING) return;
      if (why === null || why === COPYING) this.#memberAt = systemClock.now();
      // If the quorum is lost, the remedy for a missing leader would mislead.
      const isLost = alarms.list().some(({ code }) => code === LOST_QUORUM.code);
      if (why === null || isLost || systemClock.now() - this.#memberAt < ALARM_MILLIS) alarms.clear(NOT_A_MEMBER);
      else alarms.raise(NOT_A_MEMBER, why);
      if (why !== null) {
        await waiter.pause(why);
        continue;
      }
      if (status.state === 'ok' ? waiter.why !== null : !wasSpare && this.#isReadySpare)
        log.info(
          {},
          `this scribe is now a ${status.state === 'ok' ? 'voter' : 'spare, which serves calls and has no vote'}`,
        );
      await waiter.rest(lacksVoter && this.#hold !== null ? HELD_MILLIS : CHECK_MILLIS);
    }
  }

  /** Asks the leader once. Returns what the scribe waits for, or null for a voter and a listed spare that is ready. */
  async #ask(status: ScribeStatus): Promise<string | typeof DISCARDING | null> {
    const { scribeId, storageUuid, address, state } = status;
    const member = { scribeId, storageUuid, address };
    const { signal } = this.#options.waiter;
    try {
      const listed = await this.#options.contacts();
      // A scribe that was started without its peers, or with a stale list, knows others only from its configuration.
      const configured = membersOf(status.configuration).map((it) => it.address);
      const contacts = { ...listed, scribes: [...new Set([...listed.scribes, ...configured])] };
      this.#leader ??= (await findLeader(contacts, 0)).address;
      const { committed } = this.#options.scribe.past;
      const answer = await askToJoin(this.#leader, contacts, { member, isNewcomer: this.#isNewcomer, committed });
      signal.throwIfAborted();
      this.#isReadySpare = this.#isNewcomer && !answer.isMember && answer.isReady === true;
      if (this.#isReadySpare) return answer.isListed === true ? null : UNLISTED;
      if (answer.isMember && state === 'ok') {
        this.#hold = answer.isReady === false ? answer.why : null;
        return null;
      }
      this.#isNewcomer ||= answer.isMember && state === 'joining';
      this.#wasUnlisted &&= !answer.isMember;
      if (answer.isMember) return COPYING;
      return this.#isNewcomer ? answer.why : await this.#afterRemoval(answer, contacts);
    } catch (error) {
      signal.throwIfAborted();
      this.#leader = null;
      this.#isReadySpare = false;
      if (state === 'ok') return this.#options.waiter.why?.startsWith(REMOVED) ? this.#options.waiter.why : null;
      const what = state === 'removed' ? `${REMOVED}, and cannot ask to join again` : 'the scribe has no vote';
      return `${what}: ${(error as Error).message}`;
    }
  }

  /** Decides whether a scribe that is no member, but has a log, may empty its directory. */
  async #afterRemoval(answer: JoinAnswer, contacts: Contacts): Promise<string | typeof DISCARDING> {
    const { scribe, directory, log } = this.#options;
    const status = scribe.status();
    // A deposed leader may not know that this scribe has become a member.
    if (answer.term < status.tail.term || answer.commitIndex < status.commitIndex) {
      this.#leader = null;
      return 'the leader that has answered does not count this scribe as a member, but is behind it; it keeps its data';
    }
    this.#wasUnlisted ||= answer.isListed === false;
    const why = whyStaysOut(answer, this.#wasUnlisted || !scribe.hasFollowed);
    if (why !== null) return `${REMOVED}, ${why}`;
    if (!answer.sharesHistory)
      return (
        'this scribe is no member, but keeps its data, because it has committed entries that the voters lack; ' +
        `the voters may have been restored from old copies, so save ${directory} before you give this node an empty one`
      );
    const needy = await shardThatNeedsScribe(status, contacts);
    if (needy !== null)
      return `${REMOVED}, but keeps its old data until the shard ${needy} has removed it too; that shard needs a running worker`;
    // A blank scribe without peers would form a second cluster.
    if ((status.peers?.length ?? 0) < 2) return `${REMOVED}, and joins again once it is started with its peers`;
    const foreign = await foreignFilesIn(directory);
    if (foreign.length > 0)
      return `${REMOVED}, and joins again once ${foreign.join(', ')} is moved out of ${directory}`;
    this.#options.waiter.signal.throwIfAborted();
    await beginDiscarding(directory);
    log.warn({ directory }, `${REMOVED}, but is listed again; it empties its directory and joins as a new member`);
    return DISCARDING;
  }
}

const DISCARDING = Symbol('the directory is marked for discarding');

/** Returns the label of a shard that may still need this scribe's disk; null if there is none. */
async function shardThatNeedsScribe(status: ScribeStatus, contacts: Contacts): Promise<string | null> {
  const { storageUuid, shards = [], configuration } = status;
  const held = shards.filter(({ durableIndex }) => durableIndex > 0);
  if (held.length === 0) return null;
  const disk = { storageUuid, shards: held.map(({ shard, commitIndex: index }) => ({ shard, index })) };
  const scribes = scribesAmong(await askEach(contacts.scribes, contacts)).map((found) => found.status);
  const shard = shardThatNeeds(disk, scribes, { mayStayVoter: false });
  return shard === null ? null : (shardNumbered(configuration, shard)?.label ?? String(shard));
}

/** Settles like `work`, or rejects as soon as `signal` is aborted. A silent host must not delay the node's stop. */
function untilAborted<T>(work: Promise<T>, signal: AbortSignal): Promise<T> {
  return new Promise((resolve, reject) => {
    const abort = (): void => reject(signal.reason);
    signal.addEventListener('abort', abort);
    work.then(resolve, reject).finally(() => signal.removeEventListener('abort', abort));
  });
}

/** Returns which shards lack the voters of shard 0, as far as this scribe knows; null if none does. */
function whyShardsLag({ cluster, shards = [] }: ScribeStatus): string | null {
  return cluster === undefined ? null : describeLag(laggingShards(cluster.voters, cluster, shards));
}

const isAlone = ({ configuration, storageUuid }: ScribeStatus): boolean =>
  votersOf(configuration).every((voter) => voter.storageUuid === storageUuid);

/**
 * Returns why a removed scribe does not join again, as the end of a sentence; null if it does.
 * @param isInvited - Whether the scribe has been restarted since its removal, or has been unlisted at some time since.
 */
function whyStaysOut(
  { isListed, isDispensable, shardLag }: Pick<JoinAnswer, 'isListed' | 'isDispensable' | 'shardLag'>,
  isInvited: boolean,
): string | null {
  if (isListed !== true) return 'and the voters do not list it; stop this node, or add it to the peers of the voters';
  if (!isInvited)
    return 'but the voters list it; take it off their peers and stop it, or restart it to make it join again';
  if (!isDispensable && shardLag !== undefined) return `and keeps its old data, because ${shardLag}`;
  return isDispensable ? null : 'and keeps its old data until a quorum of the voters is known to have all data';
}
