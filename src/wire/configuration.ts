/**
 * Binary format of a cluster configuration: the set of scribes, and the quorum sizes unless they are majorities. During
 * a membership change, a second set follows: the old scribes (outgoing) or the planned scribes (target).
 *
 *    set: u8 number of scribes, 1 to MAX_SCRIBES; per scribe: u8 length, id; 16 bytes storage uuid; u8 length, address
 *    version 1, without a membership change:  u8 1; a set
 *    version 2, during a membership change:   u8 2; a set; u8 1 = outgoing, 2 = target; second set
 *    version 3, with explicit quorum sizes:   u8 3; a set; u8 commit, u8 vote, both 0 = majorities;
 *               u8 0 = no change, 1 = outgoing, 2 = target; unless 0, second set and its two quorum sizes
 *    version 4, once there has been an archive:  u8 4; as version 3; an archive; unless none, u64 last cold pack, 0 = none
 *    archive: u8 0 = none; or u8 1; u16 length, URL; u8 0, or 1 and u8 length, fingerprint of the key; u16 days, 0 = for ever
 *
 * The writer uses the lowest version that fits. Readers reject a set that lists a scribe id or disk twice (R26), and
 * quorum sizes that allow two conflicting decisions.
 */
import { MAX_SCRIBES } from '../core/limits.ts';
import type { MembershipChange, QuorumChoice } from '../core/membership.ts';
import { whyNotQuorums } from '../core/quorum.ts';
import type { ArchiveSetting, Configuration, Quorums, ScribeMember, Voters } from '../core/types.ts';
import { ByteReader, badFrame } from './byte-reader.ts';
import { ByteWriter } from './byte-writer.ts';
import { ADDRESS_PATTERN, ID_PATTERN, readChoice, writeChoice } from './fields.ts';

const STABLE_VERSION = 1;
const CHANGING_VERSION = 2;
const QUORUMS_VERSION = 3;
const ARCHIVE_VERSION = 4;
export const MAX_URL_BYTES = 1024;
export const MAX_RETENTION_DAYS = 0xffff;
const KEY_ID_PATTERN = /^[0-9a-f]{8,64}$/;
const NOTHING = 0;
const OUTGOING = 1;
const TARGET = 2;

/** The lowest version that can hold this configuration. */
export function configurationVersion({ quorums, outgoing, target, archive, hadArchive }: Configuration): number {
  const second = outgoing ?? target;
  if (archive !== undefined || hadArchive === true) return ARCHIVE_VERSION;
  if (quorums !== undefined || second?.quorums !== undefined) return QUORUMS_VERSION;
  return second === undefined ? STABLE_VERSION : CHANGING_VERSION;
}

export function writeConfiguration(writer: ByteWriter, configuration: Configuration): void {
  const { outgoing, target } = configuration;
  const second = outgoing ?? target;
  const which = second === undefined ? NOTHING : outgoing === undefined ? TARGET : OUTGOING;
  const version = configurationVersion(configuration);
  writer.u8(version);
  if (version >= QUORUMS_VERSION) {
    writeVoters(writer, configuration);
    writer.u8(which);
    if (second !== undefined) writeVoters(writer, second);
    if (version === ARCHIVE_VERSION) writeArchive(writer, configuration.archive ?? null);
    if (configuration.archive !== undefined) writer.u64(configuration.coldThrough ?? 0);
    return;
  }
  writeSet(writer, configuration.scribes);
  if (second === undefined) return;
  writer.u8(which);
  writeSet(writer, second.scribes);
}

/** Throws BAD_FRAME for a setting that would be read back as another. */
function writeArchive(writer: ByteWriter, archive: ArchiveSetting | null): void {
  writer.u8(archive === null ? 0 : 1);
  if (archive === null) return;
  const { url, keyId, retentionDays: days } = archive;
  if (days !== undefined && !(Number.isInteger(days) && days >= 1 && days <= MAX_RETENTION_DAYS))
    throw badFrame(`a retention that is not 1 to ${MAX_RETENTION_DAYS} whole days`);
  if (keyId !== undefined && !KEY_ID_PATTERN.test(keyId)) throw badFrame('a malformed fingerprint of a key');
  writeArchiveUrl(writer, url);
  writer.u8(keyId === undefined ? 0 : 1);
  if (keyId !== undefined) writer.ascii(keyId);
  writer.u16(days ?? 0);
}

