/**
 * Encodes the frequent messages between the worker and the state machine's thread: commands, queries and results. Each
 * message is a flat array of numbers plus one buffer, which is transferred to the other thread without a copy.
 * Structured cloning of the objects in tasks.ts would cost more than applying a small batch.
 */
import type { ApplyOutcome, ApplyTask, FlatResults, MachineBatch, PlacedBatch, ReadTask } from './tasks.ts';

/** An encoded `ApplyTask` or `ReadTask`. `bytes` holds the commands or queries, and `run` is the task's number. */
export type FlatTask = [bytes: ArrayBuffer, kind: number, run: number, ...fields: number[]];

const APPLY = 0;
const READ = 1;
/** The position in a `FlatTask` at which `fields` begin. */
const FIRST_FIELD = 3;
/** The position in `FlatResults` at which the sizes of the batches' results begin. */
const FIRST_SECTION = 4;
/** Encodes null or undefined in place of a number. */
const NONE = -1;

/**
 * Encodes batches as a task. The commands are copied into a new buffer, because transferring the log's own buffers
 * would detach them. The new buffer is never reused, so a command cannot change while a state machine holds it.
 */
export function flattenApply(run: number, batches: readonly MachineBatch[]): FlatTask {
  let size = 0;
  for (const { section } of batches) size += section?.length ?? 0;
  const bytes = Buffer.allocUnsafeSlow(size);
  const flat: FlatTask = [bytes.buffer, APPLY, run];
  let offset = 0;
  for (const batch of batches) {
    const { firstIndex, term, timestampMillis, count, section, wantsResults, skipped, opens, restored } = batch;
    flat.push(firstIndex, term, timestampMillis, count, section?.length ?? NONE, wantsResults ? 1 : 0);
    flat.push(opens ?? NONE, skipped?.length ?? 0);
    if (skipped !== undefined) for (const index of skipped) flat.push(index);
    if (section === null) {
      flat.push(restored?.lastIndex ?? NONE, restored?.holds === true ? 1 : 0, batch.nodeMajor ?? 0);
      continue;
    }
    bytes.set(section, offset);
    offset += section.length;
  }
  return flat;
}

/**
 * Encodes queries as a task. They are copied into one new buffer. A query may be a view of a much larger buffer, and
 * structured cloning would copy that whole buffer.
 */
export function flattenRead({ run, minimumIndex, queries }: ReadTask): FlatTask {
  let size = 0;
  for (const query of queries) size += query.length;
  const bytes = Buffer.allocUnsafeSlow(size);
  const flat: FlatTask = [bytes.buffer, READ, run, minimumIndex];
  let offset = 0;
  for (const query of queries) {
    bytes.set(query, offset);
    offset += query.length;
    flat.push(query.length);
  }
  return flat;
}

export const unflattenTask = (flat: FlatTask): ApplyTask | ReadTask =>
  flat[1] === APPLY ? unflattenApply(flat) : unflattenRead(flat);

function unflattenApply(flat: FlatTask): ApplyTask {
  const fields = flat as number[];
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
  return { kind: 'apply', run: flat[2], batches, bytes: new Uint8Array(flat[0]) };
}

function unflattenRead([buffer, , run, minimumIndex = 0, ...lengths]: FlatTask): ReadTask {
  let end = 0;
  const queries = lengths.map((length) => {
    end += length;
    return new Uint8Array(buffer, end - length, length);
  });
  return { kind: 'read', run, minimumIndex, queries };
}

export function flattenResults({ bytes, stateHashes, thrown, reports, sectionBytes }: ApplyOutcome): FlatResults {
  const flat: FlatResults = [bytes.buffer, stateHashes, thrown.length === 0 ? null : thrown, reports];
  for (const size of sectionBytes) flat.push(size);
  return flat;
}

/** Returns the encoded results of each batch as a `Buffer`, or null for a batch without results. */
export function unflattenResults(flat: FlatResults): (Uint8Array | null)[] {
  const sections: (Uint8Array | null)[] = [];
  let offset = 0;
  for (let at = FIRST_SECTION; at < flat.length; at++) {
    const size = flat[at] as number | null;
    sections.push(size === null ? null : Buffer.from(flat[0], offset, size));
    offset += size ?? 0;
  }
  return sections;
}
