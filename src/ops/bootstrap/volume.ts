/** Brings the directory of a scribe from blank to formatted, by the steps that forming.ts decides. */

import { existsSync } from 'node:fs';
import { readFile } from 'node:fs/promises';
import { dirname, join } from 'node:path';
import { systemClock } from '../../base/clock.ts';
import { isScriptoriumError, ScriptoriumError } from '../../base/errors.ts';
import type { Logger } from '../../base/log.ts';
import { randomHex } from '../../base/random.ts';
import { syncFolder } from '../../storage/blobs/new-file.ts';
import type { JournalIdentity } from '../../storage/journal-types.ts';
import { retry } from '../../storage/retry.ts';
import { HEX_128 } from '../../wire/fields.ts';
import { formatNonVoter, formatScribe } from '../operator/files/cluster-file.ts';
import { makeDirectory, removeFile, replaceFile } from '../operator/files/directories.ts';
import { OfflineJournal } from '../operator/offline/offline-journal.ts';
import { answerPeers, ask } from './asking.ts';
import { answerOf, type Blank, nextStep, type Peer } from './forming.ts';
import type { OwnSecurity } from './secret.ts';
import type { Waiting } from './waiting.ts';

const SCHEMA = 1;

export interface Volume {
  readonly directory: string;
  readonly allowBuffered: boolean;
}

export interface Forming extends Volume {
  readonly own: Peer;
  readonly peers: readonly Peer[];
  readonly listen: { readonly host: string; readonly port: number };
  /** With a certificate for no cluster. */
  readonly security: OwnSecurity;
  readonly waiting: Waiting;
  readonly log: Logger;
}

/** `tls` is the one folder that a journal tolerates in a blank directory. */
const recordIn = (directory: string): string => join(directory, 'tls', 'forming.json');

/**
 * Whose journal the directory holds; null if it is blank. The record of forming goes before the scribe says anything: if only
 * the journal were lost later, the record would bring back the old uuid without its votes (R26).
 */
export async function identityOf({ directory, allowBuffered }: Volume): Promise<JournalIdentity | null> {
  try {
    const { journal } = await retry(() => OfflineJournal.open(directory, allowBuffered));
    const { identity } = journal;
    await journal.close();
    if (existsSync(dirname(recordIn(directory)))) await removeFile(recordIn(directory));
    return identity;
  } catch (error) {
    if (isScriptoriumError(error) && error.code === 'NOT_FORMATTED') return null;
    throw error;
  }
}

/** Resolves when the directory is formatted, for a new cluster or for the one that a peer belongs to. */
export async function form(forming: Forming): Promise<void> {
  const { directory, allowBuffered, own, peers, security, waiting, log } = forming;
  let blank = await store(directory, await recall(directory));
  const port = await answerPeers({ ...forming.listen, security, log }, () => answerOf(own, blank));
  try {
    for (;;) {
      const answers = await Promise.all(
        peers.map((peer) => (peer === own ? answerOf(own, blank) : ask(peer, security))),
      );
      const step = nextStep(blank, answers);
      if (step.kind === 'wait') await waiting.pause(step.why);
      else if (step.kind === 'pledge')
        blank = await store(directory, { ...blank, pledges: [...blank.pledges, step.cluster] });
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

async function recall(directory: string): Promise<Blank> {
  const path = recordIn(directory);
  if (!existsSync(path)) return { storageUuid: randomHex(16), sinceMillis: systemClock.wallMillis(), pledges: [] };
  try {
    const { schema, storageUuid, sinceMillis, pledges } = JSON.parse(await readFile(path, 'utf8'));
    if (schema !== SCHEMA) throw new Error(`its schema is ${schema}, and this build reads ${SCHEMA}`);
    const arePledges = Array.isArray(pledges) && pledges.every((pledge) => HEX_128.test(pledge.clusterId));
    if (!HEX_128.test(storageUuid) || !Number.isSafeInteger(sinceMillis) || !arePledges)
      throw new Error('it is malformed');
    return { storageUuid, sinceMillis, pledges };
  } catch (cause) {
    const message = `cannot use ${path}: ${(cause as Error).message}; remove it, and this scribe starts as a new one`;
    throw new ScriptoriumError('CORRUPT', message, { cause });
  }
}

async function store(directory: string, blank: Blank): Promise<Blank> {
  const path = recordIn(directory);
  makeDirectory(dirname(path));
  await syncFolder(directory);
  await replaceFile(path, `${JSON.stringify({ schema: SCHEMA, ...blank })}\n`);
  return blank;
}
