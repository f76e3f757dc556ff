/** Brings the directory of a scribe from blank to formatted, by the steps that forming.ts decides. */

import { existsSync } from 'node:fs';
import { readFile } from 'node:fs/promises';
import { dirname, join } from 'node:path';
import { systemClock } from '../../base/clock.ts';
import { isScriptoriumError, ScriptoriumError } from '../../base/errors.ts';
import { randomHex } from '../../base/random.ts';
import { membersOf } from '../../core/quorum.ts';
import type { Index, ScribeMember } from '../../core/types.ts';
import type { Security } from '../../net/security.ts';
import type { PortShare } from '../../net/shared-port.ts';
import { foreignClusterIn } from '../../net/tls/explain.ts';
import { JournalStore } from '../../node/scribe/log-store.ts';
import { syncFolder } from '../../storage/blobs/new-file.ts';
import type { JournalIdentity } from '../../storage/journal-types.ts';
import { CLUSTER_SUBLOG } from '../../storage/journal-types.ts';
import { retry } from '../../storage/retry.ts';
import { assertFinished } from '../../storage/unfinished-restore.ts';
import { HEX_128 } from '../../wire/fields.ts';
import { formatNonVoter, formatScribe } from '../operator/files/cluster-file.ts';
import { makeDirectory, removeFile, replaceFile } from '../operator/files/directories.ts';
import { OfflineJournal } from '../operator/offline/offline-journal.ts';
import { answerOf, type Blank, nextStep, type Peer } from './forming.ts';
import { answerPeers } from './peer-query.ts';
import type { Peering } from './peering.ts';

const SCHEMA = 1;
/** Servers call a member that they miss at least once a second. */
const QUIET_MILLIS = 1500;

export interface Volume {
  readonly directory: string;
  readonly allowBuffered: boolean;
}

/** A directory, and where its scribe is to run. */
export interface LocalVolume extends Volume {
  readonly own: Peer;
  readonly listen: { readonly host: string; readonly port: number; readonly share: PortShare };
}

export interface Formatted extends JournalIdentity {
  /** Of its newest configuration; none if it has no readable one. */
  readonly members: readonly ScribeMember[];
  readonly lastIndex: Index;
}

export const notOwn = ({ names }: Peering, { directory }: LocalVolume, why: string): ScriptoriumError =>
  new ScriptoriumError(
    'WRONG_IDENTITY',
    `${names.directory}: ${directory} ${why}; give this node its own directory, or an empty one, which the others fill`,
  );

/** `tls` is the one folder that a journal tolerates in a blank directory. */
const recordIn = (directory: string): string => join(directory, 'tls', 'forming.json');

/**
 * Whose journal the directory holds; null if it is blank. The record of forming goes before the scribe says anything: if only
 * the journal were lost later, the record would bring back the old uuid without its votes (R26).
 */
export async function readVolume({ directory, allowBuffered }: Volume): Promise<Formatted | null> {
  await makeDurably(directory);
  assertFinished(directory);
  const offline = await retry(() => OfflineJournal.open(directory, allowBuffered)).catch((error: unknown) => {
    if (isScriptoriumError(error) && error.code === 'NOT_FORMATTED') return null;
    throw error;
  });
  if (offline === null) return null;
  try {
    if (existsSync(dirname(recordIn(directory)))) await removeFile(recordIn(directory));
    const { configurations, logStart, tail } = await new JournalStore(offline.journal, CLUSTER_SUBLOG).recover(null);
    const newest = configurations.at(-1) ?? (await offline.objects()).atStart(logStart.index)?.configuration;
    const members = newest?.configuration ? membersOf(newest.configuration) : [];
    return { ...offline.journal.identity, members, lastIndex: tail.index };
  } finally {
    await offline.journal.close();
  }
}

/**
 * Resolves when the directory is formatted, for a new cluster or for the one that a peer belongs to. `security` has a certificate
 * for no cluster. `mayBeMissed`: no peers were given, perhaps by mistake, so it first listens for a cluster that calls its address.
 */
export async function form(
  peering: Peering,
  localVolume: LocalVolume,
  security: Security,
  mayBeMissed: boolean,
): Promise<void> {
  const { waiter, log, names } = peering;
  const { directory, allowBuffered, own } = localVolume;
  let blank = await store(localVolume, await recall(peering, localVolume));
  let call = { at: systemClock.now(), why: 'it has no peers, and listens whether a cluster misses it' };
  const refused = (_remote: string, error: Error): void => {
    const caller = foreignClusterIn(error);
    const why = `servers of the cluster ${caller} call this address, so no new one is formed: give ${names.peers}, or stop them`;
    if (caller !== null) call = { at: systemClock.now(), why };
  };
  const port = await answerPeers({ ...localVolume.listen, security, refused }, () => answerOf(own, blank));
  try {
    while (mayBeMissed && systemClock.now() < call.at + QUIET_MILLIS) await waiter.pause(call.why);
    for (;;) {
      const step = nextStep(blank, [answerOf(own, blank), ...(await peering.ask())]);
      waiter.signal.throwIfAborted();
      if (step.kind === 'wait') await waiter.pause(step.why);
      else if (step.kind === 'promise')
        blank = await store(localVolume, { ...blank, bootstrapPromises: [...blank.bootstrapPromises, step.cluster] });
      else if (step.kind === 'found') {
        await formatScribe(step.cluster, own.scribeId, directory, { allowBuffered });
        return log.info({ clusterId: step.cluster.clusterId }, 'formatted as one of the first scribes of a cluster');
      } else {
        await formatNonVoter(step, own.scribeId, directory, { allowBuffered });
        return log.warn({ clusterId: step.clusterId }, 'the directory was blank; this scribe joins without a vote');
      }
    }
  } finally {
    await port.close();
  }
}

/** The promises in another scribe's record would let this one format under the uuid of its former self. */
async function recall(peering: Peering, localVolume: LocalVolume): Promise<Blank> {
  const path = recordIn(localVolume.directory);
  const record = existsSync(path) ? await readRecord(path) : null;
  if (record?.address === localVolume.own.address) return record;
  if (peering.others.some(({ address }) => address === record?.address))
    throw notOwn(peering, localVolume, `belongs to the peer at ${record?.address}`);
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
    const message = `cannot use ${path}: ${(cause as Error).message}; remove it, and this scribe starts as a new one`;
    throw new ScriptoriumError('CORRUPT', message, { cause });
  }
}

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

async function makeDurably(path: string): Promise<void> {
  if (existsSync(path)) return;
  await makeDurably(dirname(path));
  makeDirectory(path);
  await syncFolder(dirname(path));
}