function readArchive(reader: ByteReader): ArchiveSetting | null {
  if (!reader.flag()) return null;
  const url = readArchiveUrl(reader);
  const key = reader.flag() && { keyId: reader.ascii(KEY_ID_PATTERN) };
  const retentionDays = reader.u16();
  return { url, ...key, ...(retentionDays > 0 && { retentionDays }) };
}

function checkedUrl(url: string): string {
  if (/^[^\p{Cc}\p{Cs}\ufffd]+$/u.test(url) && Buffer.byteLength(url) <= MAX_URL_BYTES) return url;
  throw badFrame(`the URL of an archive that is not 1 to ${MAX_URL_BYTES} bytes of printable text`);
}

export const writeArchiveUrl = (writer: ByteWriter, url: string): void => writer.prose(checkedUrl(url), MAX_URL_BYTES);

export const readArchiveUrl = (reader: ByteReader): string =>
  checkedUrl(Buffer.from(reader.raw(reader.u16())).toString('utf8'));

function writeVoters(writer: ByteWriter, { scribes, quorums }: Voters): void {
  writeSet(writer, scribes);
  writeQuorums(writer, quorums ?? { commit: 0, vote: 0 });
}

function writeQuorums(writer: ByteWriter, { commit, vote }: Quorums): void {
  writer.u8(commit);
  writer.u8(vote);
}

function writeSet(writer: ByteWriter, scribes: readonly ScribeMember[]): void {
  writer.u8(scribes.length);
  for (const scribe of scribes) writeMember(writer, scribe);
}

function writeMember(writer: ByteWriter, scribe: ScribeMember): void {
  writer.ascii(scribe.scribeId);
  writer.hex128(scribe.storageUuid);
  writer.ascii(scribe.address);
}

const readMember = (reader: ByteReader): ScribeMember => ({
  scribeId: reader.ascii(ID_PATTERN),
  storageUuid: reader.hex128(),
  address: reader.ascii(ADDRESS_PATTERN),
});

/** Kinds of membership changes. Messages store a position in this list, so add new kinds only at the end. */
const CHANGES: readonly MembershipChange['kind'][] = ['add', 'remove', 'replace', 'quorums', 'archive'];
const SAID = ['nothing', 'majority', 'numbers'] as const;

/**
 * Writes a membership change: u8 kind, the id of the scribe to remove, the new scribe, and the quorum sizes. A part
 * that does not apply is left out. Quorum sizes: u8 0 = not given, 1 = majorities, 2 = followed by u8 commit, u8 vote.
 * A change of the archive is u8 kind and an archive.
 */
export function writeChange(writer: ByteWriter, change: MembershipChange): void {
  writeChoice(writer, CHANGES, change.kind);
  if (change.kind === 'remove' || change.kind === 'replace') writer.ascii(change.scribeId);
  if (change.kind === 'add' || change.kind === 'replace') writeMember(writer, change.member);
  if (change.kind === 'archive') writeArchive(writer, change.archive);
  else if (change.kind !== 'replace') writeQuorumChoice(writer, change.quorums);
}

export function readChange(reader: ByteReader): MembershipChange {
  const kind = readChoice(reader, CHANGES);
  if (kind === 'archive') return { kind, archive: readArchive(reader) };
  if (kind === 'replace') return { kind, scribeId: reader.ascii(ID_PATTERN), member: readMember(reader) };
  if (kind === 'quorums') {
    const quorums = readQuorumChoice(reader);
    if (quorums === undefined) throw badFrame('a change of quorums to none');
    return { kind, quorums };
  }
  const whom = kind === 'add' ? { kind, member: readMember(reader) } : { kind, scribeId: reader.ascii(ID_PATTERN) };
  const quorums = readQuorumChoice(reader);
  return quorums === undefined ? whom : { ...whom, quorums };
}

