/** When a spare replaces a scribe, and when leadership moves into its zone: the waits, and what makes them begin anew. */
import assert from 'node:assert/strict';
import { describe, test } from 'node:test';
import { LeaderZone, type Successor } from '../../../src/core/worker/leader-zone.ts';
import { type Observation, Replacement } from '../../../src/core/worker/replacement.ts';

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
  hasAllWorkerAnswers: true,
  spareAddresses: [spare.address],
  spares: [spare],
  zoneOf: () => null,
};

/** The second at which a change is decided on, if a scribe must be dead for 100 s. `at` may leave a second out. */
function decidedAt(at: (second: number) => Partial<Observation> | null): [number, string] | null {
  const replacement = new Replacement(100_000);
  for (let second = 0; second < 400; second++) {
    const differences = at(second);
    const decision = differences && replacement.observe({ ...C_IS_DEAD, ...differences }, second * 1000);
    if (decision !== null && 'change' in decision) return [second, decision.kind];
  }
  return null;
}

describe('a replacement', () => {
  const once = (differences: Partial<Observation>) => decidedAt((second) => (second === 90 ? differences : {}));

  test('waits for the set time, which begins anew with a sign of life, a new term or a pause of the leader', () => {
    assert.deepEqual(once({}), [100, 'replace']);
    assert.deepEqual(once({ alive: new Set(['a', 'b', 'c']) }), [191, 'replace']);
    assert.deepEqual(
      decidedAt((second) => ({ term: second < 90 ? 2 : 4 })),
      [190, 'replace'],
    );
    assert.deepEqual(
      decidedAt((second) => (second > 10 && second < 120 ? null : {})),
      [220, 'replace'],
    );
  });

  test('waits for a minute in which the others and the spare are well, and no members change', () => {
    assert.deepEqual(once({ healthy: new Set(['a']) }), [151, 'replace']);
    assert.deepEqual(once({ spares: [] }), [151, 'replace']);
    assert.deepEqual(once({ configuration: { scribes: [a, b, c], outgoing: { scribes: [a, b] } } }), [151, 'replace']);
  });

  test('is never made without the word of all workers, or by a spare with the name of another scribe', () => {
    assert.equal(
      decidedAt(() => ({ hasAllWorkerAnswers: false })),
      null,
    );
    assert.equal(
      decidedAt(() => ({ spares: [{ ...spare, scribeId: 'a' }] })),
      null,
    );
  });

  test("is called off if the spare fails, but an operator's change is not", () => {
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

  test('waits longer after each transfer that did not last, and tries the workers in turn', () => {
    assert.equal(
      transfers(() => [fit]),
      'w2 at 5, w2 at 16, w2 at 37, w2 at 78',
    );
    assert.match(
      transfers(() => [fit, { ...fit, incarnation: 'w3' }]),
      /^w2 at 5, w3 at \d+, w2 at/,
    );
  });

  test('keeps leadership from a worker that is unsteady, elsewhere, or would pass it on', () => {
    assert.equal(
      transfers((second) => [{ ...fit, isFit: second % 5 !== 0 }]),
      '',
    );
    assert.equal(
      transfers(() => [{ ...fit, zone: 'z', leaderZone: 'z' }]),
      '',
    );
    assert.equal(
      transfers(() => [{ ...fit, leaderZone: 'y' }]),
      '',
    );
  });
});
