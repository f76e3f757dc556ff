/**
 * Fetches the objects that a scribe lacks, and repairs damaged blocks, from the other scribes. It needs no leader. It works in
 * rounds, one at a time: soon after a sign that something is missing, and now and then because such a sign can be lost.
 */
import { pause, systemClock } from '../../base/clock.ts';
import type { Logger } from '../../base/log.ts';
import { isScriptoriumError } from '../../errors.ts';
import type { Access } from '../../net/security.ts';
import { type ObjectHolder, withLinks } from '../../rpc/object-links.ts';
import { ObjectReader } from '../../rpc/object-reader.ts';
import { listObjects } from '../../rpc/objects.ts';
import type { ObjectsStatus, ObjectTrouble } from '../../status/status.ts';
import type { StoredObject } from '../../storage/objects/stored-objects.ts';
import type { ListedObject } from '../../wire/object-protocol.ts';
import { type ObjectId, type Proof, partsOf } from '../../wire/objects.ts';
import type { Snapshot } from '../../wire/snapshot.ts';
import type { Intake } from './intake.ts';
import { ObjectService } from './service.ts';

/** The peers may need a moment to make durable what this scribe has missed. */
const SOON_MILLIS = 200;
/** The pause after a round doubles up to this. */
const MAX_PAUSE_MILLIS = 10_000;
/** Leaves most of a disk and of a gigabit link to the log. */
const BYTES_PER_MILLI = (48 * 1024 * 1024) / 1000;
/** So that a status stays small. */
const MAX_TROUBLES = 16;

export interface MenderOptions {
  readonly access: Access;
  readonly intake: Intake;
  readonly log: Logger;
  /** Addresses of the other scribes; null while this disk may store nothing. */
  peers(): readonly string[] | null;
  /** Index after which the log starts. */
  logStart(): number;
}

export class Mender {
  readonly #options: MenderOptions;
  readonly #stopping = new AbortController();
  /** This scribe's own disk, as one more source of blocks. */
  readonly #self: ObjectHolder;
  readonly #missing = new Map<ObjectId, ObjectTrouble>();
  #repairedBlocks = 0;
  #lastError: string | null = null;
  #pauseMillis = SOON_MILLIS;
  #cancel = (): void => {};
  #round: Promise<void> | null = null;

  constructor(options: MenderOptions) {
    const service = new ObjectService(options.intake, () => {});
    this.#options = options;
    this.#self = { address: 'this disk', call: (call) => service.call(call) };
    this.#later();
  }

