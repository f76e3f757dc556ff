/**
 * Finds the state with which a worker starts. The first scribe that answers has either the whole log or a snapshot that
 * stands for the start of it. If it cannot deliver the snapshot, another scribe is asked.
 */
import { pause, systemClock } from '../../base/clock.ts';
import { formatBytes } from '../../base/format.ts';
import type { Logger } from '../../base/log.ts';
import type { PeerKey, ProbeReply } from '../../core/messages.ts';
import { membersOf } from '../../core/quorum.ts';
import type { Index, LoggedConfiguration } from '../../core/types.ts';
import { type ErrorCode, isScriptoriumError, ScriptoriumError } from '../../errors.ts';
import type { Access } from '../../net/security.ts';
import { listSnapshots } from '../../rpc/snapshots.ts';
import type { Snapshot } from '../../wire/snapshot.ts';
import type { StateHost } from '../apply/engine.ts';
import { restoreFrom } from './restore.ts';

/** After this time, all scribes are asked again, and any of them will do. */
const AGAIN_MILLIS = 1000;
/** Errors that no other scribe can cure. */
const OWN_ERRORS: readonly ErrorCode[] = ['STATE_MACHINE_FAILED', 'SNAPSHOT_REFUSED', 'CODE_MISSING', 'CLOSED'];

export interface InitialState {
  readonly configuration: LoggedConfiguration;
  /** The snapshot from which the state machine was restored; null if it is to apply the log from its first entry on. */
  readonly snapshot: Snapshot | null;
}

export interface BootstrapOptions {
  readonly access: Access;
  readonly host: StateHost;
  /** Index that the snapshot must cover: scribes have dropped the log up to there. 0: any state will do. */
  readonly needs: Index;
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

export class Bootstrap {
  readonly #options: BootstrapOptions;
  readonly #useless = new Set<PeerKey>();
  #needs: Index;
  #isBusy = false;
  /** True once the state machine may have a part of a snapshot. Only a new one can try again. */
  #isSpoiled = false;
  #restoring: Restoring | null = null;
  #cancel: () => void = () => {};

  constructor(options: BootstrapOptions) {
    this.#options = options;
    this.#needs = options.needs;
    this.#askLater();
  }

  /** Says how far the restoring of a snapshot has come, which takes long for a large state. Null if none is under way. */
  get underWay(): ScriptoriumError | null {
    if (this.#restoring === null) return null;
    const { snapshot, address, readBytes } = this.#restoring;
    const read = `${formatBytes(readBytes)} of ${formatBytes(snapshot.bytes)} are read from ${address}`;
    const message = `this worker is restoring the snapshot up to entry ${snapshot.id.index}: ${read}; wait, or ask another worker`;
    return new ScriptoriumError('NO_LEADER', message);
  }

  stop(): void {
    this.#cancel();
    this.#isBusy = true;
  }

  /**
   * Resolves with null if this scribe does not help. Rejects with STATE_MACHINE_FAILED if the state machine cannot be
   * restored, with SNAPSHOT_REFUSED if it has no `restore`, and with CODE_MISSING if the log names another module.
   */
  async heard(from: PeerKey, { configuration, logStart }: ProbeReply): Promise<InitialState | null> {
    if (this.#isBusy || this.#useless.has(from) || configuration.id.index === 0 || logStart.index < this.#needs)
      return null;
    this.#isBusy = true;
    try {
      const snapshot = logStart.index === 0 ? null : await this.#restore(from, configuration);
      this.#cancel();
      return { configuration, snapshot };
    } catch (error) {
      if (!isScriptoriumError(error) || OWN_ERRORS.includes(error.code)) throw error;
      this.#options.log.warn({ scribe: from, error: error.message }, 'a scribe does not deliver its snapshot');
      if (this.#isSpoiled) {
        await pause(AGAIN_MILLIS);
        throw error;
      }
      this.#isBusy = false;
      this.#useless.add(from);
      this.#options.probe();
      return null;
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

  async #restore(from: PeerKey, { configuration }: LoggedConfiguration): Promise<Snapshot> {
    const { access, host, log, whereIs } = this.#options;
    if (!host.canSnapshot) {
      const why = 'the scribes have dropped the start of the log, and the state machine has no `restore` for snapshots';
      throw new ScriptoriumError('SNAPSHOT_REFUSED', why);
    }
    const address = whereIs(from) ?? '';
    const scribes = [address, ...membersOf(configuration).map((member) => member.address)];
    try {
      const snapshot = (await listSnapshots(access, [address]))[0]?.snapshot;
      if (snapshot === undefined) throw new ScriptoriumError('RANGE_GONE', `${address} has lost its snapshot`);
      const { id, bytes } = snapshot;
      log.info({ index: id.index, bytes, scribe: address }, 'restoring the state machine from a snapshot');
      const restoring = { snapshot, address, readBytes: 0 };
      this.#restoring = restoring;
      await restoreFrom({ access, scribes }, snapshot, host, (blocks) => counted(blocks, restoring));
      return snapshot;
    } finally {
      this.#restoring = null;
    }
  }
}

async function* counted(blocks: AsyncIterable<Uint8Array>, restoring: Restoring): AsyncGenerator<Uint8Array, void> {
  for await (const block of blocks) {
    restoring.readBytes += block.length;
    yield block;
  }
}
