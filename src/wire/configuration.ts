/**
 * Binary format of a cluster configuration. It holds the set of scribes, and also the commit quorum and the vote quorum
 * if they are not majorities. During a membership change, a second set follows, which is one of these:
 * - target: the planned voters, while new scribes still copy the log.
 * - outgoing: the previous voters, in a joint configuration.
 *
 *    version 1, without a membership change:
 *      u8 1; a set
 *    version 2, during a membership change:
 *      u8 2; a set
 *      u8 kind of change (1 = outgoing, 2 = target); the second set
 *    version 3, with explicit quorum sizes:
 *      u8 3; a set; u8 commit quorum, u8 vote quorum (both 0 = majorities)
 *      u8 kind of change (0 = none, 1 = outgoing, 2 = target); unless 0, the second set and its two quorum sizes
 *    version 4, with an archive or after a restore:
 *      u8 4; the fields of version 3; u8 has an archive (1 or 0)
 *      with an archive:     the archive setting; u64 id of the last cold data blob (0 = none is cold)
 *      without an archive:  u8 (1 = had an archive earlier, 0 = was restored or recovered)
 *    version 5, with an archive and the list of its workers:
 *      u8 5; the fields of version 4, with an archive; u8 count (1 to 32)
 *      for each worker: its id; 16 bytes incarnation; u32 hash of its host's name
 *    version 6, once there has been a named machine:
 *      u8 6; a configuration of version 1 to 5; u32 number of the next shard; u8 count (0 to 64)
 *      for each machine: its name; u32 first shard; u8 shards; u64 quota (0 = none); a set and its two quorum sizes
 *    version 7, in another shard than shard 0, once its members have changed:
 *      u8 7; a configuration of version 1 to 5; u64 index of the configuration of shard 0 that it follows
 *    version 8, once a named machine has been deleted:
 *      u8 8; the fields of version 6; u16 count (at least 1); the name of each deleted machine
 *
 * The writer uses the lowest version that fits. Readers reject a set that lists a scribe id or disk twice (R26), and
 * quorum sizes that allow two conflicting decisions.
 */

import { MAX_ARCHIVE_WORKERS, MAX_SCRIBES, MAX_SHARD_NUMBER, MAX_SHARDS } from '../core/limits.ts';
import type { MembershipChange, QuorumChoice } from '../core/membership.ts';
import { whyNotQuorums } from '../core/quorum.ts';
import { MACHINE_NAME_PATTERN, whyNotMachine, withoutMachines } from '../core/shards.ts';
import type { ArchiveSetting, Configuration, NamedMachine, Voters } from '../core/types.ts';
import { type ByteReader, badFrame } from './byte-reader.ts';
import type { ByteWriter } from './byte-writer.ts';
import {
  ascii,
  bytes,
  type Codec,
  choice,
  custom,
  flag,
  list,
  nullable,
  struct,
  u8,
  u16,
  u32,
  u64,
  union,
  unlessZero,
} from './codec.ts';
import { ADDRESS, ENTRY_ID, ID, UUID } from './fields.ts';

const STABLE_VERSION = 1;
const CHANGING_VERSION = 2;
const QUORUMS_VERSION = 3;
const ARCHIVE_VERSION = 4;
const WORKERS_VERSION = 5;
const MACHINES_VERSION = 6;
const FOLLOWING_VERSION = 7;
const DELETED_NAMES_VERSION = 8;
export const MAX_URL_BYTES = 1024;
export const MAX_RETENTION_DAYS = 0xffff;
const KEY_ID_PATTERN = /^[0-9a-f]{8,64}$/;
const NOTHING = 0;
const OUTGOING = 1;
const TARGET = 2;

const hasRepeats = (values: readonly string[]): boolean => new Set(values).size < values.length;

export const MEMBER = struct({ scribeId: ID, storageUuid: UUID, address: ADDRESS });
const SET_OR_EMPTY = list(u8, MEMBER, MAX_SCRIBES)
  .refuse('a scribe listed twice', (scribes) => hasRepeats(scribes.map(({ scribeId }) => scribeId)))
  .refuse('a scribe listed twice', (scribes) => hasRepeats(scribes.map(({ storageUuid }) => storageUuid)));
