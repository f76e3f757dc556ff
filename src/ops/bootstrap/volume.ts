/**
 * Reads a scribe's directory at startup. If the directory is blank, runs the bootstrap, which ends by formatting it.
 * forming.ts decides each step of the bootstrap; this file queries the peers and does the writes.
 *
 * During the bootstrap, a scribe may "promise" to form a cluster with one list of first members. Until the directory is
 * formatted, the scribe's uuid and promises are kept in `bootstrap/forming.json`, so that they survive a restart.
 */

import { existsSync } from 'node:fs';
import { readFile } from 'node:fs/promises';
import { dirname, join } from 'node:path';
import { systemClock } from '../../base/clock.ts';
import { isScriptoriumError, ScriptoriumError } from '../../base/errors.ts';
import { randomHex } from '../../base/random.ts';
import { retry, throwIfShortage } from '../../base/shortage.ts';
import { MAX_SCRIBES } from '../../core/limits.ts';
import type { Index } from '../../core/types.ts';
import type { Security } from '../../net/security.ts';
import type { PortShare } from '../../net/shared-port.ts';
import type { IndexedConfiguration } from '../../net/status/status.ts';
import { type CertifiedName, isRealm } from '../../net/tls/certified-name.ts';
import { foreignClusterIn } from '../../net/tls/explain.ts';
import { JournalStore } from '../../node/scribe/log-store.ts';
import type { JournalIdentity } from '../../storage/journal-types.ts';
import { CLUSTER_SUBLOG } from '../../storage/journal-types.ts';
import { syncFolder } from '../../storage/sync-file.ts';
import { assertFinished } from '../../storage/unfinished-restore.ts';
import { HEX_128 } from '../../wire/fields.ts';
import { formatNonVoter, formatScribe } from '../operator/files/cluster-file.ts';
import { BOOTSTRAP_FOLDER, makeDirectory, removeFile, replaceFile } from '../operator/files/directories.ts';
import { OfflineJournal } from '../operator/offline/offline-journal.ts';
import { finishDiscarding } from './discarding.ts';
import { answerOf, type Blank, type FormingBan, nextStep, type Peer } from './forming.ts';
import { nameFor } from './naming.ts';
import { answerPeers } from './peer-query.ts';
import type { Peering } from './peering.ts';
import { peerAt } from './peers.ts';
import type { HeldShard } from './spare-disk.ts';

const SCHEMA = 1;
/**
 * How long a blank scribe without peers listens for connections from an existing cluster, before it forms a new one.
 * This is long enough, because the servers of a cluster try to reconnect to a missing member at least once a second.
 */
const QUIET_MILLIS = 1500;
/**
 * How long blank peers that could form a cluster first wait for a call from the voters of an existing one. Those voters
 * call twice a second (discovery.ts). They resolve a DNS name only every 2 s, so they may get its new addresses later.
 */
const LISTEN_MILLIS = { list: 1200, name: 4000 };
const LISTENING =
  'all peers are blank; before they form a new cluster, they wait in case an existing cluster calls them';

export interface Volume {
  readonly directory: string;
  /** The scribe's id. Default: the id in the directory, else in the certificate, else one that follows from the address. */
  readonly id?: string | undefined;
  /** Whether to accept a file system without direct I/O. */
  readonly allowBuffered: boolean;
  /** The size of a segment file, if the directory has to be formatted. */
  readonly segmentBytes?: number | undefined;
  /** Whether a blank directory may only join an existing cluster, and must never help to form a new one. */
  readonly neverForm?: boolean | undefined;
}

/** A scribe's directory, with the id and address under which the scribe is to run and the port at which it listens. */
export interface LocalVolume extends Volume {
  readonly own: Peer;
  readonly listen: { readonly host: string; readonly port: number; readonly share: PortShare | undefined };
}

/** What a formatted directory holds. */
export interface Formatted extends JournalIdentity {
  /** The newest configuration on this disk. It has no members and the index 0 if no configuration can be read. */
  readonly configuration: IndexedConfiguration;
  readonly lastIndex: Index;
  /** The logs of the named machines' shards that have entries, each with its last index. */
  readonly shards: readonly HeldShard[];
}

/**
 * Returns the error for a directory that belongs to another scribe. `why` continues a sentence about the directory.
 * `isSpare` must be true only if a quorum was seen to have all data without this directory.
 */
export function notOwn({ names }: Peering, { directory }: LocalVolume, why: string, isSpare = false): ScriptoriumError {
  const otherwise = isSpare ? 'or an empty one, which the other nodes will fill' : 'and delete nothing meanwhile';
  const message = `${names.directory}: ${directory} ${why}; give this node its own directory, ${otherwise}`;
  return new ScriptoriumError('WRONG_IDENTITY', message);
}

/**
 * Returns the path of the file with the bootstrap's state. A directory must be empty to be formatted as a journal, but
 * the file's folder is exempt from that rule.
 */
const recordIn = (directory: string): string => join(directory, BOOTSTRAP_FOLDER, 'forming.json');

