/**
 * Refuses a scribe's directory that an older or a newer release has written, or that belongs to a `DurableLog`, before
 * anything in it is changed.
 *
 * A node that found this out only later would already have voted and written, and could then run no state machine. So
 * the directory is first read without a lock. The files name their own formats. The version of the state machine is
 * named by the code from which a worker would start: that of each verified snapshot, and that of a log's first entries.
 */
import { NAMED_LOGS } from '../apps/logs/module.ts';
import { checkRuntime } from '../apps/typed/format/runtimes.ts';
import { markedVersion } from '../apps/typed/format/seal.ts';
import { addon, type NativeView } from '../base/addon/addon.ts';
import { ScriptoriumError } from '../base/errors.ts';
import { newerData, olderData } from '../base/releases.ts';
import { isShortage } from '../base/shortage.ts';
import { isLoad, lastIndex, type MachineCode } from '../core/types.ts';
import { ownDisk } from '../net/rpc/blobs.ts';
import { blocksOf } from '../net/rpc/objects.ts';
import { versionOf } from '../node/machine/code.ts';
import { decodeBundle } from '../node/machine/programs/stored-bundle.ts';
import { BlobFiles } from '../storage/blobs/blob-files.ts';
import { ObjectStore } from '../storage/blobs/object-store.ts';
import { codeOf } from '../storage/file-errors.ts';
import { translateErrorsAsync } from '../storage/journal-errors.ts';
import { DURABLE_LOG_OWNER, type SublogState } from '../storage/journal-types.ts';
import { decodeBatch } from '../wire/batch/batch.ts';
import { codeHashOf } from '../wire/objects.ts';

type Log = SublogState & { readonly sublog: number };

/** Rejects with UNSUPPORTED_FORMAT, WRONG_IDENTITY or a shortage. Other faults are left to the journal's own start. */
export async function checkDirectory(directory: string): Promise<void> {
  const view = new (addon().NativeView)();
  try {
    const opened = await unlessUnreadable(translateErrorsAsync(() => view.open(directory, null)));
    if (opened?.identity.scribeId === DURABLE_LOG_OWNER) {
      const remedy = 'give the node a new directory, and copy the log with `importFrom`';
      throw new ScriptoriumError('WRONG_IDENTITY', `${directory} belongs to a DurableLog; ${remedy}`);
    }
    for (const log of opened?.sublogs ?? [])
      await unlessUnreadable(checkShard(directory, opened!.identity.clusterId, view, log));
  } finally {
    view.close();
  }
}

const unlessUnreadable = <Result>(reading: Promise<Result>): Promise<Result | null> =>
  reading.catch((error: unknown) =>
    codeOf(error) === 'UNSUPPORTED_FORMAT' || isShortage(error) ? Promise.reject(error) : null,
  );

async function checkShard(directory: string, clusterId: string, view: NativeView, log: Log): Promise<void> {
  const objects = await ObjectStore.open(await BlobFiles.open(directory, clusterId, log.sublog));
  const batchAt = async (index: number) =>
    decodeBatch(await translateErrorsAsync(() => view.read(log.sublog, index, 1, undefined, true)));
  const codes = objects.verified.flatMap(({ snapshot }) =>
    snapshot.id.index >= log.logStart.index ? (snapshot.code ?? []) : [],
  );
  for (const code of codes) await checkCode(directory, objects, code);
  for (let index = 1; log.logStart.index === 0 && index <= log.tail.index; ) {
    const batch = await batchAt(index);
    if (batch.codeUpgrade !== undefined) await checkCode(directory, objects, batch.codeUpgrade.to);
    if (batch.codeUpgrade !== undefined || isLoad(batch.kind)) break;
    index = lastIndex(batch) + 1;
  }
  for (const index of log.configurations)
    await batchAt(index).catch((error: unknown) => {
      // The checksum was right, so a batch that cannot be decoded is not damaged.
      throw codeOf(error) === 'BAD_BATCH' ? newerData(`${directory} has a configuration in entry ${index}`) : error;
    });
}

async function checkCode(directory: string, objects: ObjectStore, code: MachineCode): Promise<void> {
  const version = versionOf(code);
  if (version !== null) {
    if (code.file !== NAMED_LOGS.name || (version >= NAMED_LOGS.oldestVersion && version <= NAMED_LOGS.version)) return;
    const what = `${directory} needs version ${version} of the named logs`;
    throw version > NAMED_LOGS.version ? newerData(what) : olderData(what);
  }
  const stored = objects.all.find(({ descriptor }) => codeHashOf(descriptor) === code.hash);
  if (stored === undefined) return;
  const blocks: Uint8Array[] = [];
  for await (const block of blocksOf([ownDisk(directory, objects.files)], stored.id, stored.descriptor))
    blocks.push(block);
  const bundle = decodeBundle({ meta: stored.descriptor.meta, bytes: Buffer.concat(blocks) }, code.hash);
  const runtime = markedVersion(bundle?.text ?? '');
  if (!Number.isNaN(runtime)) checkRuntime(runtime, `${directory} needs`);
}
