/**
 * Manages a worker's view of the cluster's scribes. This file tracks the address of each scribe, decides which links
 * the worker keeps open, and passes membership changes to the core.
 */

import type { Clock } from '../../base/clock.ts';
import { ScriptoriumError } from '../../base/errors.ts';
import type { Logger } from '../../base/log.ts';
import type { ChangeAnswer, WorkerEffects, WorkerEvent } from '../../core/effects.ts';
import { isSingleEntryChange, type MembershipChange, planChange } from '../../core/membership.ts';
import { type PeerKey, scribeKey } from '../../core/messages.ts';
import { isCommitQuorum, membersOf, quorumsOf, votersOf } from '../../core/quorum.ts';
import type { Configuration, ScribeMember, StorageUuid } from '../../core/types.ts';
import type { DriverObserver, WorkerDriver } from './driver.ts';

/** Milliseconds that a moved scribe must stay at its new address before the leader updates the configuration. */
const SETTLED_MILLIS = 1000;
/** The longest wait of `inTurn`. A commit that takes longer is stuck, and the caller should hear of that. */
const TURN_MILLIS = 10_000;

interface MembersOptions {
  readonly clock: Clock;
  readonly log: Logger;
  /**
   * The scribe addresses that the worker was given. They are tried in addition to those in the cluster's configuration,
   * because the scribes in that configuration may have been replaced (R28) or moved.
   */
  contacts(): readonly string[];
  readonly routes: Routes;
  /** Keeps links open to these addresses, and closes the links that this worker has dialled to other addresses. */
  want(addresses: ReadonlySet<string>): void;
}

interface Caller {
  resolve(): void;
  reject(error: ScriptoriumError): void;
}

export class Members implements DriverObserver {
  readonly #driver: WorkerDriver;
  readonly #options: MembersOptions;
  readonly #known: ScribeAddresses;
  /** The callers that wait for a membership change, by request number. */
  readonly #callers = new Map<number, Caller>();
  /** Each function ends the wait of one call of `#awaitTurn`. */
  readonly #awaitingTurn = new Set<() => void>();
  #requests = 0;
  #cancelLearning: (() => void) | null = null;

  constructor(driver: WorkerDriver, options: MembersOptions) {
    this.#driver = driver;
    this.#options = options;
    this.#known = new ScribeAddresses(options.routes);
    driver.observe(this);
    this.wantLinks();
  }

