/** Reads the index and the chunks of a chunked snapshot (wire/snapshot-index.ts) from any scribes that have them. */
import { allEnded, Semaphore } from '../../base/concurrency.ts';
import { BLOB_BLOCK_BYTES, blocksIn, STEP_BYTES } from '../../wire/blob.ts';
import { type ChunkSource, type ReadRange, readPieces } from '../../wire/chunked-snapshot.ts';
import { idOfSnapshot, ownBlobOf } from '../../wire/objects.ts';
import type { Chunk, Snapshot } from '../../wire/snapshot.ts';
import type { PiecePlace } from '../../wire/snapshot-index.ts';
import { releaseMessage } from '../links/transport/large-messages.ts';
import { type BlobSource, readPiece } from './blobs.ts';
import { loadContent } from './objects.ts';
import { isFast } from './peers.ts';

/**
 * The most requests in flight, of up to STEP_BYTES each. On a slow link, more replies would queue up, and `askAny`
 * would send the same requests to a second scribe.
 */
const REQUESTS = { ifFast: 12, ifSlow: 4 };

/** Reads the own blob of a chunked snapshot, and compares it with the manifest. Rejects as `loadContent` does. */
export const loadIndex = (sources: readonly BlobSource[], snapshot: Snapshot): Promise<Uint8Array> =>
  loadContent(sources, idOfSnapshot(snapshot), ownBlobOf(snapshot));

/**
 * Reads pieces and compares them with their hashes. Rejects as `joinChunks` throws. Nobody keeps the bytes, so the
 * replies stay in the pooled memory in which they arrive.
 */
export async function checkPieces(
  sources: readonly BlobSource[],
  chunks: readonly Chunk[],
  places: readonly PiecePlace[],
): Promise<void> {
  const pooled = sources.map(
    (source): BlobSource => ({
      address: source.address,
      call: (call) => source.callPooled?.(call) ?? source.call(call),
      isNear: () => source.isNear?.() === true,
    }),
  );
  for await (const _ of readPieces(() => places, chunks, chunksOn(pooled), releaseMessage));
}

/** Reads each block of a chunk from any of `sources` that has it undamaged. The reads reject as `readPiece` does. */
export function chunksOn(sources: readonly BlobSource[]): ChunkSource {
  const requests = new Semaphore(REQUESTS.ifFast);
  const readFrom =
    (holders: readonly BlobSource[]): ReadRange =>
    async ({ digest: id }, offset, length) => {
      const first = offset - (offset % BLOB_BLOCK_BYTES);
      const size = offset + length - first;
      const readStep = async (at: number): Promise<Uint8Array> => {
        const range = { id, block: blocksIn(first + at), blocks: blocksIn(Math.min(STEP_BYTES, size - at)) };
        const weight = holders.every(isFast) ? 1 : REQUESTS.ifFast / REQUESTS.ifSlow;
        return (await requests.run(weight, () => readPiece(holders, range))).data;
      };
      if (size <= STEP_BYTES) return (await readStep(0)).subarray(offset - first, size);
      const bytes = Buffer.allocUnsafeSlow(size);
      let next = 0;
      const readRest = async (): Promise<void> => {
        while (next < size) {
          const at = next;
          next += STEP_BYTES;
          const step = await readStep(at);
          bytes.set(step.subarray(0, size - at), at);
          releaseMessage(step);
        }
      };
      await allEnded(Array.from({ length: REQUESTS.ifSlow }, readRest));
      return bytes.subarray(offset - first);
    };
  return {
    read: readFrom(sources),
    copies: sources.map((source) => readFrom([source])),
    // A range may begin in the middle of a block, and should still need only one request.
    rangeBytes: STEP_BYTES - BLOB_BLOCK_BYTES,
  };
}
