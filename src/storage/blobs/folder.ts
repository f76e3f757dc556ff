/**
 * Manages the folder of one shard's blobs. That is `blobs` beside the journal for shard 0, and `blobs/N` for shard N.
 * The journal's lock protects these folders too. Apart from the blobs, a folder holds:
 * - Small metadata files. Each has two copies of its content, so that it survives damage to one of them.
 * - The reserve: a file that only occupies space. To free a full disk, a scribe drops the start of its log, but it must
 *   first store a new snapshot. The reserve provides the space for that snapshot, and for the compaction of data blobs.
 *
 * docs/internals/disk-format.md describes the formats.
 */
import { mkdir, open, readdir, readFile, rename, rm, stat } from 'node:fs/promises';
import { join } from 'node:path';
import { addon, crc32c } from '../../base/addon/addon.ts';
import { Semaphore } from '../../base/concurrency.ts';
import { ScriptoriumError } from '../../base/errors.ts';
import { assert } from '../../core/assert.ts';
import { ByteReader, u32At } from '../../wire/byte-reader.ts';
import { ByteWriter } from '../../wire/byte-writer.ts';
import type { Codec } from '../../wire/codec.ts';
import { cannotMake, codeOf, making, unlessAbsent } from '../file-errors.ts';
import { syncFolder } from '../sync-file.ts';
import { NewFile } from './new-file.ts';

export const BLOBS_FOLDER = 'blobs';
const RESERVE = 'RESERVE';
const UNFINISHED = '.unfinished';
const METADATA = /^CATALOG$|\.(index|label)$/;
const SHARD_FOLDER = /^[1-9]\d{0,14}$/;
const MAGIC = Buffer.from('SCRIBLOB');
const VERSION = 1;
/**
 * The bytes that `framed` adds to its content: a magic string, the format's version, the cluster's id and a checksum.
 */
export const FRAMING_BYTES = 32;

/** Returns the numbers of the shards that may have blobs, given the names in the folder `blobs`. Shard 0 is first. */
export const shardsAmong = (names: readonly string[]): number[] =>
  [0, ...names.filter((name) => SHARD_FOLDER.test(name)).map(Number)].sort((one, other) => one - other);

export class BlobFolder {
  readonly directory: string;
  readonly clusterId: string;
  readonly shard: number;
  /** The current size of the reserve. */
  reservedBytes = 0;
  /** Changes to files run one at a time. Otherwise `scrub` could overwrite a newer change with the old content. */
  readonly #changing = new Semaphore(1);
  readonly #reserving = new Semaphore(1);
  /** The content of each metadata file as it was last read or written, from which `scrub` restores a ruined file. */
  readonly #contents = new Map<string, Uint8Array>();
  /** The folder `blobs`, if this is the folder of a shard other than 0. */
  readonly #parent: BlobFolder | null;
  #isMade = false;
  #isDeleted = false;
  #newFiles = 0;
  /** False if a resize of the reserve has failed for lack of space, and none has succeeded since. */
  #hasRoom = true;

  constructor(directory: string, clusterId: string, shard = 0) {
    this.directory = directory;
    this.clusterId = clusterId;
    this.shard = shard;
    this.#parent = shard === 0 ? null : new BlobFolder(directory, clusterId);
  }

  pathOf(name = ''): string {
    return join(this.directory, BLOBS_FOLDER, this.shard === 0 ? '' : String(this.shard), name);
  }

  async names(): Promise<string[]> {
    return (await unlessAbsent(readdir(this.pathOf()))) ?? [];
  }

  /**
   * Returns the size of a file, or null if it does not exist. A listed file may be gone, because a running scribe can
   * delete it while a tool inspects the folder.
   */
  async sizeOf(name: string): Promise<number | null> {
    return (await unlessAbsent(stat(this.pathOf(name))))?.size ?? null;
  }

