/**
 * Tests how the reconciler makes the voters follow the operator's declaration, and which nodes it lets be ready.
 * placement.test.ts tests when a spare replaces a dead voter.
 *
 * A scribe is a letter, which is also its address. A capital letter is a new disk at the address of the small letter.
 */
import assert from 'node:assert/strict';
import { describe, test } from 'node:test';
import { nextStep, planChange } from '../../../src/core/membership.ts';
import type { Configuration, Quorums } from '../../../src/core/types.ts';
import type { Observation } from '../../../src/core/worker/observation.ts';
import { type Decision, Reconciler } from '../../../src/core/worker/reconciler.ts';

const scribe = (name: string) => ({ scribeId: name, storageUuid: name, address: name.toLowerCase() });
const scribes = (names: string) => [...names].map(scribe);

interface Fleet {
  readonly voters: string;
  /** The voters that an open change leads to. */
  readonly target?: string;
  readonly quorums?: Quorums;
  /** The list of each scribe that answers. Null stands for a scribe without a list. */
  readonly lists: Readonly<Record<string, string | null>>;
  /** The number of voters that all scribes were given together with a DNS name. */
  readonly peerCount?: number;
  readonly newcomers?: string;
  readonly unhealthy?: string;
  readonly full?: string;
  /** The address at which a scribe answers, if that is not its own address. */
  readonly moved?: Readonly<Record<string, string>>;
  /** The zone of each scribe, for `a`, `b`, `c` and so on. */
  readonly zones?: string;
  readonly progress?: number;
  /** The second at which the scribes were started. */
  readonly startedAt?: number;
  readonly other?: Partial<Observation>;
}

function observationOf(fleet: Fleet, second: number): Observation {
  const { voters, target, quorums, lists, newcomers = '', unhealthy = '', full = '' } = fleet;
  const answering = Object.keys(lists);
  return {
    term: 1,
    configuration: {
      scribes: scribes(voters),
      ...(quorums && { quorums }),
      ...(target !== undefined && { target: { scribes: scribes(target) } }),
    },
    isCommitted: true,
    alive: new Set(answering),
    healthy: new Set(answering.filter((name) => voters.includes(name) && !unhealthy.includes(name))),
    hasAllWorkerAnswers: true,
    scribes: Object.entries(lists).map(([name, list]) => ({
      ...scribe(name),
      address: fleet.moved?.[name] ?? scribe(name).address,
      peers: list === null ? null : [...list],
      peerCount: fleet.peerCount ?? null,
      isNewcomer: newcomers.includes(name),
      progress: fleet.progress ?? 0,
      runsMillis: (second - (fleet.startedAt ?? -1000)) * 1000,
      canStore: !full.includes(name),
    })),
    spareAddresses: [],
    zoneOf: (uuid) => fleet.zones?.['abcdefg'.indexOf(uuid.toLowerCase())] ?? null,
    ...fleet.other,
  };
}

function describeStep({ kind, change }: Extract<Decision, { change: unknown }>): string {
  const leaving = 'scribeId' in change ? [change.scribeId] : [];
  return [kind, ...leaving, ...('member' in change ? [change.member.scribeId] : [])].join(' ');
}

/** Observes the fleet every second. Returns the first step with its second, or else the last decision's reason. */
function outcomeOf(fleet: Fleet | ((second: number) => Fleet), reconciler = new Reconciler(600_000), from = 0): string {
  let last = 'nothing';
  for (let second = from; second < from + 600; second++) {
    const seen = observationOf(typeof fleet === 'function' ? fleet(second) : fleet, second);
    const decision = reconciler.observe(seen, second * 1000);
    if ('change' in decision) return `${describeStep(decision)} at ${second}`;
    last = decision.kind === 'wait' ? decision.why : 'nothing';
  }
  return last;
}

