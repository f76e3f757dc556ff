/**
 * The objects on one scribe's disk. An object counts once its label is durable, and a snapshot is offered only once its
 * proof is. Snapshots that are never proven are dropped here; when to drop a proven one is for the owner to decide.
 */
import { isScriptoriumError, ScriptoriumError } from '../../base/errors.ts';
import { BlockSums } from '../../wire/checked-blocks.ts';
import {
  blocksOf,
  isSameContent,
  type Label,
  manifestOf,
  type ObjectId,
  type Proof,
  partsOf,
} from '../../wire/objects.ts';
import type { Snapshot } from '../../wire/snapshot.ts';
import type { Journal } from '../journal.ts';
import { CLUSTER_SUBLOG } from '../journal-types.ts';
import { ObjectLog } from './object-log.ts';
import { findObjects, type StoredObject, storedObject } from './stored-objects.ts';

/** Each may take as much space as the state. Two workers can each wait for a proof; a third drops the oldest. */
const MAX_UNPROVEN = 2;
const MAX_UPLOADS = 8;

export interface ProvenSnapshot extends Proof {
  readonly id: ObjectId;
  readonly snapshot: Snapshot;
  readonly isWhole: boolean;
}

/** An object that is being written. After any error it has ended, and what it wrote is dropped. */
export interface Upload {
  readonly log: ObjectLog;
  readonly sums: BlockSums;
}

/** Callers that wait until a record of the journal is durable. Each record has a number, its ticket. */
class DurableWaits {
  /** Oldest first: tickets rise, and records become durable in order. */
  #waiting: { readonly ticket: number; resolve(): void; reject(error: Error): void }[] = [];

  until(ticket: number): Promise<void> {
    return new Promise((resolve, reject) => {
      this.#waiting.push({ ticket, resolve, reject });
    });
  }

  durable(ticket: number): void {
    for (let oldest = this.#waiting[0]; oldest !== undefined && oldest.ticket <= ticket; oldest = this.#waiting[0]) {
      this.#waiting.shift();
      oldest.resolve();
    }
  }

  fail(error: Error): void {
    for (const { reject } of this.#waiting) reject(error);
    this.#waiting = [];
  }
}

export class ObjectStore {
  readonly #journal: Journal;
  readonly #waits = new DurableWaits();
  /** In the order in which they were completed, or found. */
  readonly #objects = new Map<ObjectId, StoredObject>();
  readonly #uploads = new Set<Upload>();
  /** The logs that are in use, also by what is to be dropped. */
  readonly #taken = new Set([CLUSTER_SUBLOG]);
  /** Logs that the journal has refused to drop, for lack of space. */
  readonly #garbage = new Set<ObjectLog>();
  #unknown: readonly ObjectLog[] = [];

  private constructor(journal: Journal) {
    this.#journal = journal;
  }

  /** Finds the objects in the journal, and drops uploads that were interrupted. Rejects with UNSUPPORTED_FORMAT or IO_ERROR. */
  static async open(journal: Journal): Promise<ObjectStore> {
    const { objects, unfinished, unknown } = await findObjects(journal);
    const store = new ObjectStore(journal);
    for (const { sublog } of [...objects.map(({ log }) => log), ...unfinished, ...unknown]) store.#taken.add(sublog);
    store.#unknown = unknown;
    for (const log of unfinished) store.#free(log);
    // Of two copies, the last one stays: one with a proof, and else the one with less damage.
    const provenMillis = ({ proof }: StoredObject): number => proof?.provenMillis ?? -1;
    objects.sort((one, other) => provenMillis(one) - provenMillis(other) || other.damage.length - one.damage.length);
    for (const object of objects) store.#put(object);
    return store;
  }

