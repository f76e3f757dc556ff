/** Fields that several formats share. Ids and addresses allow only characters that are safe in logs and paths (N21). */

import { ERRORS, type ErrorCode } from '../base/errors.ts';
import { MAX_ID_LENGTH } from '../core/limits.ts';
import type { EntryId, MachineCode } from '../core/types.ts';
import { badFrame } from './byte-reader.ts';
import { ascii, type Codec, custom, flag, list, prose, struct, u8 } from './codec.ts';

export const ID_PATTERN = new RegExp(`^[A-Za-z0-9._-]{1,${MAX_ID_LENGTH}}$`);

/** Pattern of a 128-bit id: 32 lower-case hex digits. Cluster ids, storage uuids and incarnations have this form. */
export const HEX_128 = /^[0-9a-f]{32}$/;

/** Pattern of a valid address: `host:port`, at most 255 characters. An IPv6 host must be in brackets. */
export const ADDRESS_PATTERN = /^(?=.{3,255}$)(?:[A-Za-z0-9._-]+|\[[0-9A-Fa-f:.]+\]):\d{1,5}$/;
/** Like ADDRESS_PATTERN, but also allows `host:port/worker` for a worker that shares its port with a scribe. */
export const SERVER_ADDRESS_PATTERN = new RegExp(`${ADDRESS_PATTERN.source.slice(0, -1)}(?:/worker)?$`);

export const ID = ascii(ID_PATTERN);
export const ADDRESS = ascii(ADDRESS_PATTERN);
export const SERVER_ADDRESS = ascii(SERVER_ADDRESS_PATTERN);

/** 16 bytes, as 32 hex digits. */
export const UUID = custom(
  (reader) => reader.hex128(),
  (writer, id) => writer.hex128(id),
);

/** A SHA-256: 32 bytes, as 64 hex digits. */
export const HASH = struct({ front: UUID, back: UUID }).convert(
  ({ front, back }) => front + back,
  (hash) => ({ front: hash.slice(0, 32), back: hash.slice(32) }),
);

/**
 * The index and term of a log entry. Both are positive, or both are 0 for the position before the first entry (N20).
 * The codec is hand-written for speed, because every append contains one.
 */
export const ENTRY_ID = custom<EntryId>(
  (reader) => {
    const index = reader.u64();
    const term = reader.u64();
    if ((index === 0) !== (term === 0)) throw badFrame('an index and its term must be both 0 or both positive');
    return { index, term };
  },
  (writer, { index, term }) => {
    writer.u64(index);
    writer.u64(term);
  },
);

export const ERROR_CODE = ascii(/^[A-Z_]{1,40}$/).refuse(
  'an unknown error code',
  (code) => !Object.hasOwn(ERRORS, code),
) as Codec<ErrorCode>;

/** A file name has at most 255 bytes on Linux. */
const MAX_FILE_BYTES = 255;
export const MAX_OVERRIDES = 8;

const MODULE = {
  /**
   * A plain file name, not a path. A worker may look for the file in the folder of its own module, and a path could
   * lead out of that folder.
   */
  file: prose(MAX_FILE_BYTES).refuse('a module without a plain file name', (file) => /^\.{0,2}$|[/\\\0]/.test(file)),
  hash: UUID,
};

/** The identity of a state machine's code. */
export const MACHINE_CODE: Codec<MachineCode> = struct({
  ...MODULE,
  overrides: list(u8, struct(MODULE), MAX_OVERRIDES).convert(
    (modules) => (modules.length === 0 ? undefined : modules),
    (modules) => modules ?? [],
  ),
});

/** A flag that is read as `true` or undefined, so that a `struct` omits the field when the flag is not set. */
export const SET = flag.convert<true | undefined>((isSet) => isSet || undefined, Boolean);
