/**
 * Tests the simulator's own checks. Each test builds a small history by hand, and expects the check to accept it or to
 * name the invariant that it breaks.
 */
import assert from 'node:assert/strict';
import { describe, test } from 'node:test';
import type { Persist } from '../../src/core/effects.ts';
import type { Batch } from '../../src/core/types.ts';
import { Disk, Image } from './disk.ts';
import { Ghost } from './ghost.ts';
import { type LogNode, LogTree } from './log-tree.ts';
import { Operations } from './operations.ts';
import { Rules } from './rules.ts';
import { Violation } from './violation.ts';

let built = 0;
const batch = (firstIndex: number, term: number, count = 1): Batch => ({
  kind: 'command',
  term,
  firstIndex,
  count,
  timestampMillis: firstIndex,
  bytes: Uint8Array.of(++built),
});

const configuration = { scribes: ['a', 'b', 'c'].map((id) => ({ scribeId: id, storageUuid: id, address: `${id}:1` })) };
const known = [configuration];

/** Asserts that `run` violates the named invariant. */
const breaks = (invariant: string, run: () => void): void => {
  assert.throws(run, (error) => error instanceof Violation && error.invariant === invariant, invariant);
};

/** A tree with one batch at entry 1 of term 1. */
const planted = (): { tree: LogTree; first: LogNode } => {
  const tree = new LogTree();
  return { tree, first: tree.grow({ ...batch(1, 1), configuration }, null, []) };
};

describe('log tree', () => {
  /** A tree whose second batch holds entries 2 to 4 of term 1. */
  const twoBatches = (): { tree: LogTree; first: LogNode; second: LogNode } => {
    const { tree, first } = planted();
    return { tree, first, second: tree.grow(batch(2, 1, 3), first, [7, 8, 9]) };
  };

  test('a batch is found by its last entry and by an equal copy', () => {
    const { tree, second } = twoBatches();
    assert.equal(tree.endingAt({ index: 4, term: 1 }), second);
    assert.equal(tree.find({ ...second.batch }, 'here'), second);
  });

  test('a second batch at the same index and term is a violation', () => {
    const { tree, first } = twoBatches();
    breaks('log-matching', () => tree.grow(batch(2, 1), first, []));
  });

  test('a batch that leaves a gap after its predecessor is a violation', () => {
    const { tree, second } = twoBatches();
    breaks('log-dense', () => tree.grow(batch(9, 2), second, []));
  });

  test('a batch with a lower term than its predecessor is a violation', () => {
    const { tree, first } = twoBatches();
    breaks('term-falls', () => tree.grow(batch(2, 0), first, []));
  });

  test('a batch with an earlier timestamp than its predecessor is a violation', () => {
    const { tree, second } = twoBatches();
    breaks('logged-clock-goes-back', () => tree.grow({ ...batch(5, 1), timestampMillis: 1 }, second, []));
  });

  test('a batch that no leader has built is a violation', () => {
    const { tree } = twoBatches();
    breaks('invented-batch', () => tree.find(batch(5, 1), 'here'));
  });

  test('a copy of a batch with different bytes is a violation', () => {
    const { tree, second } = twoBatches();
    breaks('log-matching', () => tree.find({ ...second.batch, bytes: Uint8Array.of(99) }, 'here'));
  });
});

