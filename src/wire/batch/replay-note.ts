/**
 * The binary format of a `ReplayNote` (core/types.ts). A leader logs such notes, for example a hash of its state, so
 * that other workers can detect that they compute different results.
 *
 * A note is the only entry of a synthetic batch. Other synthetic batches carry the load of a benchmark. Scribes,
 * readers of the log and older versions do not look inside a synthetic batch, so they ignore notes. The entry consists
 * of the text "SREPLAY1", a u8 for the kind of note, and the fields of that kind.
 */
import { MAX_ENTRY_BYTES } from '../../core/limits.ts';
import type { ReplayNote } from '../../core/types.ts';
import { bytes, type Codec, choice, nullable, struct, u16, u32, u64, union } from '../codec.ts';
import { ENTRY_HEADER_BYTES, encodeEntry } from './entries.ts';

const MAGIC = Buffer.from('SREPLAY1');
const MAX_DIGEST_BYTES = 128;
/** The maximum size of an engine's state hash. The rest of the entry is reserved for the note's header. */
export const MAX_STATE_HASH_BYTES = MAX_ENTRY_BYTES - 16;

/** A digest may be any JavaScript string. It is stored as UTF-16, because UTF-8 would alter unpaired surrogates. */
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

/**
 * Decodes the note in the section of a synthetic batch. Returns undefined if the section holds benchmark load, or a
 * kind of note that only a later version knows.
 */
export function noteIn(section: Uint8Array): ReplayNote | undefined {
  if (!hasMagic(section)) return undefined;
  try {
    return NOTE.decode(section.subarray(ENTRY_HEADER_BYTES + MAGIC.length));
  } catch {
    return undefined;
  }
}

/**
 * If a synthetic entry from a client begins like a note, overwrites its first byte, so that no worker takes it for a
 * note. A forged note could make every worker stop.
 */
export function defuseNote(section: Uint8Array): void {
  if (hasMagic(section)) section[ENTRY_HEADER_BYTES] = 0;
}
