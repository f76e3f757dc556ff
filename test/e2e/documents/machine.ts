/**
 * A state machine that stores documents by name. Their bytes are out-of-line values and stay on the scribes, so the
 * state holds only their locations.
 */

import type { DataBlobRange } from '../../../src/core/types.ts';
import { type BuiltInStateMachine, outOfLineValueOf } from '../../../src/node/machine/built-in-contract.ts';
import type { DataBlobCatalog } from '../../../src/wire/data-blob.ts';

export const encode = (value: unknown): Uint8Array => Buffer.from(JSON.stringify(value));
export const decode = (bytes: Uint8Array) => JSON.parse(Buffer.from(bytes).toString());

export default function documents(): BuiltInStateMachine {
  let stored = new Map<string, DataBlobRange>();
  /** The index of the last change, the newest data blob, and the data blob that is still open (0 if none is). */
  let dataBlobs = { index: 0, through: 0, open: 0 };
  const catalog = (): DataBlobCatalog => ({
    ...dataBlobs,
    live: [...new Set(Array.from(stored.values(), ({ dataBlob }) => dataBlob))],
    open: dataBlobs.open === 0 ? [] : [dataBlobs.open],
  });
  return {
    requiredServices: ['documents'],
    /** A command is `{ put: name }` with an out-of-line value, or `{ remove: name }`. */
    apply(command, context) {
      const outOfLineValue = outOfLineValueOf(context);
      const { put, remove } = decode(command);
      if (put === undefined) stored.delete(remove);
      else if (outOfLineValue === undefined) throw new Error('a document needs an out-of-line value');
      else stored.set(put, outOfLineValue);
      dataBlobs.index = context.index;
      return undefined;
    },
    packOpened(open, { index }) {
      dataBlobs = { index, through: Math.max(dataBlobs.through, open), open };
    },
    /** Returns the location of a document. An empty query returns the catalog of the data blobs that are needed. */
    read: (query) => encode(query.length === 0 ? catalog() : (stored.get(decode(query)) ?? null)),
    report: () => ({ documents: dataBlobs.index }),
    snapshot: () => [dataBlobs, ...stored].map(encode),
    restore(pieces) {
      const [first, ...rest] = Array.from(pieces, decode);
      dataBlobs = first;
      stored = new Map(rest);
    },
  };
}
