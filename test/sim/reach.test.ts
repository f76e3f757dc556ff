/**
 * Checks that the simulator's runs reach the situations for which they exist. Otherwise search.test.ts could pass
 * because nothing happens in it. The seeds are fixed, so that no count here depends on luck.
 */
import assert from 'node:assert/strict';
import { before, describe, test } from 'node:test';
import { Rotation } from '../harness/rotation.ts';
import { STAGES } from './faults.ts';
import { FAULT_KINDS } from './plan.ts';
import { checkSeeds } from './report.ts';
import type { RunKind, RunResult } from './run.ts';

/** The runs of one kind with the seeds from 1 to `count`. They are made before the tests of the enclosing suite. */
class Runs {
  readonly count: number;
  results: readonly RunResult[] = [];

  constructor(kind: RunKind, count: number) {
    this.count = count;
    before(() => {
      this.results = checkSeeds(new Rotation().seeds(count), kind);
    });
  }

  /** Fails unless the runs have more of `what` than `average` in each run. */
  assertAbove(average: number, what: string, of: (result: RunResult) => number | undefined): void {
    const total = this.results.reduce((sum, result) => sum + (of(result) ?? 0), 0);
    assert.ok(total > average * this.count, `${what}: only ${total} in ${this.count} runs`);
  }

  /** Fails unless the runs take each of the branches more often than `average` in each run. */
  assertReach(branches: readonly string[], average = 0): void {
    for (const branch of branches) this.assertAbove(average, branch, ({ reached }) => reached.get(branch));
  }

  assertServeClients(): void {
    this.assertAbove(50, 'executed operations', ({ executed }) => executed);
  }
}

/** Important branches that a cluster without faults does not take. */
const RARE = [
  'crash with writes in flight',
  'append conflict',
  'scribe truncates',
  'worker truncates',
  'worker sends fetch',
  'worker sends read',
  'scribe fetches',
  'read conflict',
  'read unable',
  'vote leader-live',
  'vote already-voted',
  'vote log-behind',
  'vote stale-term',
  'wall clock jumps',
  'append not stored',
  'unheard for want of room',
  'record waits for room',
  'start refused for want of room',
];

describe('runs with random faults', () => {
  const runs = new Runs('faults', 1000);

  test('inject every kind of fault many times', () => {
    for (const kind of FAULT_KINDS) runs.assertAbove(1 / 4, kind, ({ faults }) => faults.get(kind));
  });

  test('inject every kind of fault at every stage of the protocol', () => {
    for (const place of FAULT_KINDS.flatMap((kind) => STAGES.map((stage) => `${kind} while ${stage}`)))
      runs.assertAbove(0, place, ({ atlas }) => atlas.get(place));
  });

  test('include some without any fault', () =>
    runs.assertAbove(1 / 20, 'runs without faults', ({ faults }) => Number(faults.size === 0)));

  test('elect many leaders', () => runs.assertAbove(3, 'elections', ({ elections }) => elections));

  test('serve clients', () => runs.assertServeClients());

  test('reach every rare branch', () => runs.assertReach(RARE));
});

describe('runs with changing members', () => {
  const runs = new Runs('members', 150);

  test('add, remove and replace scribes, and change quorums, many times', () => {
    for (const kind of ['add', 'remove', 'replace']) runs.assertAbove(1 / 2, kind, ({ changes }) => changes.get(kind));
    runs.assertAbove(1 / 5, 'quorums', ({ changes }) => changes.get('quorums'));
  });

  test('include changes that are refused', () => runs.assertReach(['change refused'], 1 / 20));

  test('crash leaders during a change', () =>
    runs.assertAbove(1, 'crashes', ({ faults }) => faults.get('crash-in-change')));

  test('reach the rare branches of a change', () =>
    runs.assertReach(['disk lost', 'vote storage', 'change unknown', 'scribe fetches'], 1 / 10));

  test('serve clients', () => runs.assertServeClients());
});

describe('runs with leadership transfers', () => {
  const runs = new Runs('transfers', 60);

  test('meet every outcome of a transfer', () =>
    runs.assertReach(['transfer done', 'transfer kept', 'transfer refused'], 1 / 4));
});

describe('runs with leases', () => {
  const runs = new Runs('leases', 60);

  test('serve clients', () => runs.assertServeClients());
});

describe('runs with snapshots', () => {
  const runs = new Runs('snapshots', 100);

  test('reach the rare branches of a snapshot', () =>
    runs.assertReach([
      'snapshot beyond the log',
      'worker starts from a snapshot',
      'worker needs a newer snapshot',
      'read gone',
    ]));
});

describe('runs with rotting disks', () => {
  const runs = new Runs('rot', 50);

  test('start scribes that cannot read their configuration', () => runs.assertReach(['scribe unsure'], 1 / 10));

  test('damage batches, find the damage, report it to readers and repair it', () =>
    runs.assertReach(['batch rots', 'damage found', 'damage repaired', 'read unknown'], 1));
});

describe('runs with an entry that no disk can read', () => {
  const runs = new Runs('halt', 25);

  // A cluster with a single scribe has no other copy to repair.
  test('mostly repair other copies', () =>
    runs.assertAbove(1 / 2, 'runs with a repair', ({ reached }) => Number(reached.has('damage repaired'))));
});

describe('runs with repeated calls', () => {
  const runs = new Runs('repeats', 25);

  test('answer calls twice', () => runs.assertReach(['call is answered twice'], 1 / 2));
});

describe('long runs', () => {
  const runs = new Runs('long', 10);

  test('last about half an hour each', () =>
    runs.assertAbove(86_400_000 / 50, 'simulated milliseconds', ({ simulatedMillis }) => simulatedMillis));
});
