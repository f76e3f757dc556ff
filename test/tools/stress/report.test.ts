/** Tests the schedule of a stress run, its advice, its headline and the rotation of its files, on made-up runs. */
import assert from 'node:assert/strict';
import { mkdirSync, statSync, truncateSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { test } from 'node:test';
import { describeHeadline } from '../../../src/cli/report-text.ts';
import { explain } from '../../../src/tools/stress/fault-costs.ts';
import { faultsFor } from '../../../src/tools/stress/faults.ts';
import { headlineOf } from '../../../src/tools/stress/headline.ts';
import { HistoryFiles, trimServerLogs } from '../../../src/tools/stress/history-files.ts';
import { Schedule } from '../../../src/tools/stress/schedule.ts';
import { type FaultRecord, type Observed, Timeline } from '../../../src/tools/stress/timeline.ts';
import { temporaryDirectory } from '../../harness/temporary.ts';

/** Returns the line of progress at the start of each fault, if every phase takes `phaseSeconds`. */
function follow(schedule: Schedule, phaseSeconds: number): string[] {
  const lines = [];
  for (let now = 0; !schedule.isOver(now); now += phaseSeconds) {
    if (schedule.begin(now) !== null) lines.push(schedule.describe(now));
    schedule.end(now + phaseSeconds);
  }
  return lines;
}

test('without a time limit, each fault comes once, however long it takes', () => {
  const schedule = new Schedule(1, faultsFor(false));
  const lines = follow(schedule, 100);
  assert.deepEqual([lines.length, schedule.missed], [faultsFor(false).length, []]);
  assert.match(lines[2]!, /^fault 3 of \d+: [a-z-]+; about .* left$/);
});

test('with a time limit, only faults that fit begin, and the others are named', () => {
  const schedule = new Schedule(1, ['lossy-deploy', 'kill'], 8);
  assert.deepEqual(follow(schedule, 4), ['fault 1 of 2: kill; 8 s left', 'round 2, fault 1 of 2: kill; 4 s left']);
  assert.deepEqual(schedule.missed, ['lossy-deploy']);
});

test('a long fault that has not come yet needs a margin, unless the run would have no fault', () => {
  assert.doesNotMatch(follow(new Schedule(1, ['scale', 'kill'], 50), 4).join(), /scale/);
  assert.equal(new Schedule(1, ['scale'], 50).begin(0), 'scale');
  assert.equal(new Schedule(1, ['scale'], 10).begin(0), null);
  assert.equal(new Schedule(1, ['wipe', 'kill'], 10).begin(20), 'kill');
});

test('a run begins with a kill, whatever its seed and however little time it has', () => {
  for (let seed = 0; seed < 20; seed++) assert.equal(new Schedule(seed, faultsFor(false), 1).begin(9), 'kill');
});

test('after a slow fault, the other faults are expected to be slow too', () => {
  assert.equal(follow(new Schedule(1, ['kill', 'pause'], 60), 40).length, 1);
});

const recorded = new Timeline().recorded(true);
const pauseWith = (gapSeconds: number, observed: Partial<Observed>): FaultRecord => ({
  name: 'pause',
  description: '',
  startSeconds: 10,
  endSeconds: 13,
  recoveredSeconds: 15,
  longestGapMillis: 1000 * gapSeconds,
  gapEndSeconds: 10 + gapSeconds,
  latencyMicros: recorded.latencyMicros,
  observed: {
    hasNewTerm: observed.leaders !== undefined,
    leaders: [],
    workerStarts: [null, null],
    scribeStarts: [null, null, null],
    electionTimeoutMillis: 300,
    logBytes: 2 ** 20,
    snapshotBytes: 0,
    ...observed,
  },
});

test('the cause of a gap and the advice follow from what was observed, and not from the name of the fault', () => {
  const leaders = [{ seconds: 10.5, text: 'w2 leads' }];
  const cases: [number, Partial<Observed>, string, string?][] = [
    [0.13, {}, 'No outage'],
    [0.6, { leaders }, 'An election', 'an --election-timeout-millis below 300'],
    [0.6, { leaders, workerStarts: [13, null] }, 'An election'],
    [2, { leaders }, 'Resuming after an election'],
    [2, { workerStarts: [11, 11] }, 'The restart of all workers'],
    [2, { workerStarts: [11, 11], logBytes: 2 ** 30 }, 'The restart of all workers', 'a smaller --snapshot-log-mib'],
    [2, { scribeStarts: [11, 11, null] }, 'No quorum'],
    [3.1, {}, 'The fault itself'],
    [1, { leaders: [{ seconds: 14, text: 'w2 leads' }] }, 'A stall during the fault'],
  ];
  for (const [gapSeconds, observed, cause, remedy] of cases) {
    const found = explain(pauseWith(gapSeconds, observed));
    assert.deepEqual([found.cause, found.remedy], [cause, remedy]);
  }
});

test('a busy host stands above the verdict, which is then not green', () => {
  const headline = headlineOf({
    verdict: 'valid',
    report: '',
    isFinished: true,
    noise: [{ host: 'vm1', seconds: 9, others: 0.8, stolen: 0 }],
    faults: [pauseWith(3.1, {})],
    doubts: [],
    missedFaults: [],
    unfinishedFault: null,
    recordBytes: null,
    recorded,
  } as never);
  assert.match(describeHeadline(headline), /^! Other programs used 80 %.*Valid.*The fault itself/s);
  assert.equal(headline.tiles[0]!.health, 'warning');
});

test('large histories and server logs move aside, and small ones stay', async () => {
  const directory = temporaryDirectory();
  const sizeOf = (name: string): number => statSync(join(directory, name)).size;
  const files = new HistoryFiles(directory);
  assert.equal(files.rotated(), files);
  truncateSync(join(directory, 'history.jsonl'), 2 ** 26);
  files.rotated().close();
  assert.deepEqual(['history.jsonl', 'history.jsonl.1'].map(sizeOf), [0, 2 ** 26]);
  mkdirSync(join(directory, 'logs'));
  writeFileSync(join(directory, 'logs/a.log'), Buffer.alloc(2 ** 23));
  writeFileSync(join(directory, 'logs/b.log'), 'b');
  await trimServerLogs(directory);
  assert.deepEqual(['logs/a.log', 'logs/a.log.1', 'logs/b.log'].map(sizeOf), [0, 2 ** 23, 1]);
});

test('the load between faults leaves out the time and the records of the faults', async () => {
  const timeline = new Timeline(true);
  const append = (mebibytes: number): void => {
    const times = { startMillis: performance.now(), endMillis: performance.now() };
    const outcome = { kind: 'answered', result: null } as const;
    timeline.observe({ isWrite: true, ...times, outcome, records: 1, bytes: mebibytes * 2 ** 20 });
  };
  append(200);
  await timeline.underFault(async () => append(100));
  append(400);
  const { tiles } = headlineOf({
    verdict: 'valid',
    report: '',
    noise: [],
    faults: [pauseWith(3.1, {})],
    doubts: [],
    missedFaults: [],
    unfinishedFault: null,
    recordBytes: timeline.recordBytes,
    underFaults: { ...timeline.underFaults, seconds: 4 },
    recorded: { ...recorded, seconds: 10 },
  } as never);
  assert.match(`${tiles[1]!.value}: ${tiles[1]!.note}`, /^100 MiB\/s between faults: .* was 70 MiB\/s/);
});