  /** All known addresses of the scribes. node.ts passes them on as `contacts` to the worker's next incarnation. */
  get scribeAddresses(): readonly string[] {
    return [...this.#known.addressesOf(this.#driver.core.scribes)];
  }

  /**
   * Addresses of the scribes in the newest configuration only. Scribes of older configurations may no longer exist.
   */
  get memberAddresses(): readonly string[] {
    return [...this.#known.addressesOf(membersOf(this.#driver.core.configuration.configuration))];
  }

  /**
   * Exactly one address for each voting scribe. Use these to store a snapshot or a bundle on a quorum of scribes, so
   * that a scribe with two known addresses does not count twice.
   */
  get voterAddresses(): readonly string[] {
    return this.#known.oneEach(votersOf(this.#driver.core.configuration.configuration));
  }

  /**
   * Changes the set of scribes, and resolves when the change is complete. Rejects with CHANGE_REFUSED if the change
   * cannot complete now.
   */
  change(change: MembershipChange): Promise<void> {
    const { core, isStopped } = this.#driver;
    if (isStopped || core.role !== 'leader') return Promise.reject(this.#driver.notLeader());
    const reason = whyNotNow(core.configuration.configuration, change, (uuid) => core.linked(scribeKey(uuid)));
    if (reason !== null) return Promise.reject(new ScriptoriumError('CHANGE_REFUSED', reason));
    return new Promise((resolve, reject) => this.#request(change, { resolve, reject }));
  }

  /**
   * Makes a client's change once the previous configuration is committed. The leader appends configurations of its own,
   * such as a new cold mark, at moments that no client can know. A client must not be refused for meeting one of them.
   *
   * @param attempt - Checks the change, calls `begin`, and then calls `change` in the same tick. It runs again after each
   * wait, because its checks are then out of date. After TURN_MILLIS, it is left to the core's refusal.
   */
  async inTurn(change: MembershipChange, attempt: (begin: () => void) => Promise<void>): Promise<void> {
    const { clock } = this.#options;
    const early = new Error('the previous configuration is not committed yet');
    let end: number | undefined;
    const begin = (): void => {
      end ??= clock.now() + TURN_MILLIS;
      const { configuration } = this.#driver.core.configuration;
      if (this.#isCommitting && clock.now() < end && planChange(configuration, change).kind === 'append') throw early;
    };
    for (;;) {
      try {
        return await attempt(begin);
      } catch (error) {
        if (error !== early) throw error;
      }
      await this.#awaitTurn(Math.max(1, end! - clock.now()));
    }
  }

  /**
   * Updates the addresses to stay connected to. These are the addresses of the scribes and of the leader. The
   * `contacts` are added while no leader is known, during an election, and while any scribe has no link.
   */
  wantLinks(): void {
    const { core, otherLeader } = this.#driver;
    const { scribes, leader, role } = core;
    const addresses = this.#known.addressesOf(scribes);
    if (otherLeader !== null) addresses.add(otherLeader.identity.address);
    const isSought = ({ storageUuid }: ScribeMember): boolean => !core.linked(scribeKey(storageUuid));
    if (leader === null || role === 'candidate' || scribes.some(isSought))
      for (const address of this.#options.contacts()) addresses.add(address);
    this.#options.want(addresses);
    // If a scribe was met at an address other than its configured one, check a little later whether it has moved.
    if (role === 'leader' && this.#known.strays(scribes).length > 0)
      this.#cancelLearning ??= this.#options.clock.setTimer(SETTLED_MILLIS, () => this.#learnAddresses());
  }

  committed(): void {
    this.#grantTurns();
  }

  stepped({ changes, changed }: WorkerEffects, event: WorkerEvent): void {
    for (const answer of changes) this.#answer(answer);
    this.#grantTurns();
    // The links to scribes decide whether the `contacts` are dialled too, so reconsider when one opens or breaks.
    const isScribeLink = (event.kind === 'linkUp' || event.kind === 'linkDown') && event.from.startsWith('scribe:');
    if (changed || isScribeLink) this.wantLinks();
  }

  stopped(gone: () => ScriptoriumError): void {
    this.#cancelLearning?.();
    for (const { reject } of this.#callers.values()) reject(gone());
    this.#callers.clear();
    this.#grantTurns();
  }

  /** True if this worker leads, and its newest configuration is not committed yet. */
  get #isCommitting(): boolean {
    const { core, isStopped } = this.#driver;
    return !isStopped && core.role === 'leader' && core.commit < core.configuration.id.index;
  }

  /** Resolves when `#isCommitting` is false, or after `millis`. */
  #awaitTurn(millis: number): Promise<void> {
    return new Promise((resolve) => {
      const wake = (): void => {
        cancel();
        this.#awaitingTurn.delete(wake);
        resolve();
      };
      const cancel = this.#options.clock.setTimer(millis, wake);
      this.#awaitingTurn.add(wake);
      this.#grantTurns();
    });
  }

  #grantTurns(): void {
    if (this.#awaitingTurn.size > 0 && !this.#isCommitting) for (const wake of this.#awaitingTurn) wake();
  }

  #request(change: MembershipChange, caller: Caller): void {
    const request = ++this.#requests;
    this.#callers.set(request, caller);
    this.#driver.step({ kind: 'change', request, change });
  }

  #answer({ request, outcome, reason }: ChangeAnswer): void {
    const caller = this.#callers.get(request);
    this.#callers.delete(request);
    if (outcome === 'done') caller?.resolve();
    else if (outcome === 'not-leader') caller?.reject(this.#driver.notLeader());
    else caller?.reject(new ScriptoriumError(outcome === 'refused' ? 'CHANGE_REFUSED' : 'LEADERSHIP_LOST', reason));
  }

  /**
   * Writes the new address of a moved scribe into the configuration. The server at that address might be running on an
   * old copy of the scribe's disk. So the scribe must first have acknowledged an entry of this term, which shows that
   * its log is up to date.
   */
  #learnAddresses(): void {
    this.#cancelLearning = null;
    const { core } = this.#driver;
    const configured = membersOf(core.configuration.configuration);
    for (const member of this.#known.strays(configured)) {
      const { scribeId, storageUuid, address } = member;
      const before = configured.find((scribe) => scribe.storageUuid === storageUuid)?.address ?? '';
      if (!core.counts(storageUuid) || !this.#known.hasMoved(member, before)) continue;
      const resolve = (): void => this.#options.log.info({ scribeId, from: before, to: address }, 'a scribe has moved');
      // A failed update is retried later.
      this.#request({ kind: 'replace', scribeId, member }, { resolve, reject: () => {} });
      break; // the leader runs one membership change at a time
    }
    this.wantLinks();
  }
}

interface Routes {
  /** The address at which a connected peer can be dialled; null if there is no link to the peer. */
  whereIs(key: PeerKey): string | null;
  /** The peer that answers if this worker dials `address`; null if no peer answers. */
  leadsTo(address: string): PeerKey | null;
}

/**
 * Tracks the addresses of each scribe, which is identified by its storage uuid (R26). Once a scribe answers only at a
 * new address, the leader writes this address into the configuration, so that all servers learn it.
 */
export class ScribeAddresses {
  readonly #routes: Routes;
  /** The address where each scribe answered last, by storage uuid. */
  #met = new Map<string, string>();

  constructor(routes: Routes) {
    this.#routes = routes;
  }

  /** Returns the configured and the last known addresses of `scribes`. Forgets all other scribes. */
  addressesOf(scribes: readonly ScribeMember[]): Set<string> {
    const met = new Map<string, string>();
    for (const { storageUuid } of scribes) {
      const where = this.#routes.whereIs(scribeKey(storageUuid)) ?? this.#met.get(storageUuid);
      if (where !== undefined) met.set(storageUuid, where);
    }
    this.#met = met;
    return new Set([...scribes.map(({ address }) => address), ...met.values()]);
  }

  /** Returns one address for each scribe: the configured address, unless the scribe answers only at another address. */
  oneEach(scribes: readonly ScribeMember[]): string[] {
    return scribes.map((member) => {
      const address = this.#routes.whereIs(scribeKey(member.storageUuid)) ?? member.address;
      return this.hasMoved({ ...member, address }, member.address) ? address : member.address;
    });
  }

  /** The scribes whose last known address differs from the configured one, each with its last known address. */
  strays(scribes: readonly ScribeMember[]): readonly ScribeMember[] {
    return scribes.flatMap((member) => {
      const address = this.#met.get(member.storageUuid) ?? member.address;
      return address === member.address ? [] : { ...member, address };
    });
  }

  /** Whether the scribe answers at its new `address`, and no longer at the address `before`. */
  hasMoved({ storageUuid, address }: ScribeMember, before: string): boolean {
    const key = scribeKey(storageUuid);
    return this.#routes.leadsTo(address) === key && this.#routes.leadsTo(before) !== key;
  }
}

/**
 * Returns the addresses at which to search the objects that `scribes` store. A search waits for a majority of its
 * addresses, and an abandoned address may stay silent until the attempt to connect times out. So the address of a
 * scribe that has moved is left out. If the scribe has taken another scribe's address, both addresses are kept, because
 * the two scribes may have exchanged them.
 */
export function addressesToSearch(scribes: readonly ScribeMember[], routes: Pick<Routes, 'whereIs'>): string[] {
  const configured = scribes.map(({ address }) => address);
  const addresses = scribes.flatMap(({ storageUuid, address }) => {
    const met = routes.whereIs(scribeKey(storageUuid)) ?? address;
    return configured.includes(met) ? [address, met] : [met];
  });
  return [...new Set(addresses)];
}

/**
 * Returns why a membership change could not complete now; null if it could.
 *
 * Once the change is in the log, every commit needs a quorum of the new set of scribes. If too few of those scribes are
 * reachable, nothing commits any more, not even an entry that would undo the change. The core does not check for this,
 * because the cluster would only stall, and would lose no data.
 */
function whyNotNow(
  configuration: Configuration,
  change: MembershipChange,
  isReached: (storageUuid: StorageUuid) => boolean,
): string | null {
  const plan = planChange(configuration, change);
  if (plan.kind !== 'append' || isSingleEntryChange(configuration, change)) return null;
  const { outgoing, target, ...next } = plan.configuration;
  const goal = target ?? next;
  // Count a scribe that has no vote yet as reachable, even if it is down now. No commit depends on that scribe until it
  // has a vote, and it gets the vote only after it has caught up.
  const voting = new Set(votersOf(configuration).map(({ storageUuid }) => storageUuid));
  const isThere = (storageUuid: StorageUuid): boolean => !voting.has(storageUuid) || isReached(storageUuid);
  if (isCommitQuorum(goal, isThere)) return null;
  const missing = goal.scribes.filter(({ storageUuid }) => !isThere(storageUuid));
  const names = missing.map(({ scribeId, address }) => `${scribeId} at ${address}`).join(', ');
  return (
    `the change would block all writes: ${quorumsOf(goal).commit} of the resulting ${goal.scribes.length} scribes must commit, ` +
    `and ${names} cannot be reached; bring them back or replace them first`
  );
}
