/**
 * Tests when a spare replaces a dead scribe, and when leadership moves into the preferred zone. Each test feeds one
 * observation per second to the policy, and checks the second at which the policy acts.
 */
import assert from 'node:assert/strict';
import { describe, test } from 'node:test';
import { LeaderPlacement, type Placed, type Successor } from '../../../src/core/worker/leader-placement.ts';
import type { Observation } from '../../../src/core/worker/observation.ts';
import { Reconciler } from '../../../src/core/worker/reconciler.ts';

const scribe = (name: string) => ({ scribeId: name, storageUuid: name, address: `${name}:1` });
const a = scribe('a');
const b = scribe('b');
const c = scribe('c');
const spare = {
  ...scribe('spare'),
  peers: null,
  peerCount: null,
  isNewcomer: true,
  progress: 0,
  runsMillis: 0,
  canStore: true,
};
const C_IS_DEAD: Observation = {
  term: 2,
  configuration: { scribes: [a, b, c] },
  alive: new Set(['a', 'b']),
  healthy: new Set(['a', 'b']),
  isCommitted: true,
  hasAllWorkerAnswers: true,
  scribes: [spare],
  spareAddresses: [spare.address],
  zoneOf: () => null,
};

/**
 * Returns the second and the kind of the first change, where a scribe must be dead for 100 s. `at` gives each second's
 * differences from `C_IS_DEAD`, or null for no observation.
 */
function decidedAt(at: (second: number) => Partial<Observation> | null): [number, string] | null {
  const reconciler = new Reconciler(100_000);
  for (let second = 0; second < 400; second++) {
    const differences = at(second);
    const decision = differences && reconciler.observe({ ...C_IS_DEAD, ...differences }, second * 1000);
    if (decision !== null && 'change' in decision) return [second, decision.kind];
  }
  return null;
}

describe('the replacement of a dead scribe', () => {
  const once = (differences: Partial<Observation>) => decidedAt((second) => (second === 90 ? differences : {}));

  test('happens when the scribe has been dead for the set time', () => {
    assert.deepEqual(once({}), [100, 'replace']);
  });

  test('restarts its wait after a sign of life', () => {
    assert.deepEqual(once({ alive: new Set(['a', 'b', 'c']) }), [191, 'replace']);
  });

  test('restarts its wait in a new term', () => {
    assert.deepEqual(
      decidedAt((second) => ({ term: second < 90 ? 2 : 4 })),
      [190, 'replace'],
    );
  });

  test('restarts its wait after a pause of the leader', () => {
    assert.deepEqual(
      decidedAt((second) => (second > 10 && second < 120 ? null : {})),
      [220, 'replace'],
    );
  });

  test('waits for a minute of healthy scribes, an available spare and stable membership', () => {
    assert.deepEqual(once({ healthy: new Set(['a']) }), [151, 'replace']);
    assert.deepEqual(once({ scribes: [] }), [151, 'replace']);
    assert.deepEqual(once({ configuration: { scribes: [a, b, c], outgoing: { scribes: [a, b] } } }), [151, 'replace']);
  });

  test('never happens unless all workers have answered', () => {
    assert.equal(
      decidedAt(() => ({ hasAllWorkerAnswers: false })),
      null,
    );
  });

  test('never uses a spare that has the name of another scribe', () => {
    assert.equal(
      decidedAt(() => ({ scribes: [{ ...spare, scribeId: 'a' }] })),
      null,
    );
  });

  test('is undone when the spare fails, unless an operator started the change', () => {
    const configuration = { scribes: [a, b, c], target: { scribes: [a, b, spare] } };
    const alive = new Set(['a', 'b', 'spare']);
    assert.equal(
      decidedAt((progress) => ({ configuration, alive, scribes: [{ ...spare, progress }] })),
      null,
    );
    assert.deepEqual(
      decidedAt(() => ({ configuration, scribes: [] })),
      [30, 'undo'],
    );
    assert.equal(
      decidedAt(() => ({ configuration, scribes: [], spareAddresses: [] })),
      null,
    );
  });
});