const SET = SET_OR_EMPTY.refuse('a set without scribes', ({ length }) => length === 0);
const QUORUMS = struct({ commit: u8, vote: u8 });

const VOTERS = struct({ scribes: SET, quorums: QUORUMS }).convert<Voters>(
  ({ scribes, quorums }) => {
    if (quorums.commit === 0 && quorums.vote === 0) return { scribes };
    const why = whyNotQuorums(quorums, scribes.length);
    if (why !== null) throw badFrame(why);
    return { scribes, quorums };
  },
  ({ scribes, quorums }) => ({ scribes, quorums: quorums ?? { commit: 0, vote: 0 } }),
);

function checkedUrl(url: string): string {
  if (/^[^\p{Cc}\p{Cs}\ufffd]+$/u.test(url) && Buffer.byteLength(url) <= MAX_URL_BYTES) return url;
  throw badFrame(`the URL of an archive must be 1 to ${MAX_URL_BYTES} bytes of printable text`);
}

export const ARCHIVE_URL = bytes(u16).convert(
  (text) => checkedUrl(Buffer.from(text).toString('utf8')),
  (url) => Buffer.from(checkedUrl(url)),
);

/**
 * The archive setting. `days` is the retention period, where 0 means forever. The writer throws BAD_FRAME for a setting
 * that would not be read back unchanged.
 */
const ARCHIVE = nullable(
  struct({
    url: ARCHIVE_URL,
    keyId: nullable(ascii(KEY_ID_PATTERN)),
    days: u16,
    tiering: flag,
  }).convert<ArchiveSetting>(
    ({ url, keyId, days, tiering }) => ({
      url,
      ...(keyId !== null && { keyId }),
      ...(days > 0 && { retentionDays: days }),
      ...(tiering && { tiering }),
    }),
    ({ url, keyId, retentionDays: days, tiering = false }) => {
      if (typeof tiering !== 'boolean') throw badFrame("an archive's tiering must be true or false");
      if (days !== undefined && !(Number.isInteger(days) && days >= 1 && days <= MAX_RETENTION_DAYS))
        throw badFrame(`an archive's retention must be 1 to ${MAX_RETENTION_DAYS} whole days`);
      if (keyId !== undefined && !KEY_ID_PATTERN.test(keyId)) throw badFrame('a malformed archive key fingerprint');
      return { url, keyId: keyId ?? null, days: days ?? 0, tiering };
    },
  ),
);

const ARCHIVE_WORKERS = list(u8, struct({ workerId: ID, incarnation: UUID, host: u32 }), MAX_ARCHIVE_WORKERS).refuse(
  'a version 5 configuration without workers',
  ({ length }) => length === 0,
);

const MACHINE_NAME = ascii(MACHINE_NAME_PATTERN);
const QUOTA = unlessZero(u64);

const MACHINE: Codec<NamedMachine> = struct({
  name: MACHINE_NAME,
  firstShard: u32,
  shards: u8,
  quotaBytes: QUOTA,
  firstVoters: VOTERS,
});

const MACHINES = struct({ nextShard: u32, machines: list(u8, MACHINE, MAX_SHARDS) })
  .refuse('a shard number out of range', ({ nextShard }) => nextShard < 2 || nextShard > MAX_SHARD_NUMBER + 1)
  .refuse('a malformed machine', ({ machines }) => machines.some((machine) => whyNotMachine(machine) !== null))
  .refuse('a machine listed twice', ({ machines }) => hasRepeats(machines.map(({ name }) => name)))
  .refuse('too many shards', ({ machines }) => machines.reduce((sum, { shards }) => sum + shards, 0) > MAX_SHARDS)
  .refuse('shard numbers that overlap or do not rise', ({ machines, nextShard }) =>
    machines.some(
      ({ firstShard, shards }, at) =>
        firstShard === 0 || firstShard + shards > (machines[at + 1]?.firstShard ?? nextShard),
    ),
  );

