/**
 * Fetches the objects that a scribe lacks, and repairs damaged blocks, from the other scribes. It needs no leader. It works in
 * rounds, one at a time: soon after a sign that something is missing, and now and then because such a sign can be lost.
 */
import { pause, systemClock } from '../../../base/clock.ts';
import { isScriptoriumError } from '../../../base/errors.ts';
import type { Logger } from '../../../base/log.ts';
import { listObjects, type ObjectHolder, ObjectReader } from '../../../net/rpc/objects.ts';
import { withPeers } from '../../../net/rpc/peers.ts';
import type { Access } from '../../../net/security.ts';
import type { IncompleteObject, ObjectsStatus } from '../../../net/status/status.ts';
import type { StoredObject } from '../../../storage/objects/stored-objects.ts';
import type { ListedObject } from '../../../wire/object-protocol.ts';
import { type ObjectId, type Proof, partsOf } from '../../../wire/objects.ts';
import type { Snapshot } from '../../../wire/snapshot.ts';
import { ObjectService } from './service.ts';
import type { UploadValidation } from './upload-validation.ts';

/** The peers may need a moment to make durable what this scribe has missed. */
const SOON_MILLIS = 200;
/** The pause after a round doubles up to this. */
const MAX_PAUSE_MILLIS = 10_000;
/** After a failed round, the next one waits as long as it took, within these bounds. A full disk stays full for a while. */
const MIN_RETRY_MILLIS = 1000;
const MAX_RETRY_MILLIS = 60_000;
/** Leaves most of a disk and of a gigabit link to the log. */
const BYTES_PER_MILLI = (48 * 1024 * 1024) / 1000;
/** So that a status stays small. */
const MAX_LISTED = 16;
const UNKNOWN: IncompleteObject = { id: '', kind: 'snapshot', index: null, blocks: 1 };

export interface ObjectRepairOptions {
  readonly access: Access;
  readonly uploads: UploadValidation;
  readonly log: Logger;
  /** Addresses of the other scribes; null while this disk may store nothing. */
  peers(): readonly string[] | null;
  /** So many of them, with this scribe if it votes, include one of each quorum. */
  enough(): number;
  /** Index after which the log starts. */
  logStart(): number;
  /** Index of the last entry in the log. */
  tail(): number;
}

export class ObjectRepair {
  readonly #options: ObjectRepairOptions;
  readonly #stopping = new AbortController();
  /** This scribe's own disk, as one more source of blocks. */
  readonly #self: ObjectHolder;
  readonly #missing = new Map<ObjectId, IncompleteObject>();
  #repairedBlocks = 0;
  #lastError: string | null = null;
  #pauseMillis = SOON_MILLIS;
  #retryAt = 0;
  #hasBundles = false;
  #cancel = (): void => {};
  #isMending = false;

  constructor(options: ObjectRepairOptions) {
    const service = new ObjectService(options.uploads, () => {});
    this.#options = options;
    this.#self = { address: 'this disk', call: (call) => service.call(call) };
    this.#later();
  }