  remove(name: string): Promise<void> {
    return this.#changing.run(1, () => {
      this.#contents.delete(name);
      return rm(this.pathOf(name), { force: true });
    });
  }

  /** Deletes the folder of a shard other than 0 with all its files, durably. Later writes reject with CLOSED. */
  async removeAll(): Promise<void> {
    assert(this.#parent !== null, 'the folder of shard 0 is never deleted');
    this.#isDeleted = true;
    await this.settled();
    await rm(this.pathOf(), { recursive: true, force: true });
    this.reservedBytes = 0;
    await unlessAbsent(syncFolder(this.#parent.pathOf()));
  }

  /**
   * Cleans up after a crash: removes unfinished files, and fsyncs the folder. Call it before the first write.
   */
  async recover(): Promise<void> {
    const names = await this.names();
    for (const name of names) if (name.endsWith(UNFINISHED)) await this.remove(name);
    if (names.length > 0) await this.#make().then(() => syncFolder(this.pathOf()));
    this.reservedBytes = (await this.sizeOf(RESERVE)) ?? 0;
  }

  /**
   * Rewrites each damaged metadata file from its other copy, or from memory if both copies are damaged. A running scribe
   * does not read these files, so it would otherwise notice the loss only at its next start.
   */
  async scrub(signal?: AbortSignal): Promise<void> {
    const repair = async (name: string): Promise<void> => {
      const sound = await this.#soundCopiesIn(name);
      const content = sound[0] ?? this.#contents.get(name);
      if (sound.length < 2 && content !== undefined) await this.#writeTwice(name, content);
    };
    for (const name of await this.names())
      if (METADATA.test(name)) await this.#changing.run(1, () => repair(name), signal);
  }

  /** Returns the names of the metadata files in which one copy or both are damaged. */
  async damagedMetadata(): Promise<string[]> {
    const damaged: string[] = [];
    for (const name of await this.names())
      if (METADATA.test(name) && (await this.#soundCopiesIn(name)).length < 2 && (await this.sizeOf(name)) !== null)
        damaged.push(name);
    return damaged;
  }

  /**
   * Creates a new file under a temporary name. If `usesReserve` is true and the reserve exists, the reserve is renamed
   * to become the new file.
   */
  async newFile(usesReserve = false): Promise<NewFile> {
    await this.#make();
    const path = this.pathOf(`${this.#newFiles++}${UNFINISHED}`);
    const isReserved = usesReserve && (await this.#takeReserve((from) => rename(from, path)));
    return new NewFile(path, isReserved);
  }

  /**
   * Tries to resize the reserve to `bytes`. Check `reservedBytes` to see whether the resize has succeeded.
   * Resolves with true after a resize, and with false if the disk is full. Any other error is ignored, and the method
   * then repeats its previous result.
   */
  reserve(bytes: number): Promise<boolean> {
    const resize = async (): Promise<void> => {
      if (bytes === 0) {
        await rm(this.pathOf(RESERVE), { force: true });
        this.reservedBytes = 0;
        return;
      }
      await this.#make();
      const file = await open(this.pathOf(RESERVE), 'a+', 0o600);
      try {
        await addon().allocate(file.fd, bytes);
        this.reservedBytes = bytes;
      } finally {
        // A failed allocation may have taken all the remaining space, so truncate the file to its recorded size.
        await file.truncate(this.reservedBytes).finally(() => file.close());
      }
    };
    return this.#reserving.run(1, async () => {
      try {
        await resize();
        this.#hasRoom = true;
      } catch (error) {
        if (['NO_SPACE', 'ENOSPC'].includes(codeOf(error))) this.#hasRoom = false;
      }
      return this.#hasRoom;
    });
  }

  /**
   * Shrinks the reserve by up to `bytes`, for a chunk that is about to be written. A chunk must not take over the whole
   * reserve, because the journal could then use up the space that the snapshot's other chunks need.
   */
  spendReserve(bytes: number): Promise<void> {
    return this.#reserving.run(1, async () => {
      if (this.reservedBytes === 0) return;
      this.reservedBytes = Math.max(0, this.reservedBytes - bytes);
      const file = await unlessAbsent(open(this.pathOf(RESERVE), 'r+'));
      await file?.truncate(this.reservedBytes).finally(() => file.close());
    });
  }

  /** Resolves when all queued removals, metadata writes and changes of the reserve have ended. */
  settled(): Promise<void> {
    return this.#reserving.run(1, async () => {}).then(() => this.#changing.run(1, async () => {}));
  }

  /** Runs a write that is needed to free space. If the disk is full, deletes the reserve and tries once more. */
  async evenIfFull(write: () => Promise<void>): Promise<void> {
    await write().catch(async (error: unknown) => {
      if (codeOf(error) !== 'NO_SPACE' || !(await this.#takeReserve((path) => rm(path).then(write)))) throw error;
    });
  }

  /** Wraps `content` in a header and a checksum. Without `content`, returns the trailer that ends every blob file. */
  framed(content: Uint8Array = new Uint8Array(0)): Uint8Array {
    const writer = new ByteWriter(FRAMING_BYTES + content.length);
    writer.raw(MAGIC);
    writer.u32(VERSION);
    writer.hex128(this.clusterId);
    writer.raw(content);
    writer.u32(writer.checksum(0));
    return writer.written();
  }

  /** Creates or replaces a metadata file, atomically and durably. */
  writeMetadata<Value>(name: string, codec: Codec<Value>, value: Value): Promise<void> {
    assert(METADATA.test(name), 'every metadata file has a name by which the scrubber finds it');
    const bytes = this.framed(codec.encode(value));
    return this.evenIfFull(() => this.#changing.run(1, () => this.#writeTwice(name, bytes)));
  }

  /**
   * Replaces a metadata file if it exists, for a change that may be left out. It therefore never rejects, and does not
   * give up the reserve on a full disk.
   */
  async tryToReplaceMetadata<Value>(name: string, codec: Codec<Value>, value: Value): Promise<void> {
    const replace = async (): Promise<void> => {
      if ((await this.sizeOf(name)) !== null) await this.#writeTwice(name, this.framed(codec.encode(value)));
    };
    await this.#changing.run(1, replace).catch(() => {});
  }

  /**
   * Reads a metadata file. Resolves with null if the file is absent, is damaged in both copies, or belongs to another
   * cluster. Rejects with UNSUPPORTED_FORMAT if a different version of Scriptorium wrote it.
   */
  async readMetadata<Value>(name: string, codec: Codec<Value>): Promise<Value | null> {
    const [sound] = await this.#soundCopiesIn(name);
    if (sound === undefined) return null;
    this.#contents.set(name, sound);
    const reader = new ByteReader(sound, MAGIC.length, sound.length - 4);
    try {
      if (reader.u32() !== VERSION) throw new Error(`the file's format version is not ${VERSION}`);
      return reader.hex128() === this.clusterId ? codec.decode(reader.rest()) : null;
    } catch (cause) {
      const why = `${this.pathOf(name)} was written by another version of Scriptorium; run that version on this directory`;
      throw new ScriptoriumError('UNSUPPORTED_FORMAT', why, { cause });
    }
  }

  /** Returns the intact copies of a metadata file's content: none, one or both. */
  async #soundCopiesIn(name: string): Promise<Uint8Array[]> {
    const bytes = await readFile(this.pathOf(name)).catch((error: unknown) =>
      ['ENOENT', 'EIO'].includes(codeOf(error)) ? Buffer.alloc(0) : Promise.reject(error),
    );
    const half = bytes.length >> 1;
    return [bytes.subarray(0, half), bytes.subarray(half, 2 * half)].filter(
      (copy) => half >= FRAMING_BYTES && crc32c(copy, 0, half - 4) === u32At(copy, half - 4),
    );
  }

  async #writeTwice(name: string, bytes: Uint8Array): Promise<void> {
    await using file = await this.newFile();
    await file.write(Buffer.concat([bytes, bytes]));
    await file.finish(this.pathOf(name));
    this.#contents.set(name, bytes);
  }

  /** Calls `use` with the reserve's path, to rename or delete that file. Resolves with false if there is no reserve. */
  #takeReserve(use: (path: string) => Promise<void>): Promise<boolean> {
    return this.#reserving.run(1, async () => {
      this.reservedBytes = 0;
      return (await unlessAbsent(use(this.pathOf(RESERVE)))) !== null;
    });
  }

  /**
   * Creates the folder if it is missing, and makes its name durable. Rejects if the scribe's directory is gone, because
   * no scribe would ever find a blob that was stored in a new directory of that name (S56).
   */
  async #make(): Promise<void> {
    if (this.#isDeleted) throw new ScriptoriumError('CLOSED', `shard ${this.shard} was deleted from this scribe`);
    if (this.#parent !== null) await this.#parent.#make();
    try {
      await mkdir(this.pathOf(), { mode: 0o700 });
      this.#isMade = false;
    } catch (error) {
      if (codeOf(error) !== 'EEXIST') throw cannotMake(this.pathOf(), error);
    }
    if (!this.#isMade) await making(this.pathOf(), syncFolder(this.#parent?.pathOf() ?? this.directory));
    this.#isMade = true;
  }
}
