/**
 * Encodes the frequent messages between the worker and the state machine's thread: commands, queries and results.
 * Structured cloning of the objects in tasks.ts would cost more than applying a small batch. So a task is reduced to a
 * list of numbers, its *fields*, and the bytes of its commands or queries.
 *
 * A small task travels in the shared memory of a `StagingBuffer`: the number of fields, the fields, and then the bytes.
 * The numbers are float64. A large task travels as a flat array, with its bytes in a buffer that is transferred. Results
 * are a flat array too, and their bytes travel through a second `StagingBuffer`.
 */
import { bufferView, copyInto } from '../../base/bytes.ts';
import type { StagingBuffer } from '../../base/staging-buffer.ts';
import type { ApplyOutcome, ApplyTask, FlatResults, MachineBatch, PlacedBatch, ReadTask } from './tasks.ts';

/** An encoded `ApplyTask` or `ReadTask`, before it is sent. `parts` holds the commands or queries. */
export interface FlatTask {
  readonly fields: [kind: number, run: number, ...others: number[]];
  readonly parts: readonly Uint8Array[];
}

/** The message for a `FlatTask`: its offset in the shared memory, or its fields and a buffer with its bytes. */
export type PackedTask = number | [fields: readonly number[], bytes: ArrayBuffer];

const APPLY = 0;
const READ = 1;
/** The position of the first number that depends on the kind of the task. */
const FIRST_FIELD = 2;
const FIELD_BYTES = Float64Array.BYTES_PER_ELEMENT;
/** The position in `FlatResults` at which the sizes of the batches' results begin. */
const FIRST_SECTION = 4;
/** Encodes null or undefined in place of a number. */
const NONE = -1;

export function flattenApply(run: number, batches: readonly MachineBatch[]): FlatTask {
  const fields: FlatTask['fields'] = [APPLY, run];
  const parts: Uint8Array[] = [];
  for (const batch of batches) {
    const { firstIndex, term, timestampMillis, count, section, wantsResults, skipped, opens, restored } = batch;
    fields.push(firstIndex, term, timestampMillis, count, section?.length ?? NONE, wantsResults ? 1 : 0);
    fields.push(opens ?? NONE, skipped?.length ?? 0);
    if (skipped !== undefined) for (const index of skipped) fields.push(index);
    if (section !== null) parts.push(section);
    else fields.push(restored?.lastIndex ?? NONE, restored?.holds === true ? 1 : 0, batch.nodeMajor ?? 0);
  }
  return { fields, parts };
}

export function flattenRead({ run, minimumIndex, queries }: ReadTask): FlatTask {
  const fields: FlatTask['fields'] = [READ, run, minimumIndex];
  for (const query of queries) fields.push(query.length);
  return { fields, parts: queries };
}

/** Copies a task for the thread. The log's own buffers cannot be handed over, because the worker still uses them. */
export function packTask({ fields, parts }: FlatTask, staging: StagingBuffer): PackedTask {
  let size = 0;
  for (const part of parts) size += part.length;
  const headBytes = (1 + fields.length) * FIELD_BYTES;
  const room = staging.reserve(headBytes + size);
  if (room === null) return [fields, concatInto(Buffer.allocUnsafeSlow(size), 0, parts).buffer as ArrayBuffer];
  const { byteOffset } = concatInto(room, headBytes, parts);
  const numbers = new Float64Array(staging.memory, byteOffset, 1 + fields.length);
  numbers[0] = fields.length;
  for (let at = 0; at < fields.length; at++) numbers[1 + at] = fields[at]!;
  return byteOffset;
}

function concatInto(target: Buffer, start: number, parts: readonly Uint8Array[]): Buffer {
  let offset = start;
  for (const part of parts) {
    copyInto(target, offset, part);
    offset += part.length;
  }
  return target;
}

/**
 * Decodes a task. Its commands or queries are in a buffer that holds nothing else, and that is never reused. So a command
 * cannot change while a state machine holds it.
 */
