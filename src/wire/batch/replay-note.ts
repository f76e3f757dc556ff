/**
 * Binary format of a `ReplayNote`: the only entry of a synthetic batch, which scribes, readers of the log and older builds pass
 * over. It is "SREPLAY1", a u8 kind, and the fields of that kind.
 */
import { MAX_ENTRY_BYTES } from '../../core/limits.ts';
import type { ReplayNote } from '../../core/types.ts';
import { bytes, type Codec, choice, nullable, struct, u16, u32, u64, union } from '../codec.ts';
import { ENTRY_HEADER_BYTES, encodeEntry } from './entries.ts';

const MAGIC = Buffer.from('SREPLAY1');
const MAX_DIGEST_BYTES = 128;
/** The most that an engine may put into one state hash. The rest of the entry is left for the header of the note. */
export const MAX_STATE_HASH_BYTES = MAX_ENTRY_BYTES - 16;

/** UTF-16, since a digest may be any string, and must come back as it was. */
const DIGEST = bytes(u16, MAX_DIGEST_BYTES).convert(
  (encoded) => Buffer.from(encoded).toString('utf16le'),
  (digest) => Buffer.from(digest, 'utf16le'),
);

const NOTE: Codec<ReplayNote> = union(choice(['mark', 'stateHash', 'snapshot', 'engine']), {
  mark: struct({ nodeMajor: u16 }),
  stateHash: struct({ index: u64, results: u32, digest: nullable(DIGEST) }),
  snapshot: struct({ index: u64 }),
  engine: struct({ hashes: bytes(u32, MAX_STATE_HASH_BYTES) }),
});

export const encodeNoteSection = (note: ReplayNote): Uint8Array =>
  encodeEntry(Buffer.concat([MAGIC, NOTE.encode(note)]));

const hasMagic = (section: Uint8Array): boolean => MAGIC.every((byte, at) => section[ENTRY_HEADER_BYTES + at] === byte);

/** Undefined for other synthetic load, which may have any bytes, and for a kind of note that only a later build knows. */
export function noteIn(section: Uint8Array): ReplayNote | undefined {
  if (!hasMagic(section)) return undefined;
  try {
    return NOTE.decode(section.subarray(ENTRY_HEADER_BYTES + MAGIC.length));
  } catch {
    return undefined;
  }
}

/** Keeps a client's synthetic load from passing for a note, with which it could stop every worker. */
export function defuseNote(section: Uint8Array): void {
  if (hasMagic(section)) section[ENTRY_HEADER_BYTES] = 0;
}
