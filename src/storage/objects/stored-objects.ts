/** Finds the objects in a journal. Writes nothing. */
import { type Descriptor, idOf, type Label, manifestOf, type ObjectId, type Proof } from '../../wire/objects.ts';
import type { Snapshot } from '../../wire/snapshot.ts';
import type { Journal } from '../journal.ts';
import { CLUSTER_SUBLOG } from '../journal-types.ts';
import { ObjectLog } from './object-log.ts';

/** An object that is complete and durable. */
export interface StoredObject {
  readonly id: ObjectId;
  readonly descriptor: Descriptor;
  /** Null for a bundle. */
  readonly snapshot: Snapshot | null;
  readonly log: ObjectLog;
  proof: Proof | null;
  /** Numbers of the damaged entries. From `partsOf(descriptor)` on they are labels. */
  damage: readonly number[];
}

export const storedObject = (log: ObjectLog, { descriptor, proof }: Label): StoredObject => ({
  id: idOf(descriptor),
  descriptor,
  snapshot: manifestOf(descriptor),
  log,
  proof,
  damage: log.damage,
});

export interface FoundObjects {
  /** After a crash, two of them may have the same id. */
  readonly objects: StoredObject[];
  readonly unfinished: ObjectLog[];
  /** Logs that are too damaged to tell what they hold. */
  readonly unknown: ObjectLog[];
}

/** Rejects with UNSUPPORTED_FORMAT if another version has written an object, and with IO_ERROR. */
export async function findObjects(journal: Journal): Promise<FoundObjects> {
  const found: FoundObjects = { objects: [], unfinished: [], unknown: [] };
  for (const sublog of journal.sublogs()) {
    const log = new ObjectLog(journal, sublog);
    if (sublog === CLUSTER_SUBLOG || log.isEmpty) continue;
    const label = await log.readLabel();
    if (typeof label === 'string') found[label].push(log);
    else found.objects.push(storedObject(log, label));
  }
  return found;
}