/**
 * Returns the identity and configuration of the journal in the directory, or null if the directory is blank.
 * Rejects with WRONG_IDENTITY, before anything is written, if the journal has another id than the given one.
 *
 * If there is a journal, this deletes `forming.json` before the scribe starts. If that file stayed and only the journal
 * were lost later, the scribe would format again under its old uuid, having forgotten its votes (R26).
 */
export async function readVolume({ directory, allowBuffered, id }: Volume): Promise<Formatted | null> {
  await makeDurably(directory);
  assertFinished(directory);
  await finishDiscarding(directory);
  const offline = await retry(() => OfflineJournal.open(directory, allowBuffered, id)).catch((error: unknown) => {
    if (isScriptoriumError(error) && error.code === 'NOT_FORMATTED') return null;
    throw error;
  });
  if (offline === null) return null;
  try {
    if (existsSync(dirname(recordIn(directory)))) await removeFile(recordIn(directory));
    const { configurations, logStart, tail } = await new JournalStore(offline.journal, CLUSTER_SUBLOG).recover(null);
    const newest = configurations.at(-1) ?? (await offline.objects()).atStart(logStart.index)?.configuration;
    const configuration = newest?.configuration
      ? { ...newest.configuration, index: newest.id.index }
      : { scribes: [], index: 0 };
    const shards = offline.journal
      .sublogs()
      .map((shard) => ({ shard, index: offline.journal.sublog(shard).tail.index }))
      .filter(({ shard, index }) => shard !== CLUSTER_SUBLOG && index > 0);
    return { ...offline.journal.identity, configuration, lastIndex: tail.index, shards };
  } finally {
    await offline.journal.close();
  }
}

/**
 * Runs the bootstrap until the directory is formatted, either for a new cluster or for the cluster of a peer.
 *
 * @param security Must have a certificate for `NO_CLUSTER`, the cluster id of a scribe that has no cluster yet.
 * @param mayBeMissed True if an existing cluster might be missing this scribe, although the scribe was given no peers.
 * For example, its disk was wiped, and the list of peers was left out by mistake. The scribe then forms a cluster only
 * after QUIET_MILLIS in which no server of an existing cluster has connected to it.
 */
export async function form(
  peering: Peering,
  localVolume: LocalVolume,
  security: Security,
  mayBeMissed: boolean,
): Promise<void> {
  const { waiter, log, names } = peering;
  const { directory, allowBuffered, segmentBytes } = localVolume;
  const format = { allowBuffered, defersZeros: true, ...(segmentBytes !== undefined && { segmentBytes }) };
  const certified = peering.certificates?.nameOf('scribe');
  const chosenId = certified?.id ?? localVolume.id;
  if (localVolume.id !== undefined && localVolume.id !== chosenId)
    throw new ScriptoriumError(
      'BAD_OPTION',
      `the id is ${localVolume.id}, but the certificate is for scribe ${chosenId}`,
    );
  const own = { ...localVolume.own, scribeId: chosenId ?? localVolume.own.scribeId };
  const ban = banOf(localVolume, certified);
  let blank = await store(localVolume, await recall(peering, localVolume));
  let call = { at: systemClock.now(), why: 'the scribe has no peers, and waits in case an existing cluster calls it' };
  const refused = (_remote: string, error: Error): void => {
    const caller = foreignClusterIn(error);
    const why = `servers of the cluster ${caller} are connecting to this address, so no new cluster is formed: give ${names.peers}, or stop those servers`;
    if (caller !== null) call = { at: systemClock.now(), why };
  };
  let voters: readonly string[] = [];
  const calledBy = (address: string): void => {
    voters = [...new Set([address, ...voters])].slice(0, MAX_SCRIBES);
  };
  const port = await answerPeers(
    { ...localVolume.listen, security, refused },
    () => answerOf(own, blank, ban),
    calledBy,
  );
  const listenMillis = peering.hasOthers ? LISTEN_MILLIS[peering.name === null ? 'list' : 'name'] : 0;
  /** Since when the peers could have formed a cluster; null while they cannot. */
  let completeSince: number | null = null;
  try {
    while (mayBeMissed && systemClock.now() < call.at + QUIET_MILLIS) await waiter.pause(call.why);
    for (;;) {
      const whyNotForm = peering.name?.whyNotExact ?? null;
      const askedAt = systemClock.now();
      const asked = [peering.others, formerPeers(peering, own, blank), voters.map(peerAt)];
      const [listed = [], former = [], callers = []] = await Promise.all(asked.map((peers) => peering.ask(peers)));
      const unlisted = [...former, ...callers.filter(({ kind }) => kind === 'formatted')];
      const step = nextStep(blank, [answerOf(own, blank, ban), ...listed], { whyNotForm, unlisted });
      waiter.signal.throwIfAborted();
      completeSince = step.kind === 'promise' ? (completeSince ?? askedAt) : null;
      if (step.kind === 'wait') await waiter.pause(step.why);
      else if (completeSince !== null && askedAt < completeSince + listenMillis) await waiter.pause(LISTENING);
      else if (step.kind === 'promise')
        blank = await store(localVolume, { ...blank, bootstrapPromises: [...blank.bootstrapPromises, step.cluster] });
      else if (step.kind === 'found') {
        // The promise is for this disk. Under another id, the scribe would take the uuid of a peer's disk (R26).
        const { scribeId } = step.cluster.scribes.find(({ storageUuid }) => storageUuid === blank.storageUuid)!;
        if (scribeId !== (chosenId ?? scribeId))
          throw notOwn(peering, localVolume, `has promised to become scribe ${scribeId}, not scribe ${chosenId}`);
        await formatScribe(step.cluster, scribeId, directory, format);
        return log.info({ clusterId: step.cluster.clusterId }, 'formatted as one of the first scribes of a cluster');
      } else {
        const namesake = listed.find(({ kind, scribeId }) => kind === 'formatted' && scribeId === localVolume.id);
        if (namesake !== undefined)
          throw new ScriptoriumError(
            'BAD_OPTION',
            `scribe ${localVolume.id} runs at ${namesake.address}; give this scribe another id`,
          );
        const scribeId = chosenId ?? (await nameFor(peering, own, step.clusterId));
        await formatNonVoter(step, scribeId, directory, format);
        return log.warn(
          { clusterId: step.clusterId },
          'the directory is blank, which is normal for a new host or disk; this scribe will copy the log if it is to vote',
        );
      }
    }
  } finally {
    await port.close();
  }
}

