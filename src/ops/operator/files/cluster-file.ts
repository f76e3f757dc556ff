/**
 * Creates, reads and validates the cluster file, `cluster.json`, and formats the directories of scribes from it. The
 * file holds the cluster id and the initial scribes. All of them are formatted from the same contents, and so start
 * with the same first log entry. After that only the log defines the members, and the file serves to find the scribes.
 */

import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { systemClock } from '../../../base/clock.ts';
import { ScriptoriumError } from '../../../base/errors.ts';
import { BOOLEAN, checkArgument, NUMBER, OBJECT, optionsCheck, rule, TEXT } from '../../../base/options.ts';
import { randomHex } from '../../../base/random.ts';
import { lazily, retry, throwIfShortage } from '../../../base/shortage.ts';
import { MAX_SCRIBES } from '../../../core/limits.ts';
import { whyNotQuorums } from '../../../core/quorum.ts';
import {
  type ArchiveSetting,
  type Batch,
  type Configuration,
  type EntryId,
  FIRST_TERM,
  type Quorums,
  type ScribeId,
  type ScribeMember,
  type StorageUuid,
} from '../../../core/types.ts';
import { encodeConfigurationBatch } from '../../../wire/batch/batch.ts';
import { ADDRESS_PATTERN, HEX_128, ID_PATTERN } from '../../../wire/fields.ts';
import { createFile, makeDirectory, replaceFile } from './directories.ts';

/** The contents of `cluster.json`: the id and the first scribes of a cluster. Clients and operator commands read it. */
export interface ClusterFile {
  /** The version of the file's format. */
  readonly schema: 1;
  /** 32 hex digits. A server refuses connections from servers with another cluster id. */
  readonly clusterId: string;
  /** When the cluster was created, in milliseconds since 1970, by the clock of the machine that created it. */
  readonly createdMillis: number;
  /** The first members. Later changes are in the log. */
  readonly scribes: readonly ScribeMember[];
  /** Initial quorum sizes. If absent, every quorum is a majority. */
  readonly quorums?: Quorums;
  /** Set if an unsafe recovery made this cluster. Acknowledged entries of the old cluster may be missing. */
  readonly recovered?: RecoveredFrom;
  /** Set if the cluster was restored from an archive. All initial scribes must be created with the same value. */
  readonly restored?: RestoredFrom;
  /** Latest known scribe addresses, recorded by membership commands. `scribes` keeps the original addresses. */
  readonly contacts?: readonly string[];
}

/** The origin of a cluster that an unsafe recovery made from the log on a disk of an old cluster. */
export interface RecoveredFrom {
  /** The id of the old cluster. */
  readonly clusterId: string;
  /** The disk whose log was copied. */
  readonly storageUuid: StorageUuid;
  /** The last entry that was copied. */
  readonly tail: EntryId;
}

/** The origin of a restored cluster: the old cluster's id, and the last entry that was restored from its archive. */
export interface RestoredFrom {
  /** The id of the old cluster. */
  readonly clusterId: string;
  /** The last entry that was restored. */
  readonly id: EntryId;
  /**
   * The indexes of poison entries up to `id` that must be skipped. The operator's order to skip them came after `id` in
   * the old log, so the restored log lacks that order.
   */
  readonly skipped?: readonly number[];
  /** True if the cluster began with expiry and timers suspended. An operator may have resumed them since. */
  readonly holds?: boolean;
  /** The new cluster's own archive, if it began with one. */
  readonly archive?: ArchiveSetting;
  /** The data blobs up to this id were restored into `archive` only, and not onto the scribes. */
  readonly coldThrough?: number;
  /** Maps the hash of each restored bundle to a signature of that bundle that the new cluster's workers trust. */
  readonly signatures?: Readonly<Record<string, string>>;
  /** Index of the first entry of this cluster. It is higher than any index that the old cluster can have reached. */
  readonly firstIndex: number;
  /** The same record for each shard of a named machine, by the shard's number. `id.index` is 0 if it began empty. */
  readonly shards?: Readonly<Record<string, RestoredFrom>>;
}

