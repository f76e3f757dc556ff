/** Takes the RDB out of a snapshot of the Redis engine, byte for byte as its server wrote it. */
import { ScriptoriumError } from '../../../base/errors.ts';
import type { SnapshotSource } from '../../../wire/checked-blocks.ts';
import { ENGINE_NAME } from '../host.ts';

export interface Rdb {
  /** Those of the server that wrote it, such as `redis=7.0 databases=16`. */
  readonly capabilities: string;
  readonly blocks: AsyncIterable<Uint8Array>;
}

/** Rejects with BAD_OPTION if the snapshot is that of a state machine. */
export async function rdbIn(backup: SnapshotSource): Promise<Rdb> {
  const { machine } = backup.snapshot;
  if (machine !== ENGINE_NAME)
    throw new ScriptoriumError('BAD_OPTION', `this is a backup of ${machine}; only one of the Redis engine has an RDB`);
  const blocks = backup.blocks()[Symbol.asyncIterator]();
  const { value: first = [] } = await blocks.next();
  return { capabilities: Buffer.from(first).toString(), blocks: { [Symbol.asyncIterator]: () => blocks } };
}
