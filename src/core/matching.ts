/**
 * Compares the batches of a leader's append with a follower's log, and says what to truncate and what to append
 * (Raft §5.3, AppendEntries steps 2–4). Scribes and learners both use it. It does not change the log.
 */
import { assert } from './assert.ts';
import type { TermMap } from './term-map.ts';
import { type Batch, type EntryId, type Index, lastIndex } from './types.ts';

export type Match =
  /** The log does not contain the entry `prev`. The sender should try again from `hint` (R18). */
  | { readonly kind: 'conflict'; readonly hint: EntryId }
  /**
   * The follower truncates its log from `truncateFrom` on, unless that is null, and appends `fresh`. Its log then
   * equals the leader's up to the index `through`.
   */
  | {
      readonly kind: 'match';
      readonly truncateFrom: Index | null;
      readonly fresh: readonly Batch[];
      readonly through: Index;
    };

/**
 * Compares `batches`, which follow the entry `prev` in the leader's log, with the follower's `log`. The follower's log
 * is truncated only at an entry whose term differs from the leader's (R12). Entries that merely lie beyond `batches`
 * stay, because this append may be an old, delayed one, and the follower may since have acknowledged those entries.
 */
export function matchBatches(log: TermMap, prev: EntryId, batches: readonly Batch[]): Match {
  const through = batches.length === 0 ? prev.index : lastIndex(batches[batches.length - 1] as Batch);
  if (prev.index >= log.base.index && !log.holds(prev)) return { kind: 'conflict', hint: log.hintFor(prev) };
  for (const [position, batch] of batches.entries()) {
    if (lastIndex(batch) <= log.base.index) continue; // compacted away, so committed: the leader has the same entries
    const term = log.termAt(batch.firstIndex);
    if (term === batch.term) continue; // same index and term: same batch, as a term has only one leader
    // Terms never decrease in a leader's log. If this batch would make them decrease, ignore the whole append.
    if (!follows(log, batch)) return { kind: 'match', truncateFrom: null, fresh: [], through: prev.index };
    assert(batch.firstIndex > log.base.index, 'new entries lie after the start of the log');
    assert(batch.firstIndex <= log.tail.index + 1, 'new entries leave no gap in the log');
    return {
      kind: 'match',
      truncateFrom: term === undefined ? null : batch.firstIndex,
      fresh: batches.slice(position),
      through,
    };
  }
  return { kind: 'match', truncateFrom: null, fresh: [], through };
}

/** True if the log has an entry just before the batch, and the term of that entry is not higher than the batch's. */
function follows(log: TermMap, { firstIndex, term }: Batch): boolean {
  const before = log.termAt(firstIndex - 1);
  return before !== undefined && before <= term;
}
