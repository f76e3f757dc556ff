/**
 * Every batch that any leader has built, each as a child of the batch that it follows. Raft's Log Matching property
 * says that an index and a term identify one node of this tree, so that all logs with that entry have the same history.
 * A node is added only when a leader appends. A batch that is seen anywhere else must already be in the tree.
 */
import type { Batch, Configuration, EntryId } from '../../src/core/types.ts';
import { demand } from './violation.ts';

/** The command of a filler entry, which only makes a batch longer. No client waits for it. */
export const SYNTHETIC = -1;
/** Commands from this number on belong to calls that are sent again: they may be in the log several times. */
export const NUMBERED = 1_000_000_000;

export interface LogNode {
  readonly batch: Batch;
  readonly term: number;
  readonly firstIndex: number;
  readonly lastIndex: number;
  readonly previous: LogNode | null;
  /** Numbers of the clients' commands inside, or `SYNTHETIC`; empty for no-ops and configurations. */
  readonly commands: readonly number[];
  /** The newest configuration of the log up to and including this node. */
  readonly configured: LogNode | null;
}

export const describeId = ({ index, term }: EntryId): string => `${index}@${term}`;

export const idOf = (node: LogNode | null): EntryId =>
  node === null ? { index: 0, term: 0 } : { index: node.lastIndex, term: node.term };

/** By term first, then by index (Raft §5.4.1). */
export const notBehind = (left: EntryId, right: EntryId): boolean =>
  left.term > right.term || (left.term === right.term && left.index >= right.index);

/** Terms are spread, so they are large; no simulated log has two million entries. */
const position = (index: number, term: number): number => index * 2 ** 32 + term;

export class LogTree {
  /** By last index and term. */
  readonly #ends = new Map<number, LogNode>();
  /** By first index and term. */
  readonly #starts = new Map<number, LogNode>();

  /** A leader appended this batch after `previous`. */
  grow(batch: Batch, previous: LogNode | null, commands: readonly number[]): LogNode {
    const { term, firstIndex, count } = batch;
    const lastIndex = firstIndex + count - 1;
    const fields = { batch, term, firstIndex, lastIndex, previous, commands };
    const node: LogNode & { configured: LogNode | null } = { ...fields, configured: previous?.configured ?? null };
    if (batch.configuration !== undefined) node.configured = node;
    const under = idOf(previous);
    demand(
      firstIndex === under.index + 1,
      'log-dense',
      () => `${describeId({ index: firstIndex, term })} after ${describeId(under)}`,
    );
    demand(term >= under.term, 'term-falls', () => `term ${term} after ${describeId(under)}`);
    demand(
      previous === null || batch.timestampMillis >= previous.batch.timestampMillis,
      'logged-clock-goes-back',
      () => `at ${describeId(idOf(node))}`,
    );
    const other = this.#starts.get(position(firstIndex, term));
    demand(other === undefined, 'log-matching', () => `two batches at ${describeId({ index: firstIndex, term })}`);
    this.#starts.set(position(firstIndex, term), node);
    this.#ends.set(position(node.lastIndex, term), node);
    return node;
  }

  /** Returns the node of a batch that was seen `where`. The batch must equal the batch that a leader built. */
  find(batch: Batch, where: string): LogNode {
    const node = this.#starts.get(position(batch.firstIndex, batch.term));
    const name = (): string => `${describeId({ index: batch.firstIndex, term: batch.term })} ${where}`;
    demand(node !== undefined, 'invented-batch', name);
    const made = node.batch;
    const same =
      made.kind === batch.kind && made.count === batch.count && Buffer.compare(made.bytes, batch.bytes) === 0;
    demand(same, 'log-matching', name);
    return node;
  }

  /** Returns the node that ends at the entry: null for the empty log, and undefined if no leader has built it. */
  endingAt(id: EntryId): LogNode | null | undefined {
    return id.index === 0 && id.term === 0 ? null : this.#ends.get(position(id.index, id.term));
  }
}

/** The configurations that some leader's log, which ends at `tip`, has had in force since it held `node`. */
export function configurationsSince(node: LogNode, tip: LogNode): readonly Configuration[] {
  const found: Configuration[] = [];
  let at = tip.configured;
  while (at !== null && at.batch.configuration !== undefined) {
    found.push(at.batch.configuration);
    if (at.lastIndex <= node.lastIndex) break;
    at = at.previous?.configured ?? null;
  }
  return found;
}

/** The node of `tip`'s log that covers `index`, walking down from the tip; null when the log is shorter. */
export function covering(tip: LogNode | null, index: number): LogNode | null {
  let node = tip;
  if (node === null || index > node.lastIndex || index < 1) return null;
  while (node !== null && node.firstIndex > index) node = node.previous;
  return node;
}

/** Whether `node` is on the way from `tip` down to the first entry. */
export const isBelow = (node: LogNode, tip: LogNode | null): boolean => covering(tip, node.lastIndex) === node;