  /** Call this when an object may be missing or damaged. */
  soon(): void {
    if (this.#pauseMillis === SOON_MILLIS) return;
    this.#pauseMillis = SOON_MILLIS;
    if (!this.#isMending) this.#later();
  }

  /** True once this scribe has had all bundles of which its peers have a good copy. */
  get hasBundles(): boolean {
    return this.#hasBundles;
  }

  status(): ObjectsStatus {
    const { store } = this.#options.uploads;
    const { all } = store;
    const damaged = [
      ...all
        .filter(({ damage }) => damage.length > 0)
        .map(({ id, snapshot, damage }) => incomplete(id, snapshot, damage.length)),
      ...Array.from({ length: store.unknown }, () => UNKNOWN),
    ];
    return {
      held: all.length,
      bytes: all.reduce((sum, { descriptor }) => sum + descriptor.bytes, 0),
      damaged: damaged.slice(0, MAX_LISTED),
      missing: [...this.#missing.values()].filter(({ id }) => store.find(id) === undefined).slice(0, MAX_LISTED),
      repairedBlocks: this.#repairedBlocks,
      lastError: this.#lastError,
    };
  }

  /** A round that waits for the disk ends when the journal is closed. */
  stop(): void {
    this.#stopping.abort();
    this.#cancel();
  }

  #later(): void {
    this.#cancel();
    if (this.#stopping.signal.aborted) return;
    this.#cancel = systemClock.setTimer(Math.max(this.#pauseMillis, this.#retryAt - systemClock.now()), async () => {
      const since = systemClock.now();
      this.#pauseMillis = Math.min(2 * this.#pauseMillis, MAX_PAUSE_MILLIS);
      this.#isMending = true;
      const errors = await this.#mend().catch((error: unknown) => [error]);
      this.#isMending = false;
      const now = systemClock.now();
      if (errors.length > 0) this.#retryAt = now + Math.min(Math.max(now - since, MIN_RETRY_MILLIS), MAX_RETRY_MILLIS);
      this.#tell(errors);
      this.#later();
    });
  }

  /** One round. What fails does not keep the rest from being done. Resolves with the errors. */
  async #mend(): Promise<readonly unknown[]> {
    const { access, uploads, peers, enough } = this.#options;
    const { store } = uploads;
    const addresses = peers();
    if (addresses === null) return [];
    return await withPeers(access, addresses, this.#stopping.signal, async (links) => {
      const errors: unknown[] = [];
      const attempt = (work: Promise<void>) => work.catch((error: unknown) => void errors.push(error));
      // A peer that does not answer is no error here: its own status tells that.
      const { answers } = await listObjects(links, this.#hasBundles ? 1 : enough());
      const listed = answers.flatMap(({ objects }) => objects);
      for (const { id, proven } of listed)
        if (proven !== null && store.find(id) !== undefined && uploads.takes(proven.snapshot))
          await attempt(uploads.prove(id, proven.proof));
      const wanted = this.#wanted(listed);
      if (answers.length > 0) this.#missing.clear();
      for (const { id, proven } of wanted)
        this.#missing.set(id, incomplete(id, proven?.snapshot ?? null, proven?.snapshot.blocks ?? 1));
      for (const { id, proven } of wanted) if (proven === null) await attempt(this.#fetch(links, id, null));
      this.#hasBundles ||= 2 * answers.length >= links.length && errors.every(isCorrupt);
      for (const object of store.all)
        if (object.damage.length > 0) await attempt(this.#repair([this.#self, ...links], object));
      for (const { id, proven } of wanted)
        if (proven !== null) await attempt(this.#fetch(links, id, proven.proof, proven.snapshot.id.index));
      if (answers.length === links.length && errors.length === 0 && !this.#isStartMissing) store.dropUnknown();
      return errors;
    });
  }

  get #isStartMissing(): boolean {
    const logStart = this.#options.logStart();
    return logStart > 0 && this.#options.uploads.store.atStart(logStart) === null;
  }

  /** Of the objects that this scribe lacks: all bundles, the snapshot that the log starts after, and the newest one. Older ones may have been dropped on purpose. */
  #wanted(listed: readonly ListedObject[]): readonly ListedObject[] {
    const { uploads, logStart } = this.#options;
    const indexOf = ({ proven }: ListedObject): number => proven?.snapshot.id.index ?? 0;
    const snapshots = listed
      .filter(({ proven }) => proven !== null && uploads.takes(proven.snapshot))
      .sort((one, other) => indexOf(other) - indexOf(one) || Number(other.isWhole) - Number(one.isWhole));
    const wanted = [
      ...listed.filter(({ proven }) => proven === null),
      snapshots.find((object) => this.#isStartMissing && indexOf(object) === logStart()),
      snapshots.find((object) => indexOf(object) > (uploads.store.newest?.id.index ?? 0)),
    ].filter((object) => object !== undefined);
    const absent = wanted.filter(({ id }) => uploads.store.find(id) === undefined);
    return [...new Map(absent.map((object) => [object.id, object])).values()];
  }

  /** `covers`: for a snapshot, its last entry. A scribe whose log ends before that hurries, or it might never catch up. */
  async #fetch(holders: readonly ObjectHolder[], id: ObjectId, proof: Proof | null, covers = 0): Promise<void> {
    const { uploads, log } = this.#options;
    const reader = await ObjectReader.open(holders, id);
    const { descriptor } = reader;
    const upload = uploads.begin(descriptor.bytes, covers);
    try {
      let since = systemClock.now();
      for await (const block of reader.blocks()) {
        await uploads.store.write(upload, block);
        const missing = this.#missing.get(id);
        if (missing !== undefined)
          this.#missing.set(id, { ...missing, blocks: descriptor.blocks - upload.sums.blocks });
        since = await this.#throttle(since, covers > this.#options.tail() ? 0 : block.length);
      }
      await uploads.complete(upload, { descriptor, proof });
    } finally {
      uploads.store.abandon(upload);
    }
    this.#missing.delete(id);
    log.info({ id, kind: descriptor.kind, bytes: descriptor.bytes }, 'an object was copied to this disk');
  }

  /** Repairs every block of which there is a good copy, and then rejects if there is none of another. */
  async #repair(holders: readonly ObjectHolder[], object: Readonly<StoredObject>): Promise<void> {
    const { uploads, log } = this.#options;
    const { id, descriptor, damage } = object;
    const reader = await ObjectReader.open(holders, id);
    const errors: unknown[] = [];
    for (const part of damage.filter((entry) => entry < partsOf(descriptor))) {
      const since = systemClock.now();
      const bytes = await reader.part(part).catch((error: unknown) => {
        if (!isCorrupt(error)) throw error;
        errors.push(error);
      });
      if (bytes === undefined) continue;
      await uploads.repair(id, part, bytes);
      this.#repairedBlocks++;
      log.info({ id, kind: descriptor.kind, block: part }, 'a damaged block was repaired from another scribe');
      await this.#throttle(since, bytes.length);
    }
    if (errors.length > 0) throw errors[0];
    // No peer has the same labels, so these are mended by writing the object anew.
    if (damage.some((entry) => entry >= partsOf(descriptor))) await this.#fetch(holders, id, object.proof);
  }

  /** Waits until `bytes` are within the rate. Returns the time from which the next bytes count. */
  async #throttle(since: number, bytes: number): Promise<number> {
    const early = since + bytes / BYTES_PER_MILLI - systemClock.now();
    if (early >= 1) await pause(early);
    this.#stopping.signal.throwIfAborted();
    return systemClock.now();
  }

  #tell(errors: readonly unknown[]): void {
    const [error] = errors;
    const message = error === undefined ? null : error instanceof Error ? error.message : String(error);
    if (message !== null && this.#lastError === null && !this.#stopping.signal.aborted)
      this.#options.log.warn({ error: message }, 'an object could not be fetched or repaired; this is tried again');
    this.#lastError = message;
  }
}

const isCorrupt = (error: unknown): boolean => isScriptoriumError(error) && error.code === 'CORRUPT';

const incomplete = (id: ObjectId, snapshot: Snapshot | null, blocks: number): IncompleteObject => ({
  id,
  kind: snapshot === null ? 'bundle' : 'snapshot',
  index: snapshot?.id.index ?? null,
  blocks,
});
