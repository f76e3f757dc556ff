/**
 * Runs a bounded model check of the real cores. scope.ts explains the model. Searches from a new cluster run until no
 * state within the bounds is left. Searches from the situations in directed.ts run until the budget is spent.
 *
 * Besides the labels in the names of the situations, this covers P01, P03, P17, P21, P27, P32 and P37, as far as the
 * model has events for them.
 */

import assert from 'node:assert/strict';
import { describe, test } from 'node:test';
import { MUTANTS } from '../sim/mutants/mutants.ts';
import { loadOpened, withoutAssertions } from '../sim/mutants/patched-core.ts';
import { CLOSED, CLOSED_WITH_TWO_WORKERS, DIRECTED } from './directed.ts';
import { explore } from './scope.ts';

/** How many states are explored from each situation. */
const STATES = 5000;
/** A planted bug must be found within this many states. */
const STATES_TO_BUG = 100_000;
/** A new field of a core that snapshot.ts does not know, such as a cache, multiplies the states. */
const MAX_CLOSED_STATES = 1_000_000;
const MIN_STATES = 100_000;

const cores = await loadOpened([]);

describe('model', () => {
  let states = 0;

  for (const scope of CLOSED) {
    test(`the invariants hold in every state of ${scope.name}`, (context) => {
      const found = explore(scope, cores, {
        states: MAX_CLOSED_STATES,
        depth: Number.POSITIVE_INFINITY,
      });
      assert.equal(found.violation, null, [found.violation?.message, ...found.lines].join('\n'));
      assert.ok(found.closed);
      states += found.states;
      context.diagnostic(`${found.states} states, depth ${found.depth}, nothing left`);
    });
  }

  for (const scope of DIRECTED) {
    test(`the invariants hold in the states that follow ${scope.name}`, (context) => {
      const found = explore(scope, cores, { states: STATES, depth: Number.POSITIVE_INFINITY });
      assert.equal(found.violation, null, [found.violation?.message, ...found.lines].join('\n'));
      states += found.states;
      context.diagnostic(`${found.states} states, depth ${found.depth}, ${found.closed ? 'nothing left' : 'cut off'}`);
    });
  }

  test('the searches cover enough situations and states', (context) => {
    assert.ok(DIRECTED.length >= 20);
    assert.ok(states >= MIN_STATES, `${states} states`);
    context.diagnostic(`${states} states`);
  });
});

interface FoundByModel {
  /** The beginning of the mutant's name. */
  readonly mutant: string;
  readonly scope: string;
  readonly invariant: string;
}

const NO_OP_UNDER_WAY = 'a leader whose no-op is in flight to all followers';

/** Planted bugs that the model must find, each with its start state and the invariant that it violates. */
const FOUND_BY_MODEL: readonly FoundByModel[] = [
  {
    mutant: 'no no-op rule',
    scope: 'R11: figure 8 of the Raft paper, before the old entry is replicated further',
    invariant: 'applied-not-chosen',
  },
  { mutant: 'the leader counts itself', scope: NO_OP_UNDER_WAY, invariant: 'applied-not-chosen' },
  { mutant: 'acknowledge before fsync', scope: NO_OP_UNDER_WAY, invariant: 'acknowledged-before-durable' },
  { mutant: 'apply to the tail', scope: NO_OP_UNDER_WAY, invariant: 'applied-not-chosen' },
  { mutant: 'a scribe shows a tail that is not durable', scope: NO_OP_UNDER_WAY, invariant: 'tail-not-durable' },
  {
    mutant: 'acknowledge after vote',
    scope: 'R4: a vote is asked for while a write is on its way to the disk',
    invariant: 'acknowledged-after-vote',
  },
  {
    mutant: 'term and vote are said before they are durable',
    scope: 'one worker and three scribes from the beginning',
    invariant: 'said-before-durable',
  },
  {
    mutant: 'a disk that went back in time goes on counting',
    scope: 'S40: a disk went back in time, and its leader has found out',
    invariant: 'applied-not-chosen',
  },
  {
    mutant: 'who only catches up counts at once',
    scope: 'P27: a non-voter has caught up, and the entry that adds it is not yet durable on the voters',
    invariant: 'applied-not-chosen',
  },
  {
    mutant: 'a worker leads when a commit quorum votes for it',
    scope: 'R11: one of three scribes commits and all elect, an entry half replicated',
    invariant: 'leader-without-votes',
  },
];

describe('the model finds bugs', () => {
  for (const { mutant, scope, invariant } of FOUND_BY_MODEL) {
    test(`the mutant "${mutant}" violates ${invariant}`, async (context) => {
      const known = MUTANTS.find(({ name }) => name.startsWith(mutant));
      const start = [...DIRECTED, ...CLOSED, ...CLOSED_WITH_TWO_WORKERS].find(({ name }) => name === scope);
      assert.ok(known !== undefined && start !== undefined);
      const mutated = await loadOpened(withoutAssertions(known.patches));
      const { violation, lines, states } = explore(start, mutated, {
        states: STATES_TO_BUG,
        depth: Number.POSITIVE_INFINITY,
      });
      assert.equal(violation?.invariant, invariant);
      assert.ok(lines.at(-1)?.includes(invariant), lines.join('\n')); // the trace ends in the violation
      const joined = explore({ ...start, joined: true }, mutated, { states: STATES_TO_BUG, depth: STATES_TO_BUG });
      assert.notEqual(joined.violation, null);
      context.diagnostic(`after ${states} states, ${lines.length} lines`);
    });
  }
});
