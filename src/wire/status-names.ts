/**
 * A status travels as JSON, with the names that its fields have in the code. Release 0.3.0 understands those names, but
 * sends some fields under others. This file renames them, and can go when that release is no longer supported.
 */

import type { ClientReply } from './client-protocol.ts';

/**
 * - `wire` is the name that release 0.3.0 sends, and `code` is the name in the code.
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

/** Returns a reply with the field names that the code uses. A reply other than a status is returned unchanged. */
export function withCurrentStatusNames(reply: ClientReply): ClientReply {
  if (reply.kind !== 'statusReply') return reply;
  let { status } = reply;
  for (const { within, wire, code } of RENAMED_FIELDS) status = renameField(status, within, wire, code);
  return { ...reply, status };
}
