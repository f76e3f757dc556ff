/** A scribe's answers to requests for objects, one instance for each link. An upload ends with its link. */
import { systemClock } from '../../../base/clock.ts';
import { isScriptoriumError, ScriptoriumError } from '../../../base/errors.ts';
import { isWhole, type Upload } from '../../../storage/objects/object-store.ts';
import type { ListedObject, ObjectAnswer, ObjectCall } from '../../../wire/object-protocol.ts';
import { codeHashOf, type ObjectId, type Proof } from '../../../wire/objects.ts';
import type { Holds } from '../retention/holds.ts';
import type { UploadValidation } from './upload-validation.ts';

/** A writer that sends nothing for this long is taken for dead, even if its link stays. */
const ABANDONED_MILLIS = 5 * 60_000;
const STORED = { kind: 'objectStored' } as const;

export class ObjectService {
  readonly #uploads: UploadValidation;
  readonly #holds: Holds | undefined;
  readonly #missed: () => void;
  #upload: Upload | null = null;
  #cancelTimer = (): void => {};

  /** `missed` is called when other scribes may have got something that this one has not. */
  constructor(uploads: UploadValidation, missed: () => void, holds?: Holds) {
    this.#uploads = uploads;
    this.#holds = holds;
    this.#missed = missed;
  }

  /** Does not use the bytes of `call` after it has returned. */
  async call(call: ObjectCall): Promise<ObjectAnswer> {
    const { store } = this.#uploads;
    switch (call.kind) {
      case 'writeBlock':
        await this.#write(this.#uploadAt(call.block), call.bytes);
        return STORED;
      case 'completeObject':
        await this.#uploads.complete(this.#uploadAt(call.descriptor.blocks), {
          descriptor: call.descriptor,
          proof: null,
        });
        this.#end();
        return STORED;
      case 'proveObject':
        await this.#prove(call.id, call.proof);
        return STORED;
      case 'discardObject':
        store.discard(call.id);
        return STORED;
      case 'listObjects':
        return { kind: 'objectList', objects: this.#list() };
      case 'describeObject': {
        const object = store.find(call.id);
        if (object === undefined) throw new ScriptoriumError('RANGE_GONE', 'this scribe has no such object');
        this.#hold(call.id);
        return { kind: 'objectDescription', descriptor: object.descriptor };
      }
      case 'readBlock':
        this.#hold(call.id);
        return { kind: 'objectBlock', bytes: await store.read(call.id, call.block), hasHeadroom: true };
    }
  }

  close(): void {
    if (this.#upload !== null) this.#missed();
    this.#end();
    this.#holds?.left(this);
  }

  #hold(id: ObjectId): void {
    const index = this.#uploads.store.find(id)?.snapshot?.id.index;
    if (index !== undefined) this.#holds?.reads(this, index);
  }

  #end(): void {
    this.#cancelTimer();
    if (this.#upload !== null) this.#uploads.store.abandon(this.#upload);
    this.#upload = null;
  }

  /** The upload that has `blocks` blocks so far. With none, a new one begins. */
  #uploadAt(blocks: number): Upload {
    if (blocks === 0) {
      this.#end();
      this.#upload = this.#uploads.begin(null);
    }
    if (this.#upload?.sums.blocks !== blocks)
      throw new ScriptoriumError('SNAPSHOT_REFUSED', `no upload on this link has come as far as block ${blocks}`);
    this.#cancelTimer();
    this.#cancelTimer = systemClock.setTimer(ABANDONED_MILLIS, () => this.close());
    return this.#upload;
  }

  async #write(upload: Upload, bytes: Uint8Array): Promise<void> {
    const { store } = this.#uploads;
    try {
      await store.write(upload, bytes);
    } catch (error) {
      // The snapshot of a worker that died before its proof must not keep the next one out.
      if (isScriptoriumError(error) && error.code === 'NO_SPACE') store.discardThrough();
      throw error;
    }
  }

  async #prove(id: ObjectId, proof: Proof): Promise<void> {
    const object = this.#uploads.store.find(id);
    if (object === undefined) this.#missed();
    // A worker's word replaces an earlier one, even if its clock is behind.
    const provenMillis = Math.max(proof.provenMillis, (object?.proof?.provenMillis ?? -1) + 1);
    await this.#uploads.prove(id, { ...proof, provenMillis });
  }

  #list(): ListedObject[] {
    return this.#uploads.store.all.flatMap((object) => {
      const { id, snapshot, proof } = object;
      const proven = snapshot === null || proof === null ? null : { snapshot, proof };
      return snapshot !== null && proven === null
        ? []
        : [{ id, isWhole: isWhole(object), codeHash: codeHashOf(object.descriptor), proven }];
    });
  }
}
