/**
 * The store through which a worker reads the data blobs of named logs. It has two tiers: the scribes and the archive.
 * A data blob is "cold" if its id is at most `ColdTier.through`. The archive has a copy of every cold data blob, so the
 * scribes may have deleted their copies.
 *
 * A cold data blob is read from the archive first, and any other data blob from the scribes first. If that read fails,
 * the other tier is tried. Writes always go to the scribes.
 */

import { isScriptoriumError, ScriptoriumError } from '../../../../base/errors.ts';
import type { DataBlobRange } from '../../../../core/types.ts';
import type { DataBlobStore } from '../../../../net/rpc/data-blobs.ts';
import type { ColdTier } from '../../../../node/worker/built-in-service.ts';

export class TieredDataBlobs implements DataBlobStore {
  readonly write: DataBlobStore['write'];
  readonly spaceBytes: DataBlobStore['spaceBytes'];
  readonly retain: DataBlobStore['retain'];
  readonly close: DataBlobStore['close'];
  readonly #scribes: DataBlobStore;
  readonly #cold: () => ColdTier | null;
  /** The error of the latest read from the archive; null if that read succeeded. */
  #failure: unknown = null;
  /** Number of reads from the archive that are in progress. */
  #reading = 0;

  constructor(scribes: DataBlobStore, cold: () => ColdTier | null) {
    this.#scribes = scribes;
    this.#cold = cold;
    this.write = scribes.write.bind(scribes);
    this.spaceBytes = scribes.spaceBytes.bind(scribes);
    this.retain = scribes.retain.bind(scribes);
    this.close = scribes.close.bind(scribes);
  }

  /**
   * Reads a range of a data blob, with its checksums verified. Rejects with RANGE_GONE, CORRUPT or a scribe's error.
   * Rejects with UNREACHABLE if the archive may have the only copy, and that copy cannot be read now.
   */
  async read(id: number, offset: number, length: number, memory?: Buffer): Promise<Uint8Array> {
    const fromScribes = (): Promise<Uint8Array> => this.#scribes.read(id, offset, length, memory);
    const before = this.#cold();
    if (before !== null && id <= before.through)
      return await this.#fromArchive(before, id, offset, length).catch((error: unknown) =>
        fromScribes().catch(() => Promise.reject(error)),
      );
    try {
      return await fromScribes();
    } catch (error) {
      // The data blob may be cold although this worker does not know it yet. The scribes may then have deleted it.
      const cold = this.#cold();
      if (cold === null) throw error;
      return await this.#fromArchive(cold, id, offset, length).catch((other: unknown) =>
        Promise.reject(hasCode(error, 'RANGE_GONE') ? other : error),
      );
    }
  }

  /**
   * Resolves with a read token for the ranges. Resolves with null if any range is in a cold data blob, because clients
   * cannot read the archive.
   */
  async readTokenFor(ranges: readonly DataBlobRange[]): Promise<Uint8Array | null> {
    const coldThrough = this.#cold()?.through ?? 0;
    return ranges.some(({ dataBlob }) => dataBlob <= coldThrough) ? null : await this.#scribes.readTokenFor(ranges);
  }

  /**
   * Reads from the archive. While the archive is failing, only one read at a time tries it, and the others fail
   * immediately. The reason is that a worker runs a limited number of reads at once, from both tiers together. Reads
   * that hang on the archive could use up that limit, and block all reads from the scribes.
   */
  async #fromArchive(cold: ColdTier, id: number, offset: number, length: number): Promise<Uint8Array> {
    if (this.#failure !== null && this.#reading > 0) throw unreachable(cold, id, this.#failure);
    this.#reading++;
    let bytes: Uint8Array | null;
    try {
      bytes = await cold.read(id, offset, length);
      this.#failure = null;
    } catch (error) {
      if (hasCode(error, 'CORRUPT')) throw error;
      this.#failure = error;
      throw unreachable(cold, id, error);
    } finally {
      this.#reading--;
    }
    if (bytes !== null) return bytes;
    // Report a missing cold data blob as unreachable rather than lost. The archive may be a folder on a disk that is
    // not mounted, and such a folder merely looks empty.
    if (id <= cold.through) throw unreachable(cold, id, new Error('the data blob was not found there'));
    throw new ScriptoriumError('RANGE_GONE', `neither the scribes nor the archive have data blob ${id}`);
  }
}

const hasCode = (error: unknown, code: string): boolean => isScriptoriumError(error) && error.code === code;

const unreachable = ({ url }: ColdTier, id: number, cause: unknown): ScriptoriumError =>
  new ScriptoriumError(
    'UNREACHABLE',
    `the requested records are in data blob ${id} of the archive ${url}, which this worker cannot read now ` +
      `(${(cause as Error).message}); retry`,
    { cause },
  );
