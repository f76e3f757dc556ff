/**
 * Some fields of the status JSON have other names in protocol 18. This file translates them for links of that protocol:
 * a server renames them before it sends its status, and a client renames them back. Delete it with protocol 18.
 */

import type { ClientReply } from './client-protocol.ts';

const LAST_PROTOCOL_WITH_OLD_NAMES = 18;

/** `within` is the path to the object that has the field. In a path, `*` stands for every key. */
const RENAMED_FIELDS = [
  { within: [], old: 'packs', current: 'dataBlobs' },
  { within: ['services', '*'], old: 'figures', current: 'stats' },
  { within: ['logs'], old: 'packingError', current: 'flushError' },
  { within: ['logs', 'storage'], old: 'packs', current: 'dataBlobs' },
  { within: ['logs', 'storage'], old: 'packBytes', current: 'dataBlobBytes' },
] as const;

/** Returns a copy of `value` with one field renamed. A peer may send any JSON, so `value` may have any shape. */
function renameField(value: unknown, [step, ...rest]: readonly string[], from: string, to: string): unknown {
  if (typeof value !== 'object' || value === null || Array.isArray(value)) return value;
  return Object.fromEntries(
    Object.entries(value).map(([key, field]) => {
      if (step === undefined) return [key === from ? to : key, field];
      return [key, step === '*' || step === key ? renameField(field, rest, from, to) : field];
    }),
  );
}

type Naming = 'old' | 'current';

function translate(protocol: number, reply: ClientReply, from: Naming, to: Naming): ClientReply {
  if (protocol > LAST_PROTOCOL_WITH_OLD_NAMES || reply.kind !== 'statusReply') return reply;
  let { status } = reply;
  for (const field of RENAMED_FIELDS) status = renameField(status, field.within, field[from], field[to]);
  return { ...reply, status };
}

/** Returns the reply as a server must send it on a link of this protocol. */
export const withStatusNamesOf = (protocol: number, reply: ClientReply): ClientReply =>
  translate(protocol, reply, 'current', 'old');

/** Returns a reply that was received on a link of this protocol, with the field names of this build. */
export const withCurrentStatusNames = (protocol: number, reply: ClientReply): ClientReply =>
  translate(protocol, reply, 'old', 'current');