/** Completes each step immediately, and returns all steps that the reconciler takes. */
function stepsOf(fleet: Fleet): string {
  const reconciler = new Reconciler(600_000);
  const steps: string[] = [];
  let { voters } = fleet;
  for (let second = 0; second < 600; second++) {
    const newcomers = [...(fleet.newcomers ?? '')].filter((name) => !voters.includes(name)).join('');
    const seen = observationOf({ ...fleet, voters, newcomers }, second);
    const decision = reconciler.observe(seen, second * 1000);
    if (!('change' in decision)) continue;
    steps.push(describeStep(decision));
    const plan = planChange(seen.configuration, decision.change);
    assert.ok(plan.kind === 'append', 'the leader accepts every step');
    for (let next: Configuration | null = plan.configuration; next !== null; next = nextStep(next, () => true))
      voters = next.scribes.map(({ scribeId }) => scribeId).join('');
  }
  return steps.join(', ');
}

/** Gives the same list to all of these scribes. */
const all = (names: string, list = names) => Object.fromEntries([...names].map((name) => [name, list]));

function table(
  rows: Readonly<Record<string, readonly [Fleet, string | RegExp]>>,
  run: (fleet: Fleet) => string = outcomeOf,
): void {
  for (const [name, [fleet, expected]] of Object.entries(rows))
    test(name, () =>
      typeof expected === 'string' ? assert.equal(run(fleet), expected) : assert.match(run(fleet), expected),
    );
}

function verdictIn(fleet: Fleet, name: string) {
  const reconciler = new Reconciler(600_000);
  for (let second = 0; second < 5; second++) reconciler.observe(observationOf(fleet, second), second * 1000);
  return reconciler.verdictOn(scribe(name));
}

/** Returns a function that gives `ready`, or the reason why the node `name` is not ready. */
const readinessOf = (name: string) => (fleet: Fleet) => {
  const { isReady, why } = verdictIn(fleet, name);
  return isReady ? 'ready' : why;
};

const GROWING: Fleet = { voters: 'abc', lists: all('abcd'), newcomers: 'd' };
const LOST_DISK: Fleet = { voters: 'abc', lists: all('Abc', 'abc'), newcomers: 'A' };
const REPLACED_HOST: Fleet = { voters: 'abc', lists: all('bcd'), newcomers: 'd' };
const SCALED_OUT: Fleet = { voters: 'abc', lists: all('abcdef'), peerCount: 3, newcomers: 'def' };
const STOPPED: Fleet = { voters: 'abc', lists: all('ab') };
const STILL_RUNNING: Fleet = { ...STOPPED, lists: { ...all('ab'), c: 'abc' } };
const SHARD_LAGS = { laggingShards: [{ label: 'billing', voters: [...'abcx'], hasLeader: false }] };

describe('R34: a newcomer', () => {
  table({
    'is added at once if the voters list it': [GROWING, 'add d at 0'],
    'is added if a majority of the voters list it': [
      { ...GROWING, lists: { ...all('abd', 'abcd'), c: 'abc' } },
      'add d at 0',
    ],
    'is added while a listed voter is down': [{ ...GROWING, lists: all('bcd', 'abcd') }, 'add d at 0'],
    'is added if each list leaves out its own node': [
      { voters: 'a', lists: { a: 'b', b: 'a' }, newcomers: 'b' },
      'add b at 0',
    ],
    'is not added because of its own list': [{ ...GROWING, lists: { ...all('abc'), d: 'abcd' } }, 'nothing'],
    'is not added because of the list of one voter': [
      { ...GROWING, lists: { ...all('ab', 'abc'), ...all('cd', 'abcd') } },
      'nothing',
    ],
    'is not added to a node that has no peers': [
      { voters: 'a', lists: { a: null, b: 'ab' }, newcomers: 'b' },
      'nothing',
    ],
    'is not added beyond the count of a DNS name': [SCALED_OUT, 'nothing'],
    'is not added if it waits for a command': [
      { ...GROWING, lists: { ...GROWING.lists, d: null } },
      /declare 4 voters, but there are 3/,
    ],
    'is not added if it has voted before': [{ ...GROWING, newcomers: '' }, /declare 4 voters, but there are 3/],
    'is not added on a full disk': [{ ...GROWING, full: 'd' }, /its disk is full/],
    'is not added before the last change is committed': [{ ...GROWING, other: { isCommitted: false } }, /committed/],
    'is not added to fixed quorum sizes': [{ ...GROWING, quorums: { commit: 2, vote: 2 } }, /specify the quorums/],
  });

  test('may be added by a command only if the leader would not remove it again', () => {
    const wouldRemove = (fleet: Fleet): boolean => {
      const reconciler = new Reconciler(600_000);
      reconciler.observe(observationOf(fleet, 0), 0);
      return reconciler.wouldRemove(scribe('d'));
    };
    assert.equal(wouldRemove({ voters: 'abc', lists: all('abc') }), true);
    assert.equal(wouldRemove(GROWING), false);
    assert.equal(wouldRemove({ voters: 'abc', lists: { a: null, b: null, c: null } }), false);
  });
});