describe('a leader outside its zone', () => {
  const fit: Successor = { incarnation: 'w2', address: 'w2:1', zone: 'x', leaderZone: 'x', isFit: true };
  function transfers(followersAt: (second: number) => readonly Successor[]): string {
    const preference = new LeaderPlacement({ address: 'w1:1', zone: 'y', leaderZone: 'x' });
    return Array.from({ length: 100 }, (_, second) => {
      const chosen = preference.observe(followersAt(second), second * 1000);
      return chosen === null ? [] : `${chosen} at ${second}`;
    })
      .flat()
      .join(', ');
  }

  test('waits longer after each transfer that did not last', () => {
    assert.equal(
      transfers(() => [fit]),
      'w2 at 5, w2 at 16, w2 at 37, w2 at 78',
    );
  });

  test('tries the suitable workers in turn', () => {
    assert.match(
      transfers(() => [fit, { ...fit, incarnation: 'w3' }]),
      /^w2 at 5, w3 at \d+, w2 at/,
    );
  });

  test('does not transfer to a worker that is only intermittently fit', () => {
    assert.equal(
      transfers((second) => [{ ...fit, isFit: second % 5 !== 0 }]),
      '',
    );
  });

  test('does not transfer to a worker in another zone', () => {
    assert.equal(
      transfers(() => [{ ...fit, zone: 'z', leaderZone: 'z' }]),
      '',
    );
  });

  test('does not transfer to a worker that prefers another zone and would pass leadership on', () => {
    assert.equal(
      transfers(() => [{ ...fit, leaderZone: 'y' }]),
      '',
    );
  });
});

describe('R37: the leaders of six shards', () => {
  /**
   * Runs the shards, which all begin at worker `a`. `runningAt` gives the workers of each second, as letters. Returns
   * the leader of each shard at the end, and the number of transfers.
   */
  function spread(seconds: number, runningAt: (second: number) => string, placedAs = (_: string): Placed => ({})) {
    let transfers = 0;
    const leaders = [1, 2, 3, 4, 5, 6].map((shard) => {
      const placements = new Map<string, LeaderPlacement>();
      let leader = 'a';
      for (let second = 0; second < seconds; second++) {
        const running = [...runningAt(second)];
        for (const name of placements.keys()) if (!running.includes(name)) placements.delete(name);
        if (!running.includes(leader)) leader = running[0]!;
        const placement =
          placements.get(leader) ?? new LeaderPlacement({ address: leader, ...placedAs(leader) }, shard);
        placements.set(leader, placement);
        const others = running.filter((name) => name !== leader);
        const followers = others.map((name) => ({ incarnation: name, address: name, isFit: true, ...placedAs(name) }));
        const chosen = placement.observe(followers, second * 1000);
        if (chosen === null) continue;
        placement.forgetWorkers();
        leader = chosen;
        transfers++;
      }
      return leader;
    });
    return `${leaders.join('')} after ${transfers} transfers`;
  }

  test('spread over the workers in turn, and then stay', () => {
    assert.equal(
      spread(4000, () => 'cab'),
      'bcabca after 4 transfers',
    );
  });

  test('return to a worker after its restart, and the leaders on other workers stay meanwhile', () => {
    const runningAt = (second: number) => (second >= 100 && second < 130 ? 'ab' : 'abc');
    assert.equal(spread(129, runningAt), 'baabba after 5 transfers');
    assert.equal(spread(300, runningAt), 'bcabca after 7 transfers');
  });

  test('spread over the other workers if one stays away', () => {
    assert.match(
      spread(300, (second) => (second < 100 ? 'abc' : 'ab')),
      /^bababa /,
    );
  });

  test('spread within the preferred zone, or over all workers if none is there', () => {
    const placedAs = (name: string) => ({ zone: 'bc'.includes(name) ? 'x' : 'y', leaderZone: 'x' });
    assert.equal(
      spread(300, () => 'abcd', placedAs),
      'cbcbcb after 6 transfers',
    );
    assert.equal(
      spread(300, () => 'ad', placedAs),
      'dadada after 3 transfers',
    );
  });

  test('do not go back and forth between workers that prefer different zones', () => {
    const placedAs = (name: string) => ({ zone: name, leaderZone: name === 'c' ? 'a' : name });
    assert.equal(
      spread(4000, () => 'abc', placedAs),
      'aaaaaa after 0 transfers',
    );
  });
});