const DELETED_NAMES = list(u16, MACHINE_NAME, MAX_SHARD_NUMBER).refuse(
  'a version 8 configuration without deleted machines',
  ({ length }) => length === 0,
);

/** The lowest version that can hold this configuration. */
function configurationVersion(configuration: Configuration): number {
  const { quorums, outgoing, target, archive, hadArchive, wasRestored } = configuration;
  const second = outgoing ?? target;
  if (configuration.deletedNames !== undefined) return DELETED_NAMES_VERSION;
  if (configuration.nextShard !== undefined || configuration.machines !== undefined) return MACHINES_VERSION;
  if (configuration.followedIndex !== undefined) return FOLLOWING_VERSION;
  if (archive !== undefined && configuration.archiveWorkers !== undefined) return WORKERS_VERSION;
  if (archive !== undefined || hadArchive === true || wasRestored === true) return ARCHIVE_VERSION;
  if (quorums !== undefined || second?.quorums !== undefined) return QUORUMS_VERSION;
  return second === undefined ? STABLE_VERSION : CHANGING_VERSION;
}

function writeConfiguration(writer: ByteWriter, configuration: Configuration): void {
  const { outgoing, target } = configuration;
  const second = outgoing ?? target;
  const which = second === undefined ? NOTHING : outgoing === undefined ? TARGET : OUTGOING;
  const version = configurationVersion(configuration);
  writer.u8(version);
  if (version === MACHINES_VERSION || version === DELETED_NAMES_VERSION) {
    const { nextShard, machines = [], deletedNames } = configuration;
    if (nextShard === undefined) throw badFrame('named machines without the number of the next shard');
    writeConfiguration(writer, withoutMachines(configuration));
    MACHINES.write(writer, { nextShard, machines });
    if (deletedNames !== undefined) DELETED_NAMES.write(writer, deletedNames);
    return;
  }
  if (version === FOLLOWING_VERSION) {
    writeConfiguration(writer, withoutMachines(configuration));
    writer.u64(configuration.followedIndex!);
    return;
  }
  if (version >= QUORUMS_VERSION) {
    VOTERS.write(writer, configuration);
    writer.u8(which);
    if (second !== undefined) VOTERS.write(writer, second);
    if (version >= ARCHIVE_VERSION) ARCHIVE.write(writer, configuration.archive ?? null);
    if (configuration.archive !== undefined) writer.u64(configuration.coldThrough ?? 0);
    else if (version === ARCHIVE_VERSION) writer.u8(Number(configuration.hadArchive === true));
    if (version === WORKERS_VERSION) ARCHIVE_WORKERS.write(writer, configuration.archiveWorkers!);
    return;
  }
  SET.write(writer, configuration.scribes);
  if (second === undefined) return;
  writer.u8(which);
  SET.write(writer, second.scribes);
}

/**
 * Reads a configuration. If `mayBeEmpty` is true, an empty list of scribes is accepted. A newly formatted scribe
 * reports such a list.
 */
function readConfiguration(reader: ByteReader, mayBeEmpty: boolean): Configuration {
  const version = reader.u8();
  if (version < MACHINES_VERSION || version > DELETED_NAMES_VERSION)
    return readWithoutMachines(reader, version, mayBeEmpty);
  const configuration = readWithoutMachines(reader, reader.u8(), false);
  if (version === FOLLOWING_VERSION) return { ...configuration, followedIndex: reader.u64() };
  const { nextShard, machines } = MACHINES.read(reader);
  const deleted = version === DELETED_NAMES_VERSION && { deletedNames: DELETED_NAMES.read(reader) };
  return { ...configuration, ...(machines.length > 0 && { machines }), ...deleted, nextShard };
}