describe('disk image', () => {
  const image = (): { tree: LogTree; first: LogNode; image: Image } => {
    const { tree, first } = planted();
    return { tree, first, image: new Image({ term: 1, votedFor: null }, [first], { index: 0, term: 0 }) };
  };
  const append = (node: LogNode): { number: number; persist: Persist; node: LogNode } => ({
    number: 1,
    persist: { kind: 'append', batch: node.batch },
    node,
  });

  /** An image that holds only entry 1, and the two batches that follow it. `later` has a term above the image's. */
  const imageAndBatches = (): { disk: Image; first: LogNode; second: LogNode; later: LogNode } => {
    const { tree, first, image: disk } = image();
    const second = tree.grow(batch(2, 1, 2), first, []);
    return { disk, first, second, later: tree.grow(batch(4, 2), second, []) };
  };

  test('S48: an append that does not follow the tail is a violation', () => {
    const { disk, later } = imageAndBatches();
    breaks('log-matching', () => disk.replay(append(later)));
  });

  test("S48: an append of a term above the disk's own is a violation", () => {
    const { disk, second, later } = imageAndBatches();
    disk.replay(append(second));
    breaks('entry-above-term', () => disk.replay(append(later)));
  });

  test('S48: a truncation may begin only at the start of a batch', () => {
    const { disk, first, second } = imageAndBatches();
    disk.replay(append(second));
    breaks('truncation-inside-batch', () =>
      disk.replay({ number: 2, persist: { kind: 'truncateSuffix', from: 3 }, node: null }),
    );
    disk.replay({ number: 2, persist: { kind: 'truncateSuffix', from: 2 }, node: null });
    assert.equal(disk.tip, first);
  });

  test('S48: a hard state with a lower term is a violation', () => {
    const { disk } = imageAndBatches();
    breaks('term-goes-back', () =>
      disk.replay({ number: 3, persist: { kind: 'hardState', hardState: { term: 0, votedFor: null } }, node: null }),
    );
  });

  test('S23: recovery finds the image and only those pending records whose write has completed', () => {
    const { tree, first, image: kept } = image();
    const disk = new Disk(kept);
    const second = tree.grow(batch(2, 1), first, []);
    const third = tree.grow(batch(3, 1), second, []);
    disk.pending.push({ ...append(second), number: 1 }, { ...append(third), number: 2 });
    const seen: (LogNode | null)[] = [];
    assert.equal(
      disk.complete(1, ({ node }) => seen.push(node)),
      1,
    );
    assert.deepEqual([seen, disk.image.tip, disk.pending.length], [[second], second, 1]);
    const start = disk.image.recover('a', 'uuid');
    assert.deepEqual([start.tail, start.termRuns], [{ index: 2, term: 1 }, [{ term: 1, firstIndex: 1 }]]);
  });
});

/** Scribes a and b, whose logs end at `tip`, vote for a worker, which then leads. */
const elect = (rules: Rules, term: number, incarnation: string, tip: LogNode): void => {
  for (const scribe of ['a', 'b']) rules.granted(scribe, term, incarnation, tip);
  rules.elected(term, incarnation, tip, known);
};

describe('ghost', () => {
  test('R11: figure 8: an old entry on a majority is not chosen until an entry of the newer term is', () => {
    const { tree, first } = planted();
    const ghost = new Ghost(first);
    const rules = new Rules(ghost);
    const old = tree.grow(batch(2, 2), first, []);
    const rival = tree.grow(batch(2, 3), first, []);
    rules.accepted('a', old);
    assert.equal(ghost.tip, first);
    // A leader of term 4 copies `old` to b. The term of b is 4 by then, so the copy is not an acceptance in term 2.
    const own = tree.grow(batch(3, 4), old, []);
    rules.accepted('a', own);
    assert.equal(ghost.tip, first);
    breaks('commit-not-chosen', () => rules.committed(2, () => 'leader'));
    rules.accepted('b', own);
    assert.deepEqual(ghost.nodes, [first, old, own]);
    rules.committedEntry(2, 2, () => 'leader');
    breaks('commit-not-chosen', () => rules.committedEntry(2, 3, () => 'leader'));
    rules.accepted('b', rival);
    breaks('committed-entry-lost', () => rules.accepted('c', rival));
  });

  /** Rules under which the worker 'one' has been elected in term 2. */
  const withLeader = (): { tree: LogTree; first: LogNode; rules: Rules } => {
    const { tree, first } = planted();
    const rules = new Rules(new Ghost(first));
    elect(rules, 2, 'one', first);
    return { tree, first, rules };
  };

  /** Like `withLeader`, and a majority has accepted entry 2 of that leader. */
  const withChosenEntry = (): { tree: LogTree; first: LogNode; rules: Rules; chosen: LogNode } => {
    const { tree, first, rules } = withLeader();
    const chosen = tree.grow(batch(2, 2), first, []);
    rules.accepted('a', chosen);
    rules.accepted('b', chosen);
    return { tree, first, rules, chosen };
  };

  test('P13: a second leader in a term is a violation', () => {
    const { first, rules } = withLeader();
    breaks('one-leader-per-term', () => rules.elected(2, 'two', first, known));
    breaks('one-leader-per-term', () => rules.leads(2, 'two'));
  });

  test('P13: a scribe may repeat its vote in a term, but may not vote for a second worker', () => {
    const { first, rules } = withLeader();
    rules.granted('a', 3, 'one', first);
    rules.granted('a', 3, 'one', first);
    breaks('two-votes-in-a-term', () => rules.granted('a', 3, 'two', first));
  });

  test('P13: a new leader must hold every entry that was chosen before its term', () => {
    const { first, rules, chosen } = withChosenEntry();
    breaks('leader-lacks-committed', () => rules.elected(4, 'two', first, known));
    for (const scribe of ['a', 'b']) rules.granted(scribe, 5, 'two', chosen);
    breaks('leader-lacks-committed', () => rules.elected(5, 'two', first, known));
    elect(rules, 6, 'two', chosen);
  });

  test("P13: a vote does not count if the scribe's log is ahead of the leader's", () => {
    const { tree, rules, chosen } = withChosenEntry();
    elect(rules, 6, 'two', chosen);
    const longer = tree.grow(batch(3, 6), chosen, []);
    for (const scribe of ['a', 'b']) rules.granted(scribe, 7, 'two', longer);
    breaks('leader-without-votes', () => rules.elected(7, 'two', chosen, known));
  });

  test('an entry that is chosen late is still required of the leaders that were elected meanwhile', () => {
    const { tree, first } = planted();
    const rules = new Rules(new Ghost(first));
    const chosen = tree.grow(batch(2, 2), first, []);
    rules.accepted('a', chosen);
    elect(rules, 3, 'two', first);
    breaks('leader-lacks-committed', () => rules.accepted('b', chosen));
  });
});

