/**
 * Tests how the reconciler makes the members follow the lists of peers. placement.test.ts tests its use of spares.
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
  /** The members that the scribes have taken off their lists. */
  readonly delisted?: string;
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
  const { voters, target, quorums, lists, delisted = '', newcomers = '', unhealthy = '', full = '' } = fleet;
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
      delisted: [...delisted].filter((member) => list?.includes(member) === false),
      progress: fleet.progress ?? 0,
      runsMillis: (second - (fleet.startedAt ?? -1000)) * 1000,
      canStore: !full.includes(name),
    })),
    workerLists: [],
    newcomers: scribes(newcomers),
    spareAddresses: [],
    spares: [],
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
    const seen = observationOf({ ...fleet, voters }, second);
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

const GROWING: Fleet = { voters: 'abc', lists: all('abcd'), newcomers: 'd' };
const LOST_DISK: Fleet = { voters: 'abc', lists: all('Abc', 'abc'), newcomers: 'A' };
const REPLACED_HOST: Fleet = { voters: 'abc', lists: all('bcd'), delisted: 'a', newcomers: 'd' };
const STOPPED: Fleet = { voters: 'abc', lists: all('ab'), delisted: 'c' };
const STILL_RUNNING: Fleet = { ...STOPPED, lists: { ...all('ab'), c: 'abc' } };
const SHARD_LAGS = { laggingShards: [{ label: 'billing', voters: [...'abcx'], hasLeader: false }] };

describe('a newcomer', () => {
  table({
    'is added immediately': [GROWING, 'add d at 0'],
    'is added even if no other node lists it': [{ ...GROWING, lists: { ...all('abc'), d: 'abcd' } }, 'add d at 0'],
    'is added while a voter that it lists is down': [{ ...GROWING, lists: all('bcd', 'abcd') }, 'add d at 0'],
    'is not added unless it asks': [{ ...GROWING, newcomers: '' }, 'nothing'],
    'is not added if the leader cannot reach it': [{ ...GROWING, lists: all('abc') }, /cannot reach it at d/],
    'is not added on a full disk': [{ ...GROWING, full: 'd' }, /its disk is full/],
    'is not added before the last change is committed': [{ ...GROWING, other: { isCommitted: false } }, /committed/],
    'is not added to fixed quorum sizes': [{ ...GROWING, quorums: { commit: 2, vote: 2 } }, /specify the quorums/],
    'does not displace the running voter whose address it claims': [
      { ...LOST_DISK, lists: all('abc') },
      /another scribe answers at a/,
    ],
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
      { voters: 'abc', lists: all('Abcd', 'abcd'), newcomers: 'dA' },
      'replace a A at 0',
    ],
    'waits while the disk of the voter answers elsewhere': [
      { ...LOST_DISK, lists: all('Aabc', 'abcx'), moved: { a: 'x' } },
      /the disk of that voter still answers/,
    ],
  });
});

