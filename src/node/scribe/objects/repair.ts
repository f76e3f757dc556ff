/** Fetches the objects that a scribe lacks, and repairs damaged blocks, from the other scribes. It needs no leader. */
import { systemClock } from '../../../base/clock.ts';
import { isScriptoriumError } from '../../../base/errors.ts';
import { listObjects, type ObjectHolder, ObjectReader } from '../../../net/rpc/objects.ts';
import { withPeers } from '../../../net/rpc/peers.ts';
import type { IncompleteObject, ObjectsStatus } from '../../../net/status/status.ts';
import type { StoredObject } from '../../../storage/objects/stored-objects.ts';
import type { ListedObject } from '../../../wire/object-protocol.ts';
import { type ObjectId, type Proof, partsOf } from '../../../wire/objects.ts';
import type { Snapshot } from '../../../wire/snapshot.ts';
import { type RepairOptions, RepairRounds } from '../repair-rounds.ts';
import { ObjectService } from './service.ts';
import type { UploadValidation } from './upload-validation.ts';

/** So that a status stays small. */
const MAX_LISTED = 16;
const UNKNOWN: IncompleteObject = { id: '', kind: 'snapshot', index: null, blocks: 1 };

export interface ObjectRepairOptions extends RepairOptions {
  readonly uploads: UploadValidation;
  /** Index after which the log starts. */
  logStart(): number;
  /** Index of the last entry in the log. */
  tail(): number;
}

export class ObjectRepair {
  readonly rounds: RepairRounds;
  readonly #options: ObjectRepairOptions;
  /** This scribe's own disk, as one more source of blocks. */
  readonly #self: ObjectHolder;
  readonly #missing = new Map<ObjectId, IncompleteObject>();
  #repairedBlocks = 0;
  #hasBundles = false;

  constructor(options: ObjectRepairOptions) {
    const service = new ObjectService(options.uploads, () => {});
    this.#options = options;
    this.#self = { address: 'this disk', call: (call) => service.call(call) };
    this.rounds = new RepairRounds('an object', options.log, () => this.#mend());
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
      lastError: this.rounds.lastError,
    };
  }

  async #mend(): Promise<readonly unknown[]> {
    const { access, uploads, peers, enough } = this.#options;
    const { store } = uploads;
    const addresses = peers();
    if (addresses === null) return [];
    return await withPeers(access, addresses, this.rounds.signal, async (links) => {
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
        since = await this.rounds.throttle(since, covers > this.#options.tail() ? 0 : block.length);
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
      await this.rounds.throttle(since, bytes.length);
    }
    if (errors.length > 0) throw errors[0];
    // No peer has the same labels, so these are mended by writing the object anew.
    if (damage.some((entry) => entry >= partsOf(descriptor))) await this.#fetch(holders, id, object.proof);
  }
}

const isCorrupt = (error: unknown): boolean => isScriptoriumError(error) && error.code === 'CORRUPT';

const incomplete = (id: ObjectId, snapshot: Snapshot | null, blocks: number): IncompleteObject => ({
  id,
  kind: snapshot === null ? 'bundle' : 'snapshot',
  index: snapshot?.id.index ?? null,
  blocks,
});
