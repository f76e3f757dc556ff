/** Binary format of the query for the readers that hold a named log (../state/holds.ts explains holds). */
import * as codec from '../../../wire/codec.ts';
import { NAME_FIELD } from './names.ts';
import { QUERY } from './queries.ts';

const { choice, repeated, struct, tagged, u64 } = codec;

/** A durable reader of a log. Trims and retention keep the records that it has yet to read. */
export interface LogReader {
  /** A consumer group or a cursor. A delivery to another machine has a cursor whose name begins with `delivery:`. */
  readonly kind: 'group' | 'cursor';
  /** The name of the group or of the cursor. */
  readonly name: string;
  /**
   * The log that has the group or the cursor. It is another log than the one that is held if a cursor is kept with
   * the reader's output, or if a group is retrying its dead letters.
   */
  readonly log: string;
  /** The reader needs the records after this index. */
  readonly position: number;
}

/** The answer lists at most this many readers, the slowest first. */
export const MAX_LISTED_READERS = 1000;

export const READERS_QUERY = tagged(QUERY.readers, NAME_FIELD);
export const READER: codec.Codec<LogReader> = struct({
  kind: choice(['group', 'cursor'] as const),
  name: NAME_FIELD,
  log: NAME_FIELD,
  position: u64,
});
export const READERS = repeated(READER);
