/**
 * The service of the document store. It accepts documents as out-of-line values, gives clients read tokens for them,
 * and lets the scribes delete the data blobs that are no longer needed.
 */

import type { DataBlobRange } from '../../../src/core/types.ts';
import { type Client, ScriptoriumError } from '../../../src/index.ts';
import type { BuiltInServiceFactory } from '../../../src/node/worker/built-in-service.ts';
import { decode, encode } from './machine.ts';

/** One read token is for 3 MiB at most. */
const READ_TOKEN_BYTES = 2 ** 21;
const MAX_DOCUMENT_BYTES = 10 * 2 ** 20;
const NOTHING = new Uint8Array(0);

export const documentService: BuiltInServiceFactory = (worker) => {
  const store = worker.openDataBlobs();
  const liveDataBlobs = async (index?: number) => decode(await worker.readApplied(NOTHING, index));
  return {
    outOfLineValues: {
      dataBlobBytes: 2 ** 23,
      dataBlobMillis: 2000,
      check(_command, document) {
        if (document.length > MAX_DOCUMENT_BYTES) throw new Error('it is too large');
      },
    },
    liveDataBlobs,
    applied: () => worker.wakeAt(1000 * Math.ceil(worker.loggedMillis() / 1000)), // at most once a second
    wake: async () => await store.retain(await liveDataBlobs()),
    async read(query, { timeoutMillis }) {
      const place: DataBlobRange | null = query.length === 0 ? null : decode(await worker.read(query, timeoutMillis));
      if (place === null) return encode([]);
      const readTokens: string[] = [];
      for (let done = 0; done < place.length; done += READ_TOKEN_BYTES) {
        const length = Math.min(READ_TOKEN_BYTES, place.length - done);
        const readToken = await store.readTokenFor([{ dataBlob: place.dataBlob, offset: place.offset + done, length }]);
        if (readToken === null) throw new ScriptoriumError('UNREACHABLE', 'no scribe takes read tokens now');
        readTokens.push(Buffer.from(readToken).toString('base64'));
      }
      return encode(readTokens);
    },
    stop: () => store.close(),
  };
};

/** Rejects with RANGE_GONE if the document is replaced or deleted meanwhile. */
export async function readDocument(client: Client, name: string): Promise<Uint8Array | undefined> {
  const readTokens: string[] = decode(await client.read(encode(name)));
  const parts = await Promise.all(readTokens.map((readToken) => client.readRanges(Buffer.from(readToken, 'base64'))));
  return parts.length === 0 ? undefined : Buffer.concat(parts.flat());
}