describe('a host that is stopped before its successor starts', () => {
  table({
    'is replaced in one change once no node lists it': [REPLACED_HOST, 'replace a d at 3'],
    'keeps its place, and its successor waits, while a node lists it': [
      { ...REPLACED_HOST, lists: { ...all('bd', 'bcd'), c: 'abc' } },
      /to replace the silent voter a, but a is still listed by c/,
    ],
    'keeps its place while a worker lists it': [
      { ...REPLACED_HOST, other: { workerLists: [{ workerId: 'w', peers: [...'abc'] }] } },
      /still listed by worker w/,
    ],
    'keeps its place while the list of a live voter is not known': [
      { ...REPLACED_HOST, lists: { ...all('bd', 'bcd'), c: null } },
      /c \(whose list of peers is not known\)/,
    ],
    'keeps its place while a worker has not answered': [
      { ...REPLACED_HOST, other: { hasAllWorkerAnswers: false } },
      /a worker has not reported/,
    ],
    'keeps its place until the successor comes': [
      { ...REPLACED_HOST, lists: all('bc', 'bcd'), newcomers: '' },
      /the lists name a scribe that has not joined yet/,
    ],
    'gives up its place after a while if it only raises the quorum': [
      { voters: 'abcd', lists: all('bcd', 'bcde'), delisted: 'a' },
      'remove a at 30',
    ],
    'is given more time if no node remembers having listed it': [
      { ...REPLACED_HOST, delisted: '' },
      'replace a d at 30',
    ],
    'does not count as listed because another member has moved to its address': [
      { voters: 'abc', lists: all('bcd', 'acd'), moved: { b: 'a' }, newcomers: 'd' },
      'replace a d at 30',
    ],
    'is not replaced by a scribe that makes the zones worse': [{ ...REPLACED_HOST, zones: 'xyzy' }, /without zone y/],
  });

  test('starts its wait again after a sign of life', () => {
    const unnoted = { voters: 'abcd', lists: all('bcd') };
    const fleetAt = (second: number) => (second === 20 ? { ...unnoted, lists: { ...all('bcd'), a: 'abcd' } } : unnoted);
    assert.equal(outcomeOf(fleetAt), 'remove a at 51');
  });
});

describe('a silent voter that no node has ever listed', () => {
  table({
    'stays among an odd number of voters': [
      { voters: 'abcde', lists: all('abc') },
      /scribe d, but it stays: .* may only be cut off.*members remove --id d/,
    ],
  });
  table(
    {
      'is removed if it only raises the quorum': [{ voters: 'abcd', lists: all('abc') }, 'remove d'],
      'is removed only until the number of voters is odd': [{ voters: 'abcdefgh', lists: all('abcde') }, 'remove f'],
    },
    stepsOf,
  );
});

describe('a host that runs until its successor has joined', () => {
  table(
    {
      'stays beside the successor while the others list it': [
        { ...REPLACED_HOST, lists: { ...all('abc'), d: 'bcd' }, delisted: '' },
        'add d',
      ],
      'is removed when the others have the new list': [
        { voters: 'abcd', lists: { ...all('bcd'), a: 'abc' }, delisted: 'a' },
        'remove a',
      ],
      'may share its zone with the successor for a time': [
        { ...REPLACED_HOST, lists: { ...all('abc'), d: 'bcd' }, delisted: '', zones: 'xyzx' },
        'add d',
      ],
      'is not followed by a second dead voter': [
        { voters: 'abcd', lists: { ...all('bc', 'abc'), d: 'bcd', e: 'cde' }, newcomers: 'e' },
        '',
      ],
    },
    stepsOf,
  );

  test('is replaced in one change if the others had the new list first', () => {
    const lists = { ...all('bc', 'bcd'), a: 'abc' };
    const fleetAt = (second: number): Fleet =>
      second < 100 ? { ...REPLACED_HOST, lists, newcomers: '' } : { ...REPLACED_HOST, lists: { ...lists, d: 'bcd' } };
    assert.equal(outcomeOf(fleetAt), 'replace a d at 100');
  });
});

describe('while a voter is silent, a newcomer that lists it', () => {
  const DIFFER = /the voter at a is silent, and the lists of peers differ/;

  table({
    'is added if all nodes list both': [{ ...GROWING, lists: all('bcd', 'abcd') }, 'add d at 0'],
    'waits if it was started with the list of the old nodes': [
      { ...GROWING, lists: { ...all('bc', 'abc'), d: 'abcd' } },
      DIFFER,
    ],
    'waits if the other nodes list the newcomer in place of that voter': [
      { ...REPLACED_HOST, lists: { ...all('bc', 'bcd'), d: 'abcd' } },
      DIFFER,
    ],
  });
});

describe('nodes that each list only themselves', () => {
  const ALONE = { lists: { a: 'a', b: 'b' }, delisted: 'abc' };
  const STAYS = /every voter has been taken off some list/;

  table({
    'remove no running voter': [{ ...ALONE, voters: 'abc', lists: { ...ALONE.lists, c: 'abc' } }, STAYS],
    'remove no voter that is restarting': [{ ...ALONE, voters: 'abc' }, STAYS],
    'do not remove each other': [{ ...ALONE, voters: 'ab' }, STAYS],
  });
});