export function unpackTask(packed: PackedTask, staging: StagingBuffer): ApplyTask | ReadTask {
  if (typeof packed !== 'number') return unflattenTask(packed[0], new Uint8Array(packed[1]));
  const length = staging.lengthAt(packed);
  const numbers = new Float64Array(staging.memory, packed, Math.floor(length / FIELD_BYTES));
  const fields: number[] = [];
  // `Math.trunc` changes no value. It lets V8 store small integers as such, and not as boxed floats.
  for (let at = 1; at <= numbers[0]!; at++) fields.push(Math.trunc(numbers[at]!));
  const headBytes = (1 + fields.length) * FIELD_BYTES;
  const bytes = new Uint8Array(new Uint8Array(staging.memory, packed + headBytes, length - headBytes));
  staging.release();
  return unflattenTask(fields, bytes);
}

const unflattenTask = (fields: readonly number[], bytes: Uint8Array): ApplyTask | ReadTask =>
  fields[0] === APPLY ? unflattenApply(fields, bytes) : unflattenRead(fields, bytes);

function unflattenApply(fields: readonly number[], bytes: Uint8Array): ApplyTask {
  const batches: PlacedBatch[] = [];
  for (let at = FIRST_FIELD; at < fields.length; ) {
    const firstIndex = fields[at++]!;
    const term = fields[at++]!;
    const timestampMillis = fields[at++]!;
    const count = fields[at++]!;
    const size = fields[at++]!;
    const wantsResults = fields[at++] === 1;
    const opens = fields[at++]!;
    const skips = fields[at++]!;
    const skipped = skips === 0 ? undefined : fields.slice(at, at + skips);
    at += skips;
    const sectionBytes = size === NONE ? null : size;
    let restored: PlacedBatch['restored'];
    let nodeMajor: number | undefined;
    if (sectionBytes === null) {
      const lastIndex = fields[at++]!;
      const holds = fields[at++] === 1;
      if (lastIndex !== NONE) restored = { lastIndex, holds };
      nodeMajor = fields[at++] || undefined;
    }
    batches.push({
      firstIndex,
      term,
      timestampMillis,
      count,
      sectionBytes,
      wantsResults,
      skipped,
      opens: opens === NONE ? undefined : opens,
      restored,
      nodeMajor,
    });
  }
  return { kind: 'apply', run: fields[1]!, batches, bytes };
}

function unflattenRead(fields: readonly number[], { buffer, byteOffset }: Uint8Array): ReadTask {
  let end = byteOffset;
  const queries = fields.slice(FIRST_FIELD + 1).map((length) => {
    end += length;
    return new Uint8Array(buffer, end - length, length);
  });
  return { kind: 'read', run: fields[1]!, minimumIndex: fields[FIRST_FIELD]!, queries };
}

/** `staging` must have allocated the outcome's `bytes`. */
export function flattenResults(outcome: ApplyOutcome, staging: StagingBuffer): FlatResults {
  const { bytes, stateHashes, thrown, reports, sectionBytes } = outcome;
  const flat: FlatResults = [staging.parcelOf(bytes), stateHashes, thrown.length === 0 ? null : thrown, reports];
  for (const size of sectionBytes) flat.push(size);
  return flat;
}

/** Returns the encoded results of each batch as a `Buffer`, or null for a batch without results. */
export function unflattenResults(flat: FlatResults, staging: StagingBuffer): (Uint8Array | null)[] {
  const { buffer, byteOffset } = staging.open(flat[0]);
  const sections: (Uint8Array | null)[] = [];
  let offset = byteOffset;
  for (let at = FIRST_SECTION; at < flat.length; at++) {
    const size = flat[at] as number | null;
    sections.push(size === null ? null : bufferView(buffer, offset, size));
    offset += size ?? 0;
  }
  return sections;
}