/** Options of `formatScribe`. */
export interface FormatOptions {
  /**
   * Size of a segment file in bytes: a multiple of 64 KiB from 16 MiB to 1 GiB.
   * @defaultValue 64 MiB
   */
  readonly segmentBytes?: number;
  /**
   * Allow a file system without direct I/O (O_DIRECT), such as tmpfs.
   * @defaultValue false
   */
  readonly allowBuffered?: boolean;
  /**
   * Finish sooner, and leave most zeros of the first segment for the scribe to write when it is idle.
   * @defaultValue false
   */
  readonly defersZeros?: boolean;
}

/** Most programs only read a cluster file, and need not load the journal for that. */
const importJournal = lazily(() => import('../../../storage/journal.ts'));

const checkFormatOptions = optionsCheck<FormatOptions>({
  segmentBytes: NUMBER,
  allowBuffered: BOOLEAN,
  defersZeros: BOOLEAN,
});
const NEW_SCRIBES = rule(
  'an array of { scribeId, address }',
  (value) => Array.isArray(value) && value.every(OBJECT.accepts),
);

/**
 * Returns the contents of a cluster file for a new cluster of 1 to 15 scribes, with a random cluster id and random
 * storage uuids. Without `quorums`, every quorum is a majority. It writes nothing; `writeClusterFile` does.
 * @throws BAD_OPTION.
 */
export function createCluster(
  scribes: readonly Pick<ScribeMember, 'scribeId' | 'address'>[],
  quorums: Quorums | null = null,
): ClusterFile {
  checkArgument('scribes', scribes, NEW_SCRIBES);
  const members = scribes.map(({ scribeId, address }) => ({ scribeId, address, storageUuid: randomHex(16) }));
  return parseCluster(
    {
      schema: 1,
      clusterId: randomHex(16),
      createdMillis: systemClock.wallMillis(),
      scribes: members,
      ...(quorums && { quorums }),
    },
    'the cluster',
  );
}

/**
 * Reads and checks a cluster file.
 * @example const { clusterId, scribes } = await readClusterFile('./data/cluster.json');
 * @throws BAD_OPTION if the file cannot be read or is malformed.
 */
export async function readClusterFile(path: string): Promise<ClusterFile> {
  let text: string;
  try {
    // Read synchronously. The file is small, and an asynchronous read would start Node's thread pool, which the command
    // `status` does not otherwise need.
    text = readFileSync(path, 'utf8');
  } catch (cause) {
    throwIfShortage(`${path} cannot be read`, cause);
    const { code, message } = cause as NodeJS.ErrnoException;
    const why = code === 'EISDIR' ? `it is a directory; name the file, such as ${join(path, 'cluster.json')}` : message;
    throw new ScriptoriumError('BAD_OPTION', `cannot read the cluster file ${path}: ${why}`, { cause });
  }
  let value: unknown;
  try {
    value = JSON.parse(text);
  } catch (cause) {
    throw new ScriptoriumError('BAD_OPTION', `${path} is not JSON: ${(cause as Error).message}`, { cause });
  }
  return parseCluster(value, path);
}

/**
 * Writes a new cluster file. An existing file is never replaced, because it may describe another cluster.
 * @throws NOT_EMPTY if the file exists; BAD_OPTION, READ_ONLY, NO_SPACE, IO_ERROR.
 */
export async function writeClusterFile(path: string, file: ClusterFile): Promise<void> {
  checkArgument('path', path, TEXT);
  await createFile(path, print(parseCluster(file, 'file')));
}

const print = (file: ClusterFile): string => `${JSON.stringify(file, null, 2)}\n`;

/** Returns all addresses at which scribes may be found: the latest known ones first, then the original ones. */
export const contactsOf = ({ contacts = [], scribes }: ClusterFile): readonly string[] => [
  ...new Set([...contacts, ...scribes.map(({ address }) => address)]),
];

