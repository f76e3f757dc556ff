/**
 * Tests that the reductions of the search are sound. In settings that are small enough to explore without a reduction,
 * the search must find the same views with and without it. A view is the part of a state that the invariants read.
 * Acknowledgements are left out of the comparison, because a reduced search may have sent more of them.
 */
import assert from 'node:assert/strict';
import { describe, test } from 'node:test';
import { loadOpened } from '../sim/mutants/patched-core.ts';
import type { Cast } from './names.ts';
import { explore } from './scope.ts';
import type { Bounds } from './setting.ts';

const FEW: Bounds = { term: 1, index: 1, crashes: 0, ticks: 1, commands: 0, reads: 0, covering: 'none' };
const SETTINGS: readonly (readonly [string, Cast, Bounds])[] = [
  ['one scribe, two ticks', { scribes: 1, workers: 1 }, { ...FEW, ticks: 2 }],
  ['one scribe, one crash', { scribes: 1, workers: 1 }, { ...FEW, crashes: 1 }],
  ['two scribes', { scribes: 2, workers: 1 }, FEW],
  ['two scribes, one crash', { scribes: 2, workers: 1 }, { ...FEW, crashes: 1 }],
];

/** Removes the acknowledgements, with which the view of each scribe ends. */
const withoutAcknowledgements = (view: string): string => view.replaceAll(/\{[^{}]*\},\](?= \||$)/g, ']');

const cores = await loadOpened([]);

describe('the reductions of the search', () => {
  const viewsOf = (cast: Cast, more: Bounds, plain: boolean, joined = false): string[] => {
    const limits = { states: Number.POSITIVE_INFINITY, depth: Number.POSITIVE_INFINITY, plain };
    const found = explore({ name: '', cast, alike: 0, more, joined }, cores, limits);
    assert.ok(found.closed, found.violation?.message);
    return [...new Set([...found.views()].map(withoutAcknowledgements))].sort();
  };

  for (const [name, cast, bounds] of SETTINGS) {
    test(`with one worker and ${name}`, async (context) => {
      const all = viewsOf(cast, bounds, false);
      assert.ok(all.length > 5);
      await context.test('skipping covered states yields the same views', () => {
        for (const covering of ['some', 'more'] as const)
          assert.deepEqual(viewsOf(cast, { ...bounds, covering }, false), all);
      });
      await context.test('joining the sent messages of different histories loses no view', () => {
        const joined = new Set(viewsOf(cast, bounds, false, true));
        for (const view of all) assert.ok(joined.has(view), view);
      });
    });
  }

  test('a plain search yields the same views as a reduced search, with one scribe and two ticks', () => {
    const [, cast, bounds] = SETTINGS[0] as (typeof SETTINGS)[number];
    assert.deepEqual(viewsOf(cast, bounds, false), viewsOf(cast, bounds, true));
  });

  test('answering at once and counting replies together yield the same views, with two scribes', () => {
    const [, cast, bounds] = SETTINGS[2] as (typeof SETTINGS)[number];
    const more: Bounds = { ...bounds, covering: 'more' };
    assert.deepEqual(viewsOf(cast, more, false), viewsOf(cast, more, true));
  });
});