describe('a blank disk at the address of a voter', () => {
  table({
    'replaces the lost disk immediately': [LOST_DISK, 'replace a A at 0'],
    'replaces the lost disk under fixed quorum sizes': [
      { ...LOST_DISK, quorums: { commit: 2, vote: 2 } },
      'replace a A at 0',
    ],
    'replaces the lost disk before another newcomer is added': [
      { voters: 'abc', lists: all('dAbc', 'abcd'), newcomers: 'dA' },
      'replace a A at 0',
    ],
    'waits while the disk of the voter answers elsewhere': [
      { ...LOST_DISK, lists: all('Aabc', 'abcx'), moved: { a: 'x' } },
      /a is already the address of a/,
    ],
  });
});

describe('a silent voter', () => {
  table({
    'is replaced in one change once the voters list another node in its place': [REPLACED_HOST, 'replace a d at 3'],
    'is replaced by a spare once the DNS name has dropped it': [
      { ...SCALED_OUT, lists: all('bcdef') },
      'replace a d at 3',
    ],
    'keeps its place while the DNS name has it': [
      { ...SCALED_OUT, lists: all('bcdef', 'abcdef') },
      /until it has been dead for 600 s/,
    ],
    'keeps its place while half of the running voters list it': [
      { ...REPLACED_HOST, lists: { ...all('bd', 'bcd'), c: 'abc' } },
      'nothing',
    ],
    'keeps its place while the list of a running voter is not known': [
      { ...REPLACED_HOST, lists: { ...all('bd', 'bcd'), c: null } },
      'nothing',
    ],
    'keeps its place until a successor comes': [{ voters: 'abc', lists: all('bc', 'bcd') }, /no listed node has come/],
    'keeps its place if a short DNS answer lacks it': [
      { voters: 'abc', lists: all('bc'), peerCount: 3 },
      /no listed node has come/,
    ],
    'does not count as listed because another member has moved to its address': [
      { voters: 'abc', lists: all('bcd', 'acd'), moved: { b: 'a' }, newcomers: 'd' },
      'replace a d at 3',
    ],
    'is not replaced by a scribe that makes the zones worse': [{ ...REPLACED_HOST, zones: 'xyzy' }, /without zone y/],
  });

  test('is replaced by a spare of the DNS name once it has been dead for a long time', () => {
    assert.equal(
      outcomeOf({ ...SCALED_OUT, lists: all('bcdef', 'abcdef') }, new Reconciler(100_000)),
      'replace a d at 100',
    );
  });
});

describe('a running voter', () => {
  const SUCCEEDED: Fleet = { ...REPLACED_HOST, lists: { ...all('bcd'), a: 'abc' } };

  table({
    'is replaced in one change once the other voters have the new list': [SUCCEEDED, 'replace a d at 3'],
    'may share its zone with its successor': [{ ...SUCCEEDED, zones: 'xyzx' }, 'replace a d at 3'],
    'stays while only its successor has the new list': [
      { ...SUCCEEDED, lists: { ...all('abc'), d: 'bcd' } },
      'nothing',
    ],
    'stays while another voter lacks data': [{ ...SUCCEEDED, unhealthy: 'b' }, /b must first be healthy/],
  });
});