export const replaceClusterFile = (path: string, file: ClusterFile): Promise<void> =>
  replaceFile(path, print(parseCluster(file, 'file')));

/** Records the latest known addresses of the scribes in the cluster file. */
export async function writeContacts(path: string, contacts: readonly string[]): Promise<void> {
  await replaceFile(path, print({ ...(await readClusterFile(path)), contacts }));
}

/** Formats a blank `directory` for a scribe that has no vote until a membership change adds it (R26). */
export async function formatNonVoter(
  { clusterId }: Pick<ClusterFile, 'clusterId'>,
  scribeId: ScribeId,
  directory: string,
  options: FormatOptions = {},
): Promise<void> {
  const { Journal } = await retry(importJournal);
  makeDirectory(directory);
  await Journal.format({ directory, identity: { clusterId, scribeId, storageUuid: randomHex(16) }, ...options });
}

/**
 * Formats `directory` for one of the first scribes of a cluster. The caller must be sure that this scribe has never
 * run. Otherwise a blank disk would vote under the identity of a disk whose log and votes are lost (R26). Because of
 * that risk, this function is not part of the public API.
 * @throws NOT_EMPTY if the directory already holds data; BAD_OPTION, NO_DIRECT_IO, READ_ONLY, NO_SPACE, IO_ERROR.
 */
export async function formatScribe(
  file: ClusterFile,
  scribeId: ScribeId,
  directory: string,
  options: FormatOptions = {},
): Promise<void> {
  parseCluster(file, 'file');
  checkArgument('directory', directory, TEXT);
  checkFormatOptions(options);
  if (file.recovered !== undefined)
    throw new ScriptoriumError(
      'BAD_OPTION',
      'a scribe of a recovered cluster cannot be formatted with a new log; start it on a blank directory',
    );
  if (file.restored !== undefined)
    throw new ScriptoriumError(
      'BAD_OPTION',
      'the first scribes of a restored cluster must be created from the archive; run `scriptorium init --from`',
    );
  const member = memberOf(file, scribeId);
  const { Journal } = await retry(importJournal);
  makeDirectory(directory);
  await Journal.format({
    directory,
    identity: { clusterId: file.clusterId, scribeId, storageUuid: member.storageUuid },
    genesis: [genesis(file).bytes],
    hardState: { sublog: 0, term: FIRST_TERM },
    ...options,
  });
}

/** Returns the scribe with this id in the cluster file. Throws BAD_OPTION if there is none. */
export function memberOf({ scribes }: ClusterFile, scribeId: ScribeId): ScribeMember {
  const member = scribes.find((scribe) => scribe.scribeId === scribeId);
  if (member !== undefined) return member;
  const known = scribes.map((scribe) => scribe.scribeId).join(', ');
  throw new ScriptoriumError('BAD_OPTION', `scribe ${scribeId} is not in the cluster file, which lists ${known}`);
}

/**
 * Returns the index and term at which a new cluster's log stands before the first election. After a restore, the index
 * is far beyond all indexes of the old cluster, because state machines may rely on an index never being reused.
 */
export const firstEntry = ({ restored }: ClusterFile): EntryId =>
  restored === undefined ? { index: 1, term: FIRST_TERM } : { index: restored.firstIndex, term: restored.id.term + 1 };

export const firstMembers = ({ scribes, quorums }: ClusterFile): Configuration =>
  quorums === undefined ? { scribes } : { scribes, quorums };

/**
 * Returns the first log entry, which holds the initial configuration. The timestamp is 0 because this machine's clock
 * may run ahead. Timestamps in the log never decrease, so later entries would inherit the wrong time.
 */
const genesis = (file: ClusterFile): Batch =>
  encodeConfigurationBatch({ term: FIRST_TERM, firstIndex: 1, timestampMillis: 0 }, firstMembers(file));

