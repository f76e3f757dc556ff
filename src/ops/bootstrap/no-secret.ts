/** A cluster of one that runs without a secret, and the start that brings its first. */
import { existsSync } from 'node:fs';
import { rmdir } from 'node:fs/promises';
import { join } from 'node:path';
import { systemClock } from '../../base/clock.ts';
import { isScriptoriumError, ScriptoriumError } from '../../base/errors.ts';
import { signCode } from '../../net/tls/code-signature.ts';
import { signatureOf, withSignature } from '../../node/machine/programs/stored-bundle.ts';
import { replaceClusterFile } from '../operator/files/cluster-file.ts';
import { removeFile, replaceFile } from '../operator/files/directories.ts';
import { OfflineJournal } from '../operator/offline/offline-journal.ts';
import { StoppedScribe } from '../operator/offline/stopped-scribe.ts';
import type { Peering } from './peering.ts';
import type { Formatted, LocalVolume, Volume } from './volume.ts';

const markIn = (directory: string): string => join(directory, 'no-secret');
const secretMarkIn = (directory: string): string => join(directory, 'has-secret');
const clusterFileIn = (directory: string): string => join(directory, 'cluster.json');

/** A scribe must start on a full disk, since only then can it drop log. */
function unlessFull(error: unknown): void {
  if (!isScriptoriumError(error) || error.code !== 'NO_SPACE') throw error;
}

/** Leaves a mark for `takeFirstSecret`, and a cluster file, by which commands find a port that may be another at each start. */
export async function runWithoutSecret(
  { names }: Peering,
  { directory, own }: LocalVolume,
  { clusterId, scribeId, storageUuid }: Formatted,
): Promise<void> {
  // An unset variable must not open the node to all users of the machine, whose code the next start would sign.
  if (existsSync(secretMarkIn(directory)))
    throw new ScriptoriumError(
      'BAD_OPTION',
      `${names.secret}: it is missing, and this node has had one; to do without, remove ${secretMarkIn(directory)}`,
    );
  const scribes = [{ scribeId, storageUuid, address: own.address }];
  try {
    if (!existsSync(markIn(directory))) await replaceFile(markIn(directory), '');
    await replaceClusterFile(clusterFileIn(directory), {
      schema: 1,
      clusterId,
      createdMillis: systemClock.wallMillis(),
      scribes,
    });
  } catch (error) {
    unlessFull(error);
  }
  await rmdir(join(directory, 'tls')).catch(() => {}); // commands would look for certificates in what forming has left
}

/**
 * With TLS a worker runs only signed code, and one without a secret signs none. So this signs what such a node has stored, or new
 * code could not take over from it. A directory without the mark, such as one from an archive, stays as it is.
 */
export async function takeFirstSecret(
  peering: Peering,
  { directory, allowBuffered }: Volume,
  formatted: Formatted,
): Promise<void> {
  const mark = markIn(directory);
  if (!existsSync(secretMarkIn(directory))) await replaceFile(secretMarkIn(directory), '').catch(unlessFull);
  if (!existsSync(mark)) return;
  // What it has copied from others is not signed, and neither once it is alone again.
  if (formatted.members.length !== 1) return await removeFile(mark);
  const { credentials } = await peering.securityOf({
    clusterId: formatted.clusterId,
    role: 'worker',
    id: formatted.scribeId,
  });
  if (credentials === null) return;
  const offline = await OfflineJournal.open(directory, allowBuffered);
  try {
    for (const bundle of await (await StoppedScribe.of(offline)).bundles())
      if (signatureOf(bundle) === '')
        await offline.storeBundle(withSignature(bundle, signCode(credentials, bundle.bytes)));
    await removeFile(clusterFileIn(directory));
    await removeFile(mark);
  } finally {
    await offline.journal.close();
  }
}