function readWithoutMachines(reader: ByteReader, version: number, mayBeEmpty: boolean): Configuration {
  if (version === STABLE_VERSION) return { scribes: (mayBeEmpty ? SET_OR_EMPTY : SET).read(reader) };
  if (version === QUORUMS_VERSION) return readWithQuorums(reader);
  if (version === ARCHIVE_VERSION) return readWithArchive(reader);
  if (version === WORKERS_VERSION) return readWithWorkers(reader);
  if (version !== CHANGING_VERSION) throw badFrame('a configuration of another version');
  const current = { scribes: SET.read(reader) };
  const which = reader.u8();
  return changing(current, which, { scribes: SET.read(reader) });
}

function readBothVoters(reader: ByteReader): Configuration {
  const current = VOTERS.read(reader);
  const which = reader.u8();
  return which === NOTHING ? current : changing(current, which, VOTERS.read(reader));
}

function readWithArchive(reader: ByteReader): Configuration {
  const voters = readBothVoters(reader);
  const archive = ARCHIVE.read(reader);
  if (archive === null) return reader.flag() ? { ...voters, hadArchive: true } : { ...voters, wasRestored: true };
  const coldThrough = reader.u64();
  return { ...voters, archive, ...(coldThrough > 0 && { coldThrough }) };
}

function readWithWorkers(reader: ByteReader): Configuration {
  const configuration = readWithArchive(reader);
  if (configuration.archive === undefined) throw badFrame('a version 5 configuration without an archive');
  return { ...configuration, archiveWorkers: ARCHIVE_WORKERS.read(reader) };
}

function readWithQuorums(reader: ByteReader): Configuration {
  const configuration = readBothVoters(reader);
  const { quorums, outgoing, target } = configuration;
  if ((quorums ?? outgoing?.quorums ?? target?.quorums) === undefined)
    throw badFrame('a version 3 configuration without quorum sizes');
  return configuration;
}

function changing(current: Voters, which: number, second: Voters): Configuration {
  if (which !== OUTGOING && which !== TARGET) throw badFrame('a change of members of an unknown kind');
  return which === OUTGOING ? { ...current, outgoing: second } : { ...current, target: second };
}

export const CONFIGURATION = custom((reader) => readConfiguration(reader, false), writeConfiguration);
export const LOGGED_CONFIGURATION = struct({ id: ENTRY_ID, configuration: CONFIGURATION });
export const CONFIGURATION_OR_EMPTY = custom((reader) => readConfiguration(reader, true), writeConfiguration);

/** Requested quorum sizes. The leader checks them, because only the leader knows the number of scribes. */
const QUORUM_CHOICE = union(choice(['nothing', 'majority', 'numbers']), {
  nothing: struct({}),
  majority: struct({}),
  numbers: struct({ quorums: QUORUMS }),
}).convert<QuorumChoice | undefined>(
  (requested) =>
    requested.kind === 'numbers' ? requested.quorums : requested.kind === 'majority' ? requested.kind : undefined,
  (quorums) =>
    quorums === undefined || quorums === 'majority' ? { kind: quorums ?? 'nothing' } : { kind: 'numbers', quorums },
);

const CHANGE_KIND = choice([
  'add',
  'remove',
  'replace',
  'quorums',
  'archive',
  'createMachine',
  'deleteMachine',
  'machineQuota',
]);

export const CHANGE: Codec<MembershipChange> = union(CHANGE_KIND, {
  add: struct({ member: MEMBER, quorums: QUORUM_CHOICE }),
  remove: struct({ scribeId: ID, quorums: QUORUM_CHOICE }),
  replace: struct({ scribeId: ID, member: MEMBER }),
  quorums: struct({
    quorums: QUORUM_CHOICE.refuse(
      'a change of quorums to none',
      (requested) => requested === undefined,
    ) as Codec<QuorumChoice>,
  }),
  archive: struct({ archive: ARCHIVE }),
  createMachine: struct({ name: MACHINE_NAME, shards: u8, quotaBytes: QUOTA }),
  deleteMachine: struct({ name: MACHINE_NAME }),
  machineQuota: struct({ name: MACHINE_NAME, quotaBytes: nullable(u64) }),
});
