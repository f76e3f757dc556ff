/**
 * Tests when a spare replaces a dead scribe, and when leadership moves into the preferred zone. Each test feeds one
 * observation per second to the policy, and checks the second at which the policy acts.
 */
import assert from 'node:assert/strict';
import { describe, test } from 'node:test';
import { LeaderZone, type Successor } from '../../../src/core/worker/leader-zone.ts';
import type { Observation } from '../../../src/core/worker/observation.ts';
import { Reconciler } from '../../../src/core/worker/reconciler.ts';

const scribe = (name: string) => ({ scribeId: name, storageUuid: name, address: `${name}:1` });
const a = scribe('a');
const b = scribe('b');
const c = scribe('c');
const spare = scribe('spare');
const C_IS_DEAD: Observation = {
  term: 2,
  configuration: { scribes: [a, b, c] },
  alive: new Set(['a', 'b']),
  healthy: new Set(['a', 'b']),
  isCommitted: true,
  hasAllWorkerAnswers: true,
  scribes: [],
  workerLists: [],
  newcomers: [],
  spareAddresses: [spare.address],
  spares: [spare],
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
    assert.deepEqual(once({ spares: [] }), [151, 'replace']);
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
      decidedAt(() => ({ spares: [{ ...spare, scribeId: 'a' }] })),
      null,
    );
  });

  test('is undone when the spare fails, unless an operator started the change', () => {
    const configuration = { scribes: [a, b, c], target: { scribes: [a, b, spare] } };
    assert.equal(
      decidedAt(() => ({ configuration })),
      null,
    );
    assert.deepEqual(
      decidedAt(() => ({ configuration, spares: [] })),
      [60, 'undo'],
    );
    assert.equal(
      decidedAt(() => ({ configuration, spares: [], spareAddresses: [] })),
      null,
    );
  });
});

describe('a leader outside its zone', () => {
  const fit: Successor = { incarnation: 'w2', zone: 'x', leaderZone: 'x', isFit: true };
  function transfers(followersAt: (second: number) => readonly Successor[]): string {
    const preference = new LeaderZone({ zone: 'y', leaderZone: 'x' });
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