/** Validates parsed JSON as a cluster file. Throws BAD_OPTION with a message that begins with `source`. */
function parseCluster(value: unknown, source: string): ClusterFile {
  const bad = (rule: string): ScriptoriumError => new ScriptoriumError('BAD_OPTION', `${source}: ${rule}`);
  if (typeof value !== 'object' || value === null) throw bad('must be a JSON object');
  const { schema, clusterId, createdMillis, scribes, quorums, recovered, restored, contacts } = value as Partial<
    Record<keyof ClusterFile, unknown>
  >;
  if (schema !== 1) throw bad(`schema is ${String(schema)}, but this version reads only schema 1`);
  if (typeof clusterId !== 'string' || !HEX_128.test(clusterId)) throw bad('clusterId must be 32 hex digits');
  if (!Number.isSafeInteger(createdMillis) || (createdMillis as number) < 0)
    throw bad('createdMillis must be a non-negative integer');
  if (!Array.isArray(scribes) || scribes.length === 0 || scribes.length > MAX_SCRIBES) {
    throw bad(`scribes must be a list of 1 to ${MAX_SCRIBES} scribes`);
  }
  const members = scribes.map((scribe: unknown, position) => parseMember(scribe, `scribes[${position}]`, bad));
  for (const key of ['scribeId', 'storageUuid', 'address'] as const) {
    const values = members.map((member) => member[key]);
    const twice = values.find((candidate, position) => values.indexOf(candidate) !== position);
    if (twice !== undefined) throw bad(`two scribes have the same ${key}, ${twice}`);
  }
  const file: ClusterFile = {
    schema,
    clusterId,
    createdMillis: createdMillis as number,
    scribes: members,
    ...(quorums === undefined ? {} : { quorums: parseQuorums(quorums, members.length, bad) }),
    ...(recovered === undefined ? {} : { recovered: parseRecovered(recovered, bad) }),
    ...(restored === undefined ? {} : { restored: parseRestored(restored, bad) }),
  };
  if (contacts === undefined) return file;
  if (!Array.isArray(contacts) || contacts.length > MAX_SCRIBES || !contacts.every(isAddress))
    throw bad(`contacts must be a list of at most ${MAX_SCRIBES} addresses`);
  return { ...file, contacts };
}

const isHex = (value: unknown): value is string => typeof value === 'string' && HEX_128.test(value);

function parseEntryId(value: unknown): EntryId | null {
  const { index, term } = (value ?? {}) as Partial<Record<keyof EntryId, unknown>>;
  return Number.isSafeInteger(index) && Number.isSafeInteger(term)
    ? { index: index as number, term: term as number }
    : null;
}

function parseRecovered(value: unknown, bad: (rule: string) => ScriptoriumError): RecoveredFrom {
  const { clusterId, storageUuid, ...rest } = (value ?? {}) as Partial<Record<keyof RecoveredFrom, unknown>>;
  const tail = parseEntryId(rest.tail);
  if (isHex(clusterId) && isHex(storageUuid) && tail !== null) return { clusterId, storageUuid, tail };
  throw bad('recovered must have clusterId, storageUuid, and tail with index and term');
}

function parseRestored(value: unknown, bad: (rule: string) => ScriptoriumError): RestoredFrom {
  const { clusterId, skipped, signatures, firstIndex, shards, ...rest } = (value ?? {}) as Partial<
    Record<keyof RestoredFrom, unknown>
  >;
  const id = parseEntryId(rest.id);
  const isAfter = id !== null && Number.isSafeInteger(firstIndex) && (firstIndex as number) > id.index;
  if (!isHex(clusterId) || !isAfter)
    throw bad('restored must have clusterId, id with index and term, and a firstIndex above id.index');
  const isEntry = (index: number): boolean => Number.isSafeInteger(index) && index > 0 && index <= id.index;
  if (skipped !== undefined && !(Array.isArray(skipped) && skipped.every(isEntry)))
    throw bad('restored.skipped must be a list of indexes from 1 to restored.id.index');
  if (typeof (rest.holds ?? false) !== 'boolean') throw bad('restored.holds must be true or false');
  if (signatures !== undefined && !isTexts(signatures)) throw bad('restored.signatures must map each hash to a string');
  return {
    clusterId,
    id,
    ...(skipped !== undefined && { skipped }),
    ...(rest.holds === true && { holds: true }),
    ...parseOwnArchive(rest, bad),
    ...(signatures !== undefined && { signatures }),
    firstIndex: firstIndex as number,
    ...(shards !== undefined && { shards: parseRestoredShards(shards, bad) }),
  };
}

