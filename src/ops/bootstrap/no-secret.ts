/**
 * Lets a node run without a secret, and later start with one. Certificates from an authority count as a secret here.
 * Without a secret there is no TLS, and the code of the state machine is stored unsigned. With a secret, workers run
 * only signed code. So the first start with a secret must sign the stored code.
 *
 * Two marker files in the scribe's directory record the history: `no-secret` says that the stored code may still need
 * signing, and `has-secret` says that the node has been started with a secret. changed-secret.ts fills `has-secret`.
 */
import { existsSync } from 'node:fs';
import { join } from 'node:path';
import { systemClock } from '../../base/clock.ts';
import { isScriptoriumError, ScriptoriumError } from '../../base/errors.ts';
import { membersOf } from '../../core/quorum.ts';
import { signCode } from '../../net/tls/code-signature.ts';
import { signatureOf, withSignature } from '../../node/machine/programs/stored-bundle.ts';
import { replaceClusterFile } from '../operator/files/cluster-file.ts';
import { removeFile, replaceFile } from '../operator/files/directories.ts';
import { OfflineJournal } from '../operator/offline/offline-journal.ts';
import { StoppedScribe } from '../operator/offline/stopped-scribe.ts';
import type { Peering } from './peering.ts';
import type { Formatted, LocalVolume, Volume } from './volume.ts';

const markIn = (directory: string): string => join(directory, 'no-secret');
export const secretMarkIn = (directory: string): string => join(directory, 'has-secret');
const clusterFileIn = (directory: string): string => join(directory, 'cluster.json');

/**
 * Rethrows every error but NO_SPACE. A scribe must be able to start on a full disk, because only a running scribe can
 * free space by dropping old log entries.
 */
export function unlessFull(error: unknown): void {
  if (!isScriptoriumError(error) || error.code !== 'NO_SPACE') throw error;
}

/**
 * Prepares a start without a secret. Writes the marker `no-secret`, so that a later start with a secret signs the
 * stored code (`takeFirstSecret`). A node without peers also writes a cluster file, from which the command line
 * learns the node's port, since that port may differ at each start.
 */
export async function runWithoutSecret(
  { names, hasOthers }: Peering,
  { directory, own }: LocalVolume,
  { clusterId, scribeId, storageUuid }: Formatted,
): Promise<void> {
  // If the node has had a secret before, the secret is probably missing by accident, such as through an unset
  // environment variable. Refuse to start. Otherwise any user of this machine could store code in the node, and the
  // next start with the secret would sign that code.
  if (existsSync(secretMarkIn(directory)))
    throw new ScriptoriumError(
      'BAD_OPTION',
      `${names.secret} is missing, but this node has had one; to run without it, delete ${secretMarkIn(directory)}`,
    );
  const scribes = [{ scribeId, storageUuid, address: own.address }];
  try {
    if (!existsSync(markIn(directory))) await replaceFile(markIn(directory), '');
    if (!hasOthers)
      await replaceClusterFile(clusterFileIn(directory), {
        schema: 1,
        clusterId,
        createdMillis: systemClock.wallMillis(),
        scribes,
      });
  } catch (error) {
    unlessFull(error);
  }
}

/**
 * Prepares a start with a secret. If the node has run without a secret before, signs the node's stored bundles.
 * Deploying new, signed code would not be enough: the worker must run the stored code before it can upgrade.
 *
 * Nothing is signed in a directory without the marker `no-secret`, such as one that was restored from an archive.
 */
export async function takeFirstSecret(
  peering: Peering,
  { directory, allowBuffered }: Volume,
  formatted: Formatted,
): Promise<void> {
  const mark = markIn(directory);
  if (!existsSync(secretMarkIn(directory))) await replaceFile(secretMarkIn(directory), '').catch(unlessFull);
  if (!existsSync(mark)) return;
  // If the cluster has other members, the bundles may have come from other scribes, and must not be signed. Remove the
  // marker, so that they also stay unsigned if this node later becomes the only member again.
  if (membersOf(formatted.configuration).length !== 1) return await removeFile(mark);
  const { credentials } = await peering.securityOf({
    clusterId: formatted.clusterId,
    role: 'worker',
    id: formatted.scribeId,
  });
  if (credentials?.name.role !== 'worker') return; // only a worker's signature counts
  const offline = await OfflineJournal.open(directory, allowBuffered);
  try {
    for (const shard of offline.allShards())
      for (const bundle of await (await StoppedScribe.of(shard)).bundles())
        if (signatureOf(bundle) === '')
          await shard.storeBundle(withSignature(bundle, signCode(credentials, bundle.bytes)));
    await removeFile(clusterFileIn(directory));
    await removeFile(mark);
  } finally {
    await offline.journal.close();
  }
}