describe('a shorter list', () => {
  table({
    'removes a stopped voter': [STOPPED, 'remove c at 3'],
    'removes a running voter, whatever that voter lists': [STILL_RUNNING, 'remove c at 3'],
    'removes no voter if only one node has it': [{ ...STOPPED, lists: { a: 'a', ...all('bc', 'abc') } }, 'nothing'],
    'removes no voter if only one node has it, and another is cut off': [
      { voters: 'abc', lists: { a: 'a', b: 'abc' } },
      'nothing',
    ],
    'removes no voter if each node lists only itself': [
      { voters: 'abc', lists: { a: 'a', b: 'b', c: 'c' } },
      /keeps its vote/,
    ],
    'removes no voter if two nodes list only themselves': [
      { voters: 'abc', lists: { a: 'a', b: 'b', c: 'abc' } },
      /do not agree/,
    ],
    'removes no voter if only one node has it, and each list leaves out its own node': [
      { voters: 'abc', lists: { a: 'c', b: 'ac', c: 'ab' } },
      'nothing',
    ],
    'removes stopped voters if each list leaves out its own node': [
      { voters: 'abcde', lists: { a: 'bc', b: 'ac', c: 'ab' } },
      'remove d at 3',
    ],
    'removes no running voter while another voter lacks data': [{ ...STILL_RUNNING, unhealthy: 'b' }, /b must first/],
    'removes no voter from fixed quorum sizes': [
      { ...STOPPED, quorums: { commit: 2, vote: 2 } },
      /specify the quorums/,
    ],
    'removes no running voter that the zones need': [{ ...STILL_RUNNING, zones: 'xyz' }, /--allow-zone-risk/],
    'removes a stopped voter whatever its zone was': [{ ...STOPPED, zones: 'xyz' }, 'remove c at 3'],
    'is not overruled by a removed scribe that still runs': [
      { ...STOPPED, lists: { ...all('ab'), d: 'abcd' } },
      'remove c at 3',
    ],
    'does not exist in a cluster without lists': [{ voters: 'abc', lists: { a: null, b: null } }, 'nothing'],
  });

  test('removes nobody if it lasts only for a moment', () => {
    const fleetAt = (second: number) => (second % 3 === 0 ? { ...STOPPED, lists: all('abc') } : STILL_RUNNING);
    assert.doesNotMatch(outcomeOf(fleetAt), /^remove/);
  });

  test('is needed beside a lower count, because only the operator knows which hosts will go', () => {
    assert.match(outcomeOf({ voters: 'abcde', lists: all('abcde'), peerCount: 3 }), /out of the DNS name/);
  });
});

describe('a node without a vote', () => {
  table(
    {
      'is ready as a spare': [SCALED_OUT, 'ready'],
      'is ready as an extra copy that no voter lists': [{ ...GROWING, lists: all('abcd', 'abc') }, 'ready'],
      'is not ready while a voter is down': [
        { ...SCALED_OUT, lists: all('bcdef', 'abcdef') },
        /not replaced|the voter at a is down/,
      ],
      'is not ready beside a single voter': [
        { voters: 'a', lists: all('ad'), peerCount: 1, newcomers: 'd' },
        /too few voters/,
      ],
      'is not ready while its list lacks a voter': [
        { ...GROWING, lists: { ...all('abc'), d: 'bcd' } },
        /give the new list to a, b, c$/,
      ],
      'is not ready while it is due to get a vote': [GROWING, /about to give this node a vote/],
      'is not ready while another node is joining': [
        { ...SCALED_OUT, target: 'bce', newcomers: 'df' },
        /changing the members/,
      ],
      'is not ready while a shard lags': [{ ...SCALED_OUT, other: SHARD_LAGS }, /the shard billing/],
      'is told if the leader cannot reach it': [{ ...GROWING, lists: all('abc') }, /cannot reach this node at d/],
      'is told if its address is mistyped': [{ ...GROWING, lists: all('bcd', 'abc') }, /the voters do not list d/],
    },
    readinessOf('d'),
  );

  test('is told if it claims the address of a running voter', () => {
    assert.match(readinessOf('A')({ ...LOST_DISK, lists: all('abc') }), /another scribe answers at a/);
  });
});

