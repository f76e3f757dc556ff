/**
 * Loads the state with which a worker starts, normally from the newest verified snapshot on the scribes. If a snapshot
 * cannot be restored, the worker restarts and tries the next older snapshot. The last resort is to replay the log from
 * its first entry, if a scribe still has that entry. But the errors CODE_MISSING and SNAPSHOT_REFUSED make the worker
 * give up, unless a newer snapshot exists (restart-policy.ts).
 *
 * The worker may also have missed a newer snapshot, because the first scribe to answer may be far behind. So if the
 * state machine fails during a restore, the worker first asks the scribes whether a newer snapshot exists.
 */

import { pause, systemClock } from '../../../base/clock.ts';
import { type ErrorCode, isScriptoriumError, ScriptoriumError } from '../../../base/errors.ts';
import { formatBytes } from '../../../base/format.ts';
import type { Logger } from '../../../base/log.ts';
import { assert } from '../../../core/assert.ts';
import { type PeerKey, type ProbeReply, scribeKey } from '../../../core/messages.ts';
import { membersOf, votersOf } from '../../../core/quorum.ts';
import { compareIds, type Index, type LoggedConfiguration } from '../../../core/types.ts';
import { listObjects, storageOf } from '../../../net/rpc/objects.ts';
import { withPeers } from '../../../net/rpc/peers.ts';
import { type ListedSnapshot, listSnapshots } from '../../../net/rpc/snapshots.ts';
import type { Access } from '../../../net/security.ts';
import { idOfSnapshot, type ObjectId } from '../../../wire/objects.ts';
import type { Snapshot } from '../../../wire/snapshot.ts';
import { addressesToSearch } from '../members.ts';
import { askOtherVersionForSnapshot, runsUserCode } from '../replay/node-version.ts';
import type { StateHost } from '../running-worker.ts';
import { restoreFrom } from './restore.ts';

/** The interval at which all scribes are probed again while no state is loaded. */
const AGAIN_MILLIS = 1000;
/** Errors that are caused by this worker or its state machine. Reading from another scribe would not help. */
const OWN_ERRORS: readonly ErrorCode[] = ['STATE_MACHINE_FAILED', 'SNAPSHOT_REFUSED', 'CODE_MISSING', 'CLOSED'];

export interface InitialState {
  readonly configuration: LoggedConfiguration;
  /** The snapshot from which the state machine was restored; null if it is to apply the log from its first entry on. */
  readonly snapshot: Snapshot | null;
}

export interface StateRecoveryOptions {
  readonly access: Access;
  readonly host: StateHost;
  /**
   * The index that the snapshot should cover, usually because the scribes have dropped the log up to that index; 0 if
   * any snapshot will do. If no such snapshot is found within AGAIN_MILLIS, the recovery drops this requirement.
   */
  readonly needs: Index;
  /** The snapshots that earlier incarnations could not restore. `StateRecovery` updates this set. */
  readonly unusable: Set<ObjectId>;
  readonly log: Logger;
  /** Returns the address at which a scribe is reached. */
  whereIs(scribe: PeerKey): string | null;
  /** Asks all linked scribes for a `ProbeReply`. */
  probe(): void;
}

interface Restoring {
  readonly snapshot: Snapshot;
  readonly address: string;
  readBytes: number;
}

interface Listing {
  /** Whether a scribe has been met at an address that this listing does not ask. */
  isOutdated(): boolean;
  readonly controller: AbortController;
}

export class StateRecovery {
  readonly #options: StateRecoveryOptions;
  /** Scribes whose reply led to neither a usable snapshot nor a full log. They are ignored for up to AGAIN_MILLIS. */
  readonly #useless = new Set<PeerKey>();
  #needs: Index;
  #isBusy = false;
  #hasAskedLeader = false;
  /** Address of the leader that is taking a snapshot for this worker; null if no such snapshot is awaited. */
  #asked: string | null = null;
  #restoring: Restoring | null = null;
  #whyWaiting: string | null = null;
  /** The newest configuration that any scribe has reported; null before the first reply. */
  #newest: LoggedConfiguration | null = null;
  /** The listing of snapshots that is under way; null if there is none. */
  #listing: Listing | null = null;
  #cancel: () => void = () => {};
  readonly #ending = new AbortController();

  constructor(options: StateRecoveryOptions) {
    this.#options = options;
    this.#needs = options.needs;
    this.#askLater();
  }

