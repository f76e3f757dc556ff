/**
 * The query for the names of logs that have changed. A worker answers it itself, since it is no part of the state.
 *
 *   changes: how the wanted names begin, a mark (u64 feed, u64 sequence), u32 milliseconds to wait.
 *     Answer: the next mark, u8 whether the names are complete, and names.
 */
import { ByteReader, ByteWriter } from '../../../service.ts';
import { NAME, NAME_OR_NOTHING } from './operations.ts';

export const CHANGES_QUERY = 64;

/** How far somebody has heard of changes. Only the worker that gave it out knows it, and only until it restarts. */
export interface Mark {
  readonly feed: number;
  readonly sequence: number;
}

/** A mark that no worker knows. */
export const NO_MARK: Mark = { feed: 0, sequence: 0 };

export interface ChangesQuery {
  readonly prefix: string;
  readonly mark: Mark;
  readonly waitMillis: number;
}

export interface Changes {
  readonly mark: Mark;
  /** Null if the worker cannot tell: any log may have changed. */
  readonly logs: readonly string[] | null;
}

export function encodeChangesQuery({ prefix, mark, waitMillis }: ChangesQuery): Uint8Array {
  const writer = new ByteWriter(256);
  writer.u8(CHANGES_QUERY);
  writer.ascii(prefix);
  writeMark(writer, mark);
  writer.u32(waitMillis);
  return writer.written();
}

export function decodeChangesQuery(query: Uint8Array): ChangesQuery {
  const reader = new ByteReader(query, 1);
  return { prefix: reader.ascii(NAME_OR_NOTHING), mark: readMark(reader), waitMillis: reader.u32() };
}

export function encodeChanges({ mark, logs }: Changes): Uint8Array {
  const writer = new ByteWriter(256);
  writeMark(writer, mark);
  writer.u8(Number(logs !== null));
  for (const log of logs ?? []) writer.ascii(log);
  return writer.written();
}

export function decodeChanges(answer: Uint8Array): Changes {
  const reader = new ByteReader(answer);
  const [mark, isComplete] = [readMark(reader), reader.flag()];
  const logs: string[] = [];
  while (reader.offset < answer.length) logs.push(reader.ascii(NAME));
  return { mark, logs: isComplete ? logs : null };
}

function writeMark(writer: ByteWriter, { feed, sequence }: Mark): void {
  writer.u64(feed);
  writer.u64(sequence);
}

const readMark = (reader: ByteReader): Mark => ({ feed: reader.u64(), sequence: reader.u64() });