describe('a shorter list', () => {
  table({
    'removes a stopped voter': [STOPPED, 'remove c at 3'],
    'removes a running voter, whatever that voter lists': [STILL_RUNNING, 'remove c at 3'],
    'removes no voter that joined after the list was written': [{ ...STILL_RUNNING, delisted: '' }, 'nothing'],
    'removes no voter if only one node has it': [{ ...STOPPED, lists: { a: 'a', ...all('bc', 'abc') } }, 'nothing'],
    'removes no voter if only one node has it, and another is cut off': [
      { voters: 'abc', lists: { a: 'a', b: 'abc' }, delisted: 'bc' },
      /scribe b, but it stays: c must first be healthy/,
    ],
    'removes no running voter while another voter lacks data': [{ ...STILL_RUNNING, unhealthy: 'b' }, /b must first/],
    'removes no voter whose list the leader could not read': [
      { ...STOPPED, lists: { a: 'ab' }, other: { alive: new Set('ab') } },
      'nothing',
    ],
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
        { voters: 'abcde', lists: { ...all('abc'), d: 'abcd', e: 'abce' }, delisted: 'de', zones: 'xyzxy' },
        'remove d, remove e',
      ],
      'shrink a cluster to one node': [
        { voters: 'abc', lists: { a: 'a', b: 'ab', c: 'ac' }, delisted: 'bc' },
        'remove b, remove c',
      ],
      'remove a dead voter before a running one': [
        { voters: 'abcde', lists: { ...all('abc'), d: 'abcd' }, delisted: 'de' },
        'remove e, remove d',
      ],
      'replace two hosts': [
        { voters: 'abcde', lists: all('cdefg'), delisted: 'ab', newcomers: 'fg' },
        'replace a f, replace b g',
      ],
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
  function verdictIn(fleet: Fleet, name = 'd') {
    const reconciler = new Reconciler(600_000);
    reconciler.observe(observationOf(fleet, 0), 0);
    return reconciler.verdictOn(scribe(name));
  }

  test('says whether another node lists it', () => {
    assert.equal(verdictIn(REMOVED).isListed, true);
    assert.equal(verdictIn({ ...REMOVED, lists: { ...all('abc'), d: 'abcd' } }).isListed, false);
    assert.equal(verdictIn({ ...REMOVED, lists: all('ab', 'abc') }).isListed, null, 'c may list it');
  });

  test('lets it drop its data only if a quorum has the data, and the removal is committed', () => {
    assert.equal(verdictIn({ ...REMOVED, unhealthy: 'a' }).isDispensable, true);
    assert.equal(verdictIn({ ...REMOVED, unhealthy: 'ab' }).isDispensable, false);
    assert.equal(verdictIn({ ...REMOVED, other: { isCommitted: false } }).isDispensable, false);
    assert.equal(verdictIn(REMOVED, 'c').isDispensable, false, 'c is a member');
  });

  test('R36: does not let it drop its data while a shard lags', () => {
    const { isDispensable, shardLag } = verdictIn({ ...REMOVED, other: SHARD_LAGS });
    assert.equal(isDispensable, false);
    assert.match(shardLag!, /the shard billing has not followed/);
  });
});

describe('R36: while a shard lags, the leader', () => {
  table({
    'keeps a running voter': [{ ...STILL_RUNNING, other: SHARD_LAGS }, /it stays: the shard billing has not followed/],
    'removes a voter whose disk is full': [{ ...STILL_RUNNING, full: 'c', other: SHARD_LAGS }, 'remove c at 3'],
    'removes a stopped voter': [{ ...STOPPED, other: SHARD_LAGS }, 'remove c at 3'],
    'replaces a lost disk': [{ ...LOST_DISK, other: SHARD_LAGS }, 'replace a A at 0'],
  });
});