describe('a voter whose list lacks another voter', () => {
  table(
    {
      'is ready while the other voters have yet to get that list': [
        { voters: 'abc', lists: { a: 'ab', b: 'abc' } },
        'ready',
      ],
      'is ready while the successor of that voter has yet to come': [
        { voters: 'abc', lists: all('ab', 'abd') },
        'ready',
      ],
      'is ready if its DNS answer is too short': [
        { voters: 'abc', lists: { ...all('abc'), a: 'a' }, peerCount: 3 },
        'ready',
      ],
      'is ready if it is to leave itself': [{ voters: 'abc', lists: all('abc', 'def'), peerCount: 3 }, 'ready'],
      'is not ready while that voter is due to be removed': [
        STILL_RUNNING,
        /until the leader has replaced or removed it/,
      ],
      'is not ready while the listed voters are no quorum': [
        { voters: 'abc', lists: { ...all('abc'), a: 'a' } },
        /give the new list to b, c$/,
      ],
      'is not ready before the removal is committed': [
        { voters: 'ab', lists: all('ab'), other: { isCommitted: false } },
        /changing/,
      ],
    },
    readinessOf('a'),
  );
});

describe('several steps', () => {
  table(
    {
      'grow a cluster from one to three': [{ voters: 'a', lists: all('abc'), newcomers: 'bc' }, 'add b, add c'],
      'grow a cluster from three to five, through an uneven layout of zones': [
        { voters: 'abc', lists: all('abcde'), newcomers: 'de', zones: 'xyzxy' },
        'add d, add e',
      ],
      'shrink a cluster from five to three, through an uneven layout of zones': [
        { voters: 'abcde', lists: { ...all('abc'), ...all('de', 'abcde') }, zones: 'xyzxy' },
        'remove d, remove e',
      ],
      'shrink a cluster to one node': [{ voters: 'abc', lists: all('abc', 'a') }, 'remove b, remove c'],
      'remove a dead voter before a running one': [
        { voters: 'abcde', lists: { ...all('abc'), d: 'abcd' } },
        'remove e, remove d',
      ],
      'hand a cluster of one over to another host': [
        { voters: 'a', lists: all('ab', 'b'), newcomers: 'b' },
        'add b, remove a',
      ],
      'switch all hosts of a DNS name': [
        { ...SCALED_OUT, lists: all('abcdef', 'def') },
        'replace a d, replace b e, replace c f',
      ],
      'replace before they remove': [
        { voters: 'abcde', lists: all('abcdef', 'abf'), newcomers: 'f' },
        'replace c f, remove d, remove e',
      ],
      'replace two hosts': [{ voters: 'abcde', lists: all('cdefg'), newcomers: 'fg' }, 'replace a f, replace b g'],
    },
    stepsOf,
  );
});