  /** An error for clients that says what the recovery is waiting for or how far it has come; null if it is idle. */
  get underWay(): ScriptoriumError | null {
    if (this.#whyWaiting !== null) return new ScriptoriumError('NO_QUORUM', this.#whyWaiting);
    if (this.#asked !== null)
      return new ScriptoriumError(
        'NO_LEADER',
        `this worker waits for a snapshot from ${this.#asked}, which runs another version of Node.js; wait, or ask another worker`,
      );
    if (this.#restoring === null) return null;
    const { snapshot, address, readBytes } = this.#restoring;
    const read = `${formatBytes(readBytes)} of ${formatBytes(snapshot.bytes)} have been read from ${address}`;
    const message = `this worker is restoring the snapshot up to entry ${snapshot.id.index}: ${read}; wait, or ask another worker`;
    return new ScriptoriumError('NO_LEADER', message);
  }

  stop(): void {
    this.#cancel();
    this.#isBusy = true;
    this.#ending.abort(new ScriptoriumError('CLOSED', 'the worker was stopped'));
    this.#listing?.controller.abort(this.#ending.signal.reason);
  }

  /**
   * Handles a scribe's reply to a probe, and tries to load the initial state. Resolves with null if no state could be
   * loaded this time. Rejects with STATE_MACHINE_FAILED if the state machine cannot be restored, with SNAPSHOT_REFUSED
   * if it has no `restore`, and with CODE_MISSING if the snapshot's code cannot run here.
   */
  async heard(
    from: PeerKey,
    { configuration, logStart, leader, leaderLive }: ProbeReply,
  ): Promise<InitialState | null> {
    if (this.#newest === null || compareIds(configuration.id, this.#newest.id) > 0) this.#newest = configuration;
    if (this.#listing?.isOutdated() === true) this.#listing.controller.abort();
    if (this.#isBusy || this.#useless.has(from) || configuration.id.index === 0) return null;
    this.#isBusy = true;
    const address = this.#options.whereIs(from) ?? '';
    const members = membersOf(configuration.configuration);
    const scribes = () => [...new Set([address, ...addressesToSearch(members, this.#options)])];
    if (leaderLive && leader !== null) await this.#askLeader(leader.identity.address);
    const snapshot = await this.#choose(scribes, logStart.index);
    if (snapshot === undefined) {
      this.#isBusy = this.#ending.signal.aborted;
      this.#useless.add(from);
      this.#options.probe();
      return null;
    }
    if (snapshot !== null) await this.#restore(snapshot, address, scribes());
    this.#cancel();
    return { configuration, snapshot };
  }

  /**
   * Asks the leader for a fresh snapshot if the leader runs another major version of Node.js. This worker then need not
   * replay the leader's commands, whose results could differ between the two versions. Asks at most once, and not at
   * all if the option `needs` is above 0.
   */
  async #askLeader(address: string): Promise<void> {
    const { access, host, needs } = this.#options;
    if (this.#hasAskedLeader || needs > 0 || !host.canSnapshot || !runsUserCode(host)) return;
    this.#hasAskedLeader = true;
    await askOtherVersionForSnapshot(address, access, this.#ending.signal, () => {
      this.#asked = address;
    });
    this.#asked = null;
  }

  /** Picks the snapshot to restore. Returns null to replay the whole log, and undefined if neither is possible now. */
  async #choose(scribes: () => readonly string[], logStart: Index): Promise<Snapshot | null | undefined> {
    const { host, log, unusable } = this.#options;
    const whole = logStart === 0 && this.#needs === 0 ? null : undefined;
    if (!host.canSnapshot && logStart === 0) return whole;
    if (!host.canSnapshot) {
      const why = 'the scribes have dropped the start of the log, and the state machine has no `restore` for snapshots';
      throw new ScriptoriumError('SNAPSHOT_REFUSED', why);
    }
    const listed = await this.#list(scribes).catch((error: Error) => {
      if (logStart > 0) log.warn({ error: error.message }, 'a snapshot could not be fetched from the scribes');
      return [];
    });
    const fitting = listed
      .map(({ snapshot }) => snapshot)
      .filter(({ id }) => id.index >= Math.max(this.#needs, logStart));
    const untried = fitting.find((snapshot) => !unusable.has(idOfSnapshot(snapshot)));
    if (untried !== undefined) return untried;
    if (whole === null) return null;
    unusable.clear();
    return fitting[0];
  }

  /**
   * Lists the snapshots at the addresses that `scribes` returns. Begins again if a scribe is met at another address
   * meanwhile, because the listing would otherwise wait for that scribe at its former address.
   */
  async #list(scribes: () => readonly string[]): Promise<readonly ListedSnapshot[]> {
    for (;;) {
      this.#ending.signal.throwIfAborted();
      const asked = scribes();
      const controller = new AbortController();
      this.#listing = { controller, isOutdated: () => scribes().some((address) => !asked.includes(address)) };
      try {
        const listed = await listSnapshots(this.#options.access, asked, controller.signal);
        if (!controller.signal.aborted) return listed;
      } catch (error) {
        if (!controller.signal.aborted) throw error;
      } finally {
        this.#listing = null;
      }
    }
  }

  #askLater(): void {
    this.#cancel = systemClock.setTimer(AGAIN_MILLIS, () => {
      this.#askLater();
      if (this.#isBusy) return;
      this.#needs = 0;
      this.#useless.clear();
      this.#options.probe();
    });
  }

  async #restore(snapshot: Snapshot, address: string, scribes: readonly string[]): Promise<void> {
    assert(this.#isBusy && this.#restoring === null, 'only one snapshot is restored at a time');
    const { access, host, log, unusable } = this.#options;
    const { signal } = this.#ending;
    log.info(
      { index: snapshot.id.index, bytes: snapshot.bytes, scribe: address },
      'restoring the state machine from a snapshot',
    );
    const restoring = { snapshot, address, readBytes: 0 };
    this.#restoring = restoring;
    try {
      await restoreFrom({ access, scribes, signal }, snapshot, host, (blocks) => counted(blocks, restoring));
      unusable.clear();
    } catch (error) {
      unusable.add(idOfSnapshot(snapshot));
      if (!isScriptoriumError(error)) throw error;
      if (OWN_ERRORS.includes(error.code)) {
        if (!(await this.#isSuperseded(snapshot, error))) throw error;
        throw new ScriptoriumError(
          'RANGE_GONE',
          `the snapshot up to entry ${snapshot.id.index} cannot be restored, but a newer snapshot exists`,
        );
      }
      log.warn({ index: snapshot.id.index, error: error.message }, 'a snapshot could not be fetched from the scribes');
      // The state machine is partly restored and cannot be reused, so throw, which restarts the worker. The pause keeps
      // the restarts from becoming a busy loop.
      await pause(AGAIN_MILLIS);
      throw error;
    } finally {
      this.#restoring = null;
    }
  }

  /**
   * Returns whether a scribe has an untried snapshot that is newer than `failed`. Every verified snapshot is stored on
   * a quorum of scribes. If the scribes that do not answer could form a quorum, they may be the only ones with a newer
   * snapshot. This method then keeps asking until enough scribes answer.
   */
  async #isSuperseded(failed: Snapshot, { message }: ScriptoriumError): Promise<boolean> {
    const { access, log, unusable, whereIs } = this.#options;
    const { signal } = this.#ending;
    const isBetter = (other: Snapshot) => other.id.index > failed.id.index && !unusable.has(idOfSnapshot(other));
    for (; !signal.aborted; await pause(AGAIN_MILLIS)) {
      assert(this.#newest !== null, 'a snapshot is restored only after a scribe has reported a configuration');
      const { configuration } = this.#newest;
      const { quorum } = storageOf(configuration);
      const voters = votersOf(configuration).map(
        ({ storageUuid, address }) => whereIs(scribeKey(storageUuid)) ?? address,
      );
      const { answers } = await withPeers(access, voters, signal, listObjects);
      if (answers.some(({ objects }) => objects.some(({ verified }) => verified && isBetter(verified.snapshot))))
        return true;
      const unheard = voters.filter((voter) => !answers.some(({ address }) => address === voter));
      if (unheard.length < quorum) return false;
      const why = `the snapshot up to entry ${failed.id.index} cannot be restored (${message}), but the scribes at ${unheard.join(', ')} may have a newer one; start them`;
      if (why !== this.#whyWaiting) log.warn({ reason: why }, 'waiting for more scribes');
      this.#whyWaiting = why;
    }
    return false;
  }
}

async function* counted(blocks: AsyncIterable<Uint8Array>, restoring: Restoring): AsyncGenerator<Uint8Array, void> {
  for await (const block of blocks) {
    restoring.readBytes += block.length;
    yield block;
  }
}