  /** Call this when an object may be missing or damaged. */
  soon(): void {
    if (this.#pauseMillis === SOON_MILLIS) return;
    this.#pauseMillis = SOON_MILLIS;
    if (this.#round === null) this.#later();
  }

  status(): ObjectsStatus {
    const { store } = this.#options.intake;
    const { all } = store;
    const damaged = all.filter(({ damage }) => damage.length > 0);
    return {
      held: all.length,
      bytes: all.reduce((sum, { descriptor }) => sum + descriptor.bytes, 0),
      damaged: damaged.slice(0, MAX_TROUBLES).map(({ id, snapshot, damage }) => trouble(id, snapshot, damage.length)),
      missing: [...this.#missing.values()].filter(({ id }) => store.find(id) === undefined).slice(0, MAX_TROUBLES),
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
    this.#cancel = systemClock.setTimer(this.#pauseMillis, () => {
      this.#pauseMillis = Math.min(2 * this.#pauseMillis, MAX_PAUSE_MILLIS);
      this.#round = this.#mend()
        .catch((error: unknown) => this.#tell([error]))
        .finally(() => {
          this.#round = null;
          this.#later();
        });
    });
  }

  async #mend(): Promise<void> {
    const { access, intake, peers } = this.#options;
    const addresses = peers();
    if (addresses === null) return;
    await withLinks(access, addresses, this.#stopping.signal, async (links) => {
      const errors: unknown[] = [];
      const attempt = (work: Promise<void>) => work.catch((error: unknown) => void errors.push(error));
      const holders = [this.#self, ...links];
      // Whether peers can be reached is told by the status of the links.
      const { answers } = await listObjects(links);
      const listed = answers.flatMap(({ objects }) => objects);
      for (const { id, proven } of listed)
        if (proven !== null && intake.store.find(id) !== undefined && intake.takes(proven.snapshot))
          await attempt(intake.prove(id, proven.proof));
      for (const object of intake.store.all) if (object.damage.length > 0) await attempt(this.#repair(holders, object));
      const wanted = this.#wanted(listed);
      if (answers.length > 0) this.#missing.clear();
      for (const { id, proven } of wanted)
        this.#missing.set(id, trouble(id, proven?.snapshot ?? null, proven?.snapshot.blocks ?? 1));
      for (const { id, proven } of wanted) await attempt(this.#fetch(links, id, proven?.proof ?? null));
      if (answers.length === links.length && errors.length === 0 && !this.#lacksStart) intake.store.dropUnknown();
      this.#tell(errors);
    });
  }

  get #lacksStart(): boolean {
    const logStart = this.#options.logStart();
    return logStart > 0 && this.#options.intake.store.atStart(logStart) === null;
  }

  /** All bundles, the snapshot that the log starts after, and the newest one. Older ones may have been dropped on purpose. */
  #wanted(listed: readonly ListedObject[]): readonly ListedObject[] {
    const { intake, logStart } = this.#options;
    const indexOf = ({ proven }: ListedObject): number => proven?.snapshot.id.index ?? 0;
    const snapshots = listed
      .filter(({ proven }) => proven !== null && intake.takes(proven.snapshot))
      .sort((one, other) => indexOf(other) - indexOf(one) || Number(other.isWhole) - Number(one.isWhole));
    const wanted = [
      ...listed.filter(({ proven }) => proven === null),
      snapshots.find((object) => this.#lacksStart && indexOf(object) === logStart()),
      snapshots.find((object) => indexOf(object) > (intake.store.newest?.id.index ?? 0)),
    ].filter((object) => object !== undefined);
    const lacking = wanted.filter(({ id }) => intake.store.find(id) === undefined);
    return [...new Map(lacking.map((object) => [object.id, object])).values()];
  }

  async #fetch(holders: readonly ObjectHolder[], id: ObjectId, proof: Proof | null): Promise<void> {
    const { intake, log } = this.#options;
    const reader = await ObjectReader.open(holders, id);
    const { descriptor } = reader;
    const upload = intake.begin(descriptor.bytes);
    try {
      let since = systemClock.now();
      for await (const block of reader.blocks()) {
        await intake.store.write(upload, block);
        const missing = this.#missing.get(id);
        if (missing !== undefined)
          this.#missing.set(id, { ...missing, blocks: descriptor.blocks - upload.sums.blocks });
        since = await this.#pace(since, block.length);
      }
      await intake.complete(upload, { descriptor, proof });
    } finally {
      intake.store.abandon(upload);
    }
    this.#missing.delete(id);
    log.info({ id, kind: descriptor.kind, bytes: descriptor.bytes }, 'an object was copied to this disk');
  }

  /** Repairs every block of which there is a good copy, and then rejects if there is none of another. */
  async #repair(holders: readonly ObjectHolder[], object: Readonly<StoredObject>): Promise<void> {
    const { intake, log } = this.#options;
    const { id, descriptor, damage } = object;
    const reader = await ObjectReader.open(holders, id);
    const errors: unknown[] = [];
    for (const part of damage.filter((entry) => entry < partsOf(descriptor))) {
      const since = systemClock.now();
      const bytes = await reader.part(part).catch((error: unknown) => {
        if (!isScriptoriumError(error) || error.code !== 'CORRUPT') throw error;
        errors.push(error);
      });
      if (bytes === undefined) continue;
      await intake.repair(id, part, bytes);
      this.#repairedBlocks++;
      log.info({ id, kind: descriptor.kind, block: part }, 'a damaged block was repaired from another scribe');
      await this.#pace(since, bytes.length);
    }
    if (errors.length > 0) throw errors[0];
    // No peer has the same labels, so these are mended by writing the object anew.
    if (damage.some((entry) => entry >= partsOf(descriptor))) await this.#fetch(holders, id, object.proof);
  }

  /** Waits until `bytes` are within the rate. Returns the time from which the next bytes count. */
  async #pace(since: number, bytes: number): Promise<number> {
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

const trouble = (id: ObjectId, snapshot: Snapshot | null, blocks: number): ObjectTrouble => ({
  id,
  kind: snapshot === null ? 'bundle' : 'snapshot',
  index: snapshot?.id.index ?? null,
  blocks,
});