/** Returns the peers that the DNS name of the peers had earlier, and has no longer. None for a fixed list of peers. */
function formerPeers({ name }: Peering, own: Peer, { bootstrapPromises }: Blank): readonly Peer[] {
  if (name === null) return [];
  const promised = bootstrapPromises.flatMap(({ scribes }) => scribes.map(({ address }) => address));
  const known = [...new Set([...name.former, ...promised])];
  return known.filter((address) => address !== own.address && !name.addresses.includes(address)).map(peerAt);
}

/** Returns why this scribe must not help to form a new cluster: an option forbids it, or its certificate names one cluster. */
function banOf({ neverForm }: Volume, certified: CertifiedName | undefined): FormingBan | undefined {
  if (neverForm === true) return 'option';
  return certified === undefined || isRealm(certified.clusterId) ? undefined : 'certificate';
}

/**
 * Returns the bootstrap state that an earlier start has stored, or a new state with a new uuid.
 *
 * A state that was stored for another address is never used, because that state belongs to another scribe (R26):
 * 1. The stored promises may list our address with the uuid of a disk that we have since lost.
 * 2. We would then format the directory with that uuid, although we have forgotten the votes on the lost disk.
 */
async function recall(peering: Peering, localVolume: LocalVolume): Promise<Blank> {
  const path = recordIn(localVolume.directory);
  const record = existsSync(path) ? await readRecord(path) : null;
  if (record?.address === localVolume.own.address) return record;
  // The directory may have moved here, or a peer may be using the same directory right now.
  const former = peering.others.find(({ address }) => address === record?.address);
  const answer = former === undefined ? null : await peering.askOne(former);
  if (answer?.kind === 'blank' && answer.storageUuid === record?.storageUuid)
    throw notOwn(peering, localVolume, `belongs to the peer at ${answer.address}`);
  return { storageUuid: randomHex(16), sinceMillis: systemClock.wallMillis(), bootstrapPromises: [] };
}

async function readRecord(path: string): Promise<Blank & { readonly address: unknown }> {
  try {
    const { schema, address, storageUuid, sinceMillis, pledges } = JSON.parse(await readFile(path, 'utf8'));
    if (schema !== SCHEMA) throw new Error(`its schema is ${schema}, and this build reads ${SCHEMA}`);
    const arePromises = Array.isArray(pledges) && pledges.every((promised) => HEX_128.test(promised.clusterId));
    if (!HEX_128.test(storageUuid) || !Number.isSafeInteger(sinceMillis) || !arePromises)
      throw new Error('it is malformed');
    return { address, storageUuid, sinceMillis, bootstrapPromises: pledges };
  } catch (cause) {
    throwIfShortage(`${path} cannot be read`, cause);
    const message = `cannot use ${path}: ${(cause as Error).message}; remove the file to start as a new scribe`;
    throw new ScriptoriumError('CORRUPT', message, { cause });
  }
}

/** Durably writes the bootstrap state to `forming.json`, and returns it. */
async function store({ directory, own }: LocalVolume, blank: Blank): Promise<Blank> {
  const path = recordIn(directory);
  await makeDurably(dirname(path));
  // In the file, the key of `bootstrapPromises` is `pledges`. That spelling is part of the stored format.
  const { bootstrapPromises, ...rest } = blank;
  await replaceFile(
    path,
    `${JSON.stringify({ schema: SCHEMA, ...rest, pledges: bootstrapPromises, address: own.address })}\n`,
  );
  return blank;
}

/** Creates a directory and its missing parents, and syncs each parent so that a crash cannot undo the creation. */
async function makeDurably(path: string): Promise<void> {
  if (existsSync(path)) return;
  await makeDurably(dirname(path));
  makeDirectory(path);
  await syncFolder(dirname(path));
}