describe('a joining scribe', () => {
  const JOINING: Fleet = { voters: 'abc', target: 'abcd', lists: all('abcd') };

  table({
    'gives way after 30 s of silence': [{ ...JOINING, lists: all('abc') }, 'undo d at 30'],
    'gives way sooner to another newcomer': [{ ...JOINING, lists: all('abce'), newcomers: 'e' }, 'undo d at 3'],
    'gives way after two minutes without progress': [JOINING, 'undo d at 120'],
    'gives way immediately to a new disk at its address': [
      { ...JOINING, lists: all('abcD', 'abcd'), newcomers: 'D' },
      'undo d at 0',
    ],
    'gives way immediately to the replacement of a lost disk': [
      { ...JOINING, lists: all('Abcd', 'abcd'), newcomers: 'A' },
      'undo d at 0',
    ],
    'is left to the operator in a cluster without lists': [
      { ...JOINING, lists: { a: null, b: null, c: null } },
      /d at d is being added, but does not answer/,
    ],
  });

  test('may take any time while it makes progress', () => {
    const fleetAt = (second: number) => ({ ...JOINING, lists: all('abcde'), newcomers: 'e', progress: second >> 4 });
    assert.match(outcomeOf(fleetAt), /still copying/);
  });

  test('that replaces a lost disk and makes progress does not give way to another such scribe', () => {
    const fleet = { voters: 'abcde', target: 'bcdeA', lists: all('ABcde', 'abcde'), newcomers: 'B' };
    assert.match(
      outcomeOf((second) => ({ ...fleet, progress: second })),
      /still copying/,
    );
  });

  test('that has stalled is tried again after a pause, and then has twice the time', () => {
    const reconciler = new Reconciler(600_000);
    assert.equal(outcomeOf(JOINING, reconciler), 'undo d at 120');
    assert.equal(outcomeOf(GROWING, reconciler, 121), 'add d at 151');
    assert.equal(outcomeOf(JOINING, reconciler, 152), 'undo d at 392');
  });

  test('that was silent is admitted again as soon as it asks', () => {
    const reconciler = new Reconciler(600_000);
    assert.equal(outcomeOf({ ...JOINING, lists: all('abc') }, reconciler), 'undo d at 30');
    assert.equal(outcomeOf(GROWING, reconciler, 31), 'add d at 31');
  });

  test('that an operator has removed stays out until it restarts', () => {
    const fleetAt = (second: number) => (second < 5 ? JOINING : { ...GROWING, startedAt: second < 400 ? -1000 : 400 });
    assert.equal(outcomeOf(fleetAt), 'add d at 400');
  });
});

describe('the verdict on a removed scribe', () => {
  const REMOVED: Fleet = { voters: 'abc', lists: all('abcd') };
  const verdictOn = (fleet: Fleet, name = 'd') => verdictIn(fleet, name);

  test('says whether the voters list it', () => {
    assert.equal(verdictOn(REMOVED).isListed, true);
    assert.equal(verdictOn({ ...REMOVED, lists: { ...all('abc'), d: 'abcd' } }).isListed, false);
    assert.equal(verdictOn({ ...REMOVED, lists: { a: 'abc', b: 'abcd' } }).isListed, null, 'c may list it');
  });

  test('lets it drop its data only if a quorum has the data, and the removal is committed', () => {
    assert.equal(verdictOn({ ...REMOVED, unhealthy: 'a' }).isDispensable, true);
    assert.equal(verdictOn({ ...REMOVED, unhealthy: 'ab' }).isDispensable, false);
    assert.equal(verdictOn({ ...REMOVED, other: { isCommitted: false } }).isDispensable, false);
    assert.equal(verdictOn(REMOVED, 'c').isDispensable, false, 'c is a member');
  });

  test('R36: does not let it drop its data while a shard lags', () => {
    const { isDispensable, shardLag } = verdictOn({ ...REMOVED, other: SHARD_LAGS });
    assert.equal(isDispensable, false);
    assert.match(shardLag!, /the shard billing has not followed/);
  });
});

describe('R36: while a shard lags, the leader', () => {
  table({
    'keeps a running voter': [{ ...STILL_RUNNING, other: SHARD_LAGS }, /because the shard billing has not followed/],
    'removes a voter whose disk is full': [{ ...STILL_RUNNING, full: 'c', other: SHARD_LAGS }, 'remove c at 3'],
    'removes a stopped voter': [{ ...STOPPED, other: SHARD_LAGS }, 'remove c at 3'],
    'replaces a lost disk': [{ ...LOST_DISK, other: SHARD_LAGS }, 'replace a A at 0'],
  });
});
