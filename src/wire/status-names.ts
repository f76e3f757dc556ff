/**
 * A status travels as JSON, so the names of its fields are part of the wire format, and builds of different versions
 * must agree on them. Some fields have another name in the code than on the wire. This file translates those names: a
 * server renames the fields before it sends its status, and a client renames them back.
 */

import type { ClientReply } from './client-protocol.ts';

/**
 * - `wire` and `code` are the field's name on the wire and its name in the code.
 * - `within` is the path from the status to the object that has the field. `*` stands for every key.
 */
const RENAMED_FIELDS = [
  { within: [], wire: 'packs', code: 'dataBlobs' },
  { within: ['services', '*'], wire: 'figures', code: 'stats' },
  { within: ['logs'], wire: 'packingError', code: 'flushError' },
  { within: ['logs', 'storage'], wire: 'packs', code: 'dataBlobs' },
  { within: ['logs', 'storage'], wire: 'packBytes', code: 'dataBlobBytes' },
  { within: ['archive', 'progress', 'scrub'], wire: 'mended', code: 'repaired' },
  { within: ['archive', 'progress', 'scrub'], wire: 'lostPacks', code: 'lostDataBlobs' },
] as const;

/**
 * Returns a copy of `value` with one field renamed, or `value` itself if it lacks the first key on the way to that
 * field. A peer may send any JSON, so `value` may have any shape.
 */
function renameField(value: unknown, [step, ...rest]: readonly string[], from: string, to: string): unknown {
  if (typeof value !== 'object' || value === null || Array.isArray(value)) return value;
  if (step !== '*' && !Object.hasOwn(value, step ?? from)) return value;
  return Object.fromEntries(
    Object.entries(value).map(([key, field]) => {
      if (step === undefined) return [key === from ? to : key, field];
      return [key, step === '*' || step === key ? renameField(field, rest, from, to) : field];
    }),
  );
}

type Naming = 'wire' | 'code';

function translate(reply: ClientReply, from: Naming, to: Naming): ClientReply {
  if (reply.kind !== 'statusReply') return reply;
  let { status } = reply;
  for (const field of RENAMED_FIELDS) status = renameField(status, field.within, field[from], field[to]);
  return { ...reply, status };
}

/** Returns a reply with the field names of the wire format. A reply other than a status is returned unchanged. */
export const withWireStatusNames = (reply: ClientReply): ClientReply => translate(reply, 'code', 'wire');

/** Returns a reply with the field names that the code uses. A reply other than a status is returned unchanged. */
export const withCodeStatusNames = (reply: ClientReply): ClientReply => translate(reply, 'wire', 'code');