function parseRestoredShards(value: unknown, bad: (rule: string) => ScriptoriumError): Record<string, RestoredFrom> {
  const entries = OBJECT.accepts(value) ? Object.entries(value as object) : null;
  if (!entries?.every(([shard, record]) => /^[1-9]\d*$/.test(shard) && record?.shards === undefined))
    throw bad('restored.shards must map the number of each shard to a record like restored');
  return Object.fromEntries(entries.map(([shard, record]) => [shard, parseRestored(record, bad)]));
}

const isTexts = (value: unknown): value is Record<string, string> =>
  OBJECT.accepts(value) && Object.values(value as object).every((one) => typeof one === 'string');

function parseOwnArchive(
  { archive, coldThrough }: { readonly archive?: unknown; readonly coldThrough?: unknown },
  bad: (rule: string) => ScriptoriumError,
): Pick<RestoredFrom, 'archive' | 'coldThrough'> {
  if (archive === undefined && coldThrough === undefined) return {};
  const { url, keyId, retentionDays, tiering } = (archive ?? {}) as Partial<ArchiveSetting>;
  const isCount = (value: unknown): boolean =>
    value === undefined || (Number.isSafeInteger(value) && (value as number) > 0);
  if (typeof url !== 'string' || typeof (keyId ?? '') !== 'string' || !isCount(retentionDays) || !isCount(coldThrough))
    throw bad('restored.archive must have a url; its retentionDays and restored.coldThrough must be positive integers');
  return {
    archive: {
      url,
      ...(keyId && { keyId }),
      ...(retentionDays && { retentionDays }),
      ...(tiering === true && { tiering }),
    },
    ...(coldThrough !== undefined && { coldThrough: coldThrough as number }),
  };
}

function parseQuorums(value: unknown, scribes: number, bad: (rule: string) => ScriptoriumError): Quorums {
  const { commit, vote } = (value ?? {}) as Partial<Record<keyof Quorums, unknown>>;
  if (typeof commit !== 'number' || typeof vote !== 'number')
    throw bad('quorums must have the numbers commit and vote');
  const why = whyNotQuorums({ commit, vote }, scribes);
  if (why !== null) throw bad(`quorums: ${why}`);
  return { commit, vote };
}

const isAddress = (value: unknown): value is string => typeof value === 'string' && ADDRESS_PATTERN.test(value);

function parseMember(value: unknown, place: string, bad: (rule: string) => ScriptoriumError): ScribeMember {
  const { scribeId, storageUuid, address } = (value ?? {}) as Partial<Record<keyof ScribeMember, unknown>>;
  if (typeof scribeId !== 'string' || !ID_PATTERN.test(scribeId))
    throw bad(`${place}.scribeId must match ${ID_PATTERN.source}`);
  // The scribe id is also the name of a directory, so it must not be `.` or `..`.
  if (/^\.{1,2}$/.test(scribeId)) throw bad(`${place}.scribeId must not be ${scribeId}`);
  if (typeof storageUuid !== 'string' || !HEX_128.test(storageUuid))
    throw bad(`${place}.storageUuid must be 32 hex digits`);
  if (typeof address !== 'string' || !ADDRESS_PATTERN.test(address)) throw bad(`${place}.address must be host:port`);
  return { scribeId, storageUuid, address };
}