describe('operations', () => {
  const ignore = (): void => {};

  test('P17 P18: an operation must come after every operation that had finished before it began', () => {
    const operations = new Operations();
    const write = operations.begin('write', ignore);
    const early = operations.begin('read', ignore);
    operations.executedAt(write, 5);
    const late = operations.begin('read', ignore);
    operations.executedAt(early, 4); // This read overlapped the write, so it need not see the write.
    breaks('stale-read', () => operations.executedAt(late, 4));
    operations.executedAt(late, 7);
    breaks('stale-read', () => operations.executedAt(operations.begin('read', ignore), 6));
    breaks('write-in-the-past', () => operations.executedAt(operations.begin('write', ignore), 7));
  });

  /**
   * Returns the final check of a run. `end` performs the run's operations, and returns the commands that the committed
   * log holds from index 2 on.
   */
  const checkOf = (end: (operations: Operations) => readonly number[]): (() => void) => {
    const { tree, first } = planted();
    const operations = new Operations();
    const commands = end(operations);
    const tip = tree.endingAt({ index: 1, term: 1 }) ?? null;
    const node = { ...first, firstIndex: 2, lastIndex: 1 + commands.length, previous: tip, commands };
    return () => operations.check([first, node]);
  };
  /** Performs a write that is acknowledged at `index`, and returns its command. */
  const finished = (operations: Operations, index: number): number => {
    const operation = operations.begin('write', ignore);
    operations.executedAt(operation, index);
    return operation.number;
  };
  /** Performs a write that is refused, and returns its command. */
  const refused = (operations: Operations): number => {
    const operation = operations.begin('write', ignore);
    operations.refuse(operation);
    return operation.number;
  };

  test('acknowledged writes that are in the log at their indexes pass the check', () => {
    checkOf((operations) => [finished(operations, 2), finished(operations, 3)])();
  });

  test('an acknowledged write that is missing from the log is a violation', () => {
    breaks(
      'acknowledged-lost',
      checkOf((operations) => [finished(operations, 2)].slice(1)),
    );
  });

  test('an acknowledged write that is in the log at another index is a violation', () => {
    breaks(
      'acknowledged-lost',
      checkOf((operations) => [finished(operations, 3)]),
    );
  });

  test('a write that is in the log twice is a violation', () => {
    breaks(
      'executed-twice',
      checkOf((operations) => [finished(operations, 2), 0]),
    );
  });

  test('a refused write that is in the log is a violation', () => {
    breaks(
      'refused-executed',
      checkOf((operations) => [refused(operations)]),
    );
  });

  test('a refused write that is not in the log passes the check', () => {
    checkOf((operations) => [refused(operations)].slice(1))();
  });
});
