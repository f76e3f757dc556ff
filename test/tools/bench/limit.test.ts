/** Tests how `bench` identifies what limits a load, on made-up measurements. starved.test.ts uses real ones. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { limit, limitOf, whyMissed } from '../../../src/tools/bench/limit.ts';
import { type Hardware, quorumDisk, type ScribeHardware } from '../../../src/tools/load/hardware.ts';
import type { Utilization } from '../../../src/tools/load/utilization.ts';
import { DISK, HARDWARE, LINK, madeUpStep, syncsOf } from './made-up-run.ts';

const withScribes = (...changes: Partial<ScribeHardware>[]): Hardware => ({
  ...HARDWARE,
  scribes: HARDWARE.scribes.map((scribe, at) => ({ ...scribe, ...changes[at] })),
});

/** Finds the limit of a load whose calls take 6 ms. `changes` is keyed by process id; null means no answer. */
function limitWith(changes: Record<string, Partial<Utilization> | null>, hardware = HARDWARE) {
  const step = madeUpStep({ queueDepth: 6, millis: [6], callsPerSecond: 1000 });
  const utilization = step.utilization.flatMap((it) => (changes[it.id] === null ? [] : { ...it, ...changes[it.id] }));
  return limitOf({ ...step, utilization }, hardware);
}

const slow = { stages: syncsOf(5000) };
const thread = (name: string, running: number, waiting = 0) => ({ threads: [{ name, running, waiting }] });
const crowded = { processors: { busy: 1, stolen: 0 }, ...thread('event loop', 0.3, 0.5) };
const far = { link: { ...LINK, roundTripMicros: 5000 } };

test("the quorum's disk is the second best of three, by the requested metric", () => {
  const disk = (p50Micros: number, bytesPerSecond: number) => ({ disk: { ...DISK, p50Micros, bytesPerSecond } });
  const hardware = withScribes(disk(100, 2), disk(200, 1), disk(300, 3));
  assert.deepEqual([quorumDisk(hardware, 'p50Micros'), quorumDisk(hardware, 'bytesPerSecond')], [200, 2]);
  assert.equal(quorumDisk({ ...hardware, commitQuorum: 3 }, 'p50Micros'), 300);
  assert.equal(quorumDisk(withScribes({ disk: null }, { disk: null }), 'p50Micros'), undefined);
});

test('a starved scribe is the limit only if every quorum needs a starved scribe', () => {
  for (const [starved, kind] of [
    [slow, 'disk-latency'],
    [crowded, 'processors'],
    [thread('fast path', 0.95), 'scribes'],
  ] as const) {
    assert.equal(limitWith({ c: starved }).kind, 'unknown');
    assert.equal(limitWith({ b: starved, c: starved }).kind, kind);
    assert.equal(limitWith({ b: null, c: starved }).kind, kind);
  }
});

test('disks that only seem slow, because the processors are full, are not blamed', () => {
  assert.equal(limitWith({ b: { ...slow, ...crowded }, c: { ...slow, ...crowded } }).kind, 'processors');
});

test('a saturated thread is the limit even on a busy host, but only if calls pass through it', () => {
  assert.equal(limitWith({ w1: { ...crowded, ...thread('state machine', 0.9) } }).kind, 'machine');
  assert.equal(limitWith({ w1: thread('state copy', 1) }).kind, 'unknown');
});

test('the limit is unknown if the measurements point to two causes', () => {
  assert.match(
    limitWith({ b: slow, c: slow, load: thread('event loop', 1) }).what,
    /^cannot be told: .*generator.*disks/,
  );
});

test('the limit is unknown if the leader has changed', () => {
  assert.match(limitWith({ b: slow, c: slow, w1: null }).what, /^cannot be told: the lead has moved/);
});

test("a link's bandwidth is the limit only if its measurement is exact and plausible", () => {
  const kindWith = (bytesPerSecond: number, isLowerBound: boolean): string => {
    const narrow = { link: { ...LINK, bytesPerSecond, isLowerBound } };
    return limitWith({}, withScribes({}, narrow, narrow)).kind;
  };
  assert.deepEqual(
    [kindWith(3e5, false), kindWith(3e5, true), kindWith(3e4, false)],
    ['link-bandwidth', 'unknown', 'unknown'],
  );
});

test('nearer hosts are advised only if there are several', () => {
  assert.match(limitWith({}, withScribes({}, far, far)).remedy, /nearer/);
  const here = { ...far, host: 'vm1' };
  assert.doesNotMatch(
    limitWith({}, { ...withScribes({}, here, here), hosts: HARDWARE.hosts.slice(0, 1) }).remedy,
    /nearer/,
  );
});

test('a missed p99 is blamed on a busy thread only near peak throughput and without disk stalls', () => {
  const step = {
    ...madeUpStep({ queueDepth: 6, millis: [2, 2, 90], callsPerSecond: 10 }),
    limit: limit('leader', ''),
  };
  const stalled = { ...step, utilization: step.utilization.map((it) => ({ ...it, stages: syncsOf(80_000) })) };
  assert.equal(whyMissed(step, step, HARDWARE, 50_000).kind, 'leader');
  assert.equal(
    whyMissed(step, { ...step, result: { ...step.result, throughput: 1e6 } }, HARDWARE, 50_000).kind,
    'unknown',
  );
  assert.equal(whyMissed(stalled, step, HARDWARE, 50_000).kind, 'disk-latency');
});

test("a node's scribe and worker are not blamed for each other's threads", () => {
  const writing = thread('fast path', 0.95);
  const applying = thread('state machine', 0.95);
  assert.equal(limitWith({ w1: writing, a: writing }).kind, 'unknown');
  assert.equal(limitWith({ b: applying, c: applying }).kind, 'unknown');
});

test('saturated bandwidth is still found when a scribe does not answer', () => {
  assert.equal(
    limitWith({ b: null }, withScribes({}, {}, { link: { ...LINK, bytesPerSecond: 3e5 } })).kind,
    'link-bandwidth',
  );
  const shared = { host: 'vm1', disk: { ...DISK, bytesPerSecond: 9e6 } };
  assert.equal(limitWith({ a: slow, b: null, c: slow }, withScribes(shared, shared, shared)).kind, 'disk-bandwidth');
});

test('the hardware is not blamed for a load whose calls fail', () => {
  const made = madeUpStep({ queueDepth: 1, millis: [0.25], callsPerSecond: 10 });
  const step = { ...made, result: { ...made.result, errors: { NO_SPACE: 900 } } };
  const { what } = whyMissed({ ...step, limit: limitOf(step, HARDWARE) }, step, HARDWARE, 50_000);
  assert.equal(what, 'cannot be told: calls failed with NO_SPACE');
});

test('a leader that holds writes back for a snapshot is not blamed for its thread', () => {
  assert.equal(limitWith({ w1: { throttled: 0.5, ...thread('event loop', 0.9) } }).kind, 'snapshots');
});