  get all(): readonly Readonly<StoredObject>[] {
    return [...this.#objects.values()];
  }

  find(id: ObjectId): Readonly<StoredObject> | undefined {
    return this.#objects.get(id);
  }

  /** All proven snapshots, also damaged ones, oldest first. */
  get proven(): readonly ProvenSnapshot[] {
    return this.all
      .flatMap((object) => {
        const { id, snapshot, proof } = object;
        return snapshot === null || proof === null ? [] : [{ id, snapshot, ...proof, isWhole: isWhole(object) }];
      })
      .sort((one, other) => one.snapshot.id.index - other.snapshot.id.index || one.provenMillis - other.provenMillis);
  }

  /** The proven snapshots of which this disk can read every block, as far as is known. Oldest first. */
  get snapshots(): readonly ProvenSnapshot[] {
    return this.proven.filter((proven) => proven.isWhole);
  }

  get newest(): Snapshot | null {
    return this.snapshots.at(-1)?.snapshot ?? null;
  }

  /** The manifest of the snapshot after which the log starts, even if its blocks are damaged. */
  atStart(logStart: number): Snapshot | null {
    return this.proven.findLast(({ snapshot }) => snapshot.id.index === logStart)?.snapshot ?? null;
  }

  /** Throws OVERLOADED if too many uploads are under way. */
  begin(): Upload {
    if (this.#uploads.size >= MAX_UPLOADS)
      throw new ScriptoriumError('OVERLOADED', `this scribe is already receiving ${MAX_UPLOADS} objects`);
    let sublog = CLUSTER_SUBLOG;
    while (this.#taken.has(sublog)) sublog++;
    const upload = { log: new ObjectLog(this.#journal, sublog), sums: new BlockSums() };
    this.#taken.add(sublog);
    this.#uploads.add(upload);
    return upload;
  }

  /**
   * Writes the next block. Copies it before returning, and resolves when it is durable. Rejects with SNAPSHOT_REFUSED if the
   * upload has ended, and with TOO_LARGE, OVERLOADED, NO_SPACE, JOURNAL_FAILED or CLOSED.
   */
  write(upload: Upload, bytes: Uint8Array): Promise<void> {
    return this.#within(upload, () => {
      upload.sums.add(bytes);
      return upload.log.appendPart(bytes);
    });
  }

  /**
   * Ends an upload, and resolves when the object is durable. It replaces an older copy, and takes over its proof. Rejects
   * with BAD_SNAPSHOT if the label describes other blocks, with CORRUPT if they were damaged at once, with
   * SNAPSHOT_REFUSED if the upload has ended, and with OVERLOADED, NO_SPACE, JOURNAL_FAILED or CLOSED.
   */
  async complete(upload: Upload, label: Label): Promise<void> {
    const { log, sums } = upload;
    await this.#within(upload, () => {
      if (!isSameContent(sums.totals, label.descriptor))
        throw new ScriptoriumError('BAD_SNAPSHOT', 'the descriptor does not describe the uploaded blocks');
      manifestOf(label.descriptor);
      for (const page of blocksOf(sums.table)) log.appendPart(page);
      return log.appendLabel(label);
    });
    try {
      this.#checkOpen(upload);
      const object = storedObject(log, label);
      if (object.damage.length > 0) throw new ScriptoriumError('CORRUPT', 'the object was damaged on this disk');
      const proof = this.#objects.get(object.id)?.proof ?? null;
      if (proof !== null && isLater(proof, object.proof)) {
        // Records become durable in order, so the older copy goes only after its proof is safe here.
        log.appendLabel({ ...label, proof });
        object.proof = proof;
      }
      this.#uploads.delete(upload);
      this.#put(object);
      this.#dropUnproven();
    } finally {
      this.abandon(upload);
    }
  }

  /** Drops what an upload has written, unless it is complete. */
  abandon(upload: Upload): void {
    if (this.#uploads.delete(upload)) this.#free(upload.log);
  }

  /** Resolves when the proof, or a later one, is durable. Rejects with RANGE_GONE, OVERLOADED, NO_SPACE, JOURNAL_FAILED or CLOSED. */
  async prove(id: ObjectId, proof: Proof): Promise<void> {
    const object = this.#get(id);
    if (object.snapshot === null) throw new ScriptoriumError('SNAPSHOT_REFUSED', 'this object is no snapshot');
    if (!isLater(proof, object.proof)) return;
    await this.#waits.until(object.log.appendLabel({ descriptor: object.descriptor, proof }));
    if (this.#get(id) !== object) return await this.prove(id, proof); // another copy has replaced it meanwhile
    if (isLater(proof, object.proof)) object.proof = proof;
    this.#dropUnproven();
  }

  /** Reads a block, or a page of the table. Rejects with RANGE_GONE if there is none, and with CORRUPT if it is damaged. */
  async read(id: ObjectId, part: number): Promise<Uint8Array> {
    const { descriptor, log } = this.#get(id);
    if (part >= partsOf(descriptor)) throw new ScriptoriumError('RANGE_GONE', `the object has no block ${part}`);
    return await log.readPart(part);
  }

  /**
   * Replaces a damaged block or page by a copy that the caller has checked. Rejects with BAD_OPTION, OVERLOADED, NO_SPACE,
   * JOURNAL_FAILED or CLOSED.
   */
  async repair(id: ObjectId, part: number, bytes: Uint8Array): Promise<void> {
    const object = this.#get(id);
    await this.#waits.until(object.log.repairPart(part, bytes));
    object.damage = object.log.damage;
  }

  drop(id: ObjectId): void {
    const object = this.#objects.get(id);
    this.#objects.delete(id);
    if (object !== undefined) this.#free(object.log);
  }

  /** Drops a snapshot unless it is proven. */
  discard(id: ObjectId): void {
    if (this.#unproven.some((object) => object.id === id)) this.drop(id);
  }

  /** Makes room: drops the snapshots that wait for their proof, unless they cover entries after `index`. */
  discardThrough(index = Number.POSITIVE_INFINITY): void {
    for (const { id, snapshot } of this.#unproven) if ((snapshot?.id.index ?? 0) <= index) this.drop(id);
  }

  /** Number of logs that are too damaged to tell what they hold. */
  get unknown(): number {
    return this.#unknown.length;
  }

  /** Drops what is too damaged to be recognised. Call this when nothing that the scribe needs is missing. */
  dropUnknown(): void {
    for (const log of this.#unknown) this.#free(log);
    this.#unknown = [];
  }

  /** The journal's owner must call this with each ticket that the journal reports as durable. */
  durable(ticket: number): void {
    this.#waits.durable(ticket);
    if (this.#garbage.size > 0) for (const log of this.#garbage) this.#free(log);
  }

  /** The journal's owner must call this when the journal has failed, and when its records wait for disk space. */
  fail({ code, message }: ScriptoriumError): void {
    this.#waits.fail(new ScriptoriumError(code, message, { outcome: 'unknown' }));
  }

  /** The journal's owner must call this when the journal has found damage. */
  damaged(): void {
    for (const object of this.#objects.values()) object.damage = object.log.damage;
  }

  /** A snapshot at the start of the log was proven, even if damage has taken its proof. */
  get #unproven(): readonly Readonly<StoredObject>[] {
    const logStart = this.#journal.sublog(CLUSTER_SUBLOG).logStart.index;
    const isNeeded = ({ snapshot, damage }: StoredObject) => snapshot?.id.index === logStart && damage.length > 0;
    return this.all.filter((object) => object.snapshot !== null && object.proof === null && !isNeeded(object));
  }

  #dropUnproven(): void {
    this.discardThrough((this.newest?.id.index ?? 0) - 1);
    for (const { id } of this.#unproven.slice(0, -MAX_UNPROVEN)) this.drop(id);
  }

  #get(id: ObjectId): StoredObject {
    const object = this.#objects.get(id);
    if (object === undefined) throw new ScriptoriumError('RANGE_GONE', `this scribe has no object ${id}`);
    return object;
  }

  #put(object: StoredObject): void {
    this.drop(object.id);
    this.#objects.set(object.id, object);
  }

  #checkOpen(upload: Upload): void {
    if (!this.#uploads.has(upload)) throw new ScriptoriumError('SNAPSHOT_REFUSED', 'this upload has ended');
  }

  async #within(upload: Upload, append: () => number): Promise<void> {
    try {
      this.#checkOpen(upload);
      await this.#waits.until(append());
    } catch (error) {
      this.abandon(upload);
      throw error;
    }
  }

  #free(log: ObjectLog): void {
    try {
      log.drop();
      this.#garbage.delete(log);
      this.#taken.delete(log.sublog);
    } catch (error) {
      if (!isScriptoriumError(error)) throw error;
      this.#garbage.add(log);
    }
  }
}

/** A damaged label does not count here: its twin, or the memory of this process, tells what it said. */
export const isWhole = ({ damage, descriptor }: Readonly<StoredObject>): boolean =>
  damage.every((entry) => entry >= partsOf(descriptor));

const isLater = (proof: Proof, other: Proof | null): boolean => proof.provenMillis > (other?.provenMillis ?? -1);