function writeQuorumChoice(writer: ByteWriter, choice: QuorumChoice | undefined): void {
  if (choice === undefined) writeChoice(writer, SAID, 'nothing');
  else if (choice === 'majority') writeChoice(writer, SAID, 'majority');
  else {
    writeChoice(writer, SAID, 'numbers');
    writeQuorums(writer, choice);
  }
}

/** Reads requested quorum sizes. The leader checks them, because only the leader knows the number of scribes. */
function readQuorumChoice(reader: ByteReader): QuorumChoice | undefined {
  const said = readChoice(reader, SAID);
  if (said === 'numbers') return { commit: reader.u8(), vote: reader.u8() };
  return said === 'majority' ? said : undefined;
}

/** Reads a configuration. `mayBeEmpty`: accept an empty list of scribes, which a newly formatted scribe reports. */
export function readConfiguration(reader: ByteReader, mayBeEmpty: boolean): Configuration {
  const version = reader.u8();
  if (version === STABLE_VERSION) return { scribes: readSet(reader, mayBeEmpty) };
  if (version === QUORUMS_VERSION) return readWithQuorums(reader);
  if (version === ARCHIVE_VERSION) return readWithArchive(reader);
  if (version !== CHANGING_VERSION) throw badFrame('a configuration of another version');
  const now = { scribes: readSet(reader, false) };
  const which = reader.u8();
  return changing(now, which, { scribes: readSet(reader, false) });
}

function readBothVoters(reader: ByteReader): Configuration {
  const now = readVoters(reader);
  const which = reader.u8();
  return which === NOTHING ? now : changing(now, which, readVoters(reader));
}

function readWithArchive(reader: ByteReader): Configuration {
  const voters = readBothVoters(reader);
  const archive = readArchive(reader);
  if (archive === null) return { ...voters, hadArchive: true };
  const coldThrough = reader.u64();
  return { ...voters, archive, ...(coldThrough > 0 && { coldThrough }) };
}

function readWithQuorums(reader: ByteReader): Configuration {
  const configuration = readBothVoters(reader);
  const { quorums, outgoing, target } = configuration;
  if ((quorums ?? outgoing?.quorums ?? target?.quorums) === undefined) throw badFrame('quorums that are not said');
  return configuration;
}

function changing(now: Voters, which: number, second: Voters): Configuration {
  if (which !== OUTGOING && which !== TARGET) throw badFrame('a change of members of an unknown kind');
  return which === OUTGOING ? { ...now, outgoing: second } : { ...now, target: second };
}

function readVoters(reader: ByteReader): Voters {
  const scribes = readSet(reader, false);
  const quorums = { commit: reader.u8(), vote: reader.u8() };
  if (quorums.commit === 0 && quorums.vote === 0) return { scribes };
  const why = whyNotQuorums(quorums, scribes.length);
  if (why !== null) throw badFrame(why);
  return { scribes, quorums };
}

function readSet(reader: ByteReader, mayBeEmpty: boolean): readonly ScribeMember[] {
  const count = reader.u8();
  if (count > MAX_SCRIBES || (count === 0 && !mayBeEmpty)) throw badFrame('too many scribes, or none');
  const scribes: ScribeMember[] = [];
  for (let read = 0; read < count; read += 1) {
    scribes.push(readMember(reader));
  }
  const ids = new Set(scribes.map((scribe) => scribe.scribeId));
  const uuids = new Set(scribes.map((scribe) => scribe.storageUuid));
  if (ids.size !== count || uuids.size !== count) throw badFrame('a scribe listed twice');
  return scribes;
}

export function encodeConfiguration(configuration: Configuration): Uint8Array {
  const writer = new ByteWriter(1024);
  writeConfiguration(writer, configuration);
  return writer.written();
}

/** Decodes a configuration. Throws BAD_FRAME unless the bytes are exactly one valid configuration. */
export function decodeConfiguration(bytes: Uint8Array): Configuration {
  const reader = new ByteReader(bytes);
  const configuration = readConfiguration(reader, false);
  reader.end();
  return configuration;
}
