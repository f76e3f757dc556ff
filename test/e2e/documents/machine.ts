/** Keeps documents by name. Their bytes come as bodies and stay on the scribes, so the state has only their places. */

import type { PackRange } from '../../../src/core/types.ts';
import type { BuiltInStateMachine } from '../../../src/node/machine/built-in-contract.ts';
import type { PackCatalog } from '../../../src/wire/pack.ts';

export const encode = (value: unknown): Uint8Array => Buffer.from(JSON.stringify(value));
export const decode = (bytes: Uint8Array) => JSON.parse(Buffer.from(bytes).toString());

export default function documents(): BuiltInStateMachine {
  let stored = new Map<string, PackRange>();
  /** The entry of the last change, the newest pack, and the one that may still get bodies, or 0. */
  let packs = { index: 0, through: 0, open: 0 };
  const catalog = (): PackCatalog => ({
    ...packs,
    live: [...new Set(Array.from(stored.values(), ({ pack }) => pack))],
    open: packs.open === 0 ? [] : [packs.open],
  });
  return {
    requiredServices: ['documents'],
    /** A command is `{ put: name }` with a body, or `{ remove: name }`. */
    apply(command, { index, body }) {
      const { put, remove } = decode(command);
      if (put === undefined) stored.delete(remove);
      else if (body === undefined) throw new Error('a document needs a body');
      else stored.set(put, body);
      packs.index = index;
      return undefined;
    },
    packOpened(open, { index }) {
      packs = { index, through: Math.max(packs.through, open), open };
    },
    /** The place of a document; for an empty query, which packs are needed. */
    read: (query) => encode(query.length === 0 ? catalog() : (stored.get(decode(query)) ?? null)),
    report: () => ({ documents: packs.index }),
    snapshot: () => [packs, ...stored].map(encode),
    restore(pieces) {
      const [first, ...rest] = Array.from(pieces, decode);
      packs = first;
      stored = new Map(rest);
    },
  };
}
