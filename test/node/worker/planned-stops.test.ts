/** Tests, on a manual clock, what a worker logs when scribes stop with and without a goodbye. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { type ErrorCode, ScriptoriumError } from '../../../src/base/errors.ts';
import { silentLogger } from '../../../src/base/log.ts';
import { scribeKey } from '../../../src/core/messages.ts';
import { unavailableView } from '../../../src/node/worker/health/cluster-view.ts';
import { Readiness } from '../../../src/node/worker/health/readiness.ts';
import { ManualClock } from '../../harness/manual-clock.ts';

/** Returns a worker that has served with the scribes a, b and c for a minute. */
function servingWorker() {
  const clock = new ManualClock();
  const warnings: string[] = [];
  const absent = new Set<string>();
  let fault: ErrorCode | null = null;
  const view = () => {
    const code = absent.size > 1 ? 'NO_QUORUM' : fault;
    return {
      ...unavailableView(new ScriptoriumError('NO_LEADER', '')),
      unavailableReason: code && new ScriptoriumError(code, code),
      scribes: [...'abc'].map((id) => ({ scribeId: id, storageUuid: id, address: id, isReached: !absent.has(id) })),
      applied: 0,
    };
  };
  const readiness = new Readiness(view, { ...silentLogger, warn: (_, message) => warnings.push(message) }, clock);
  readiness.start();
  clock.advance(60_000);
  return {
    crash: (id: string) => absent.add(id),
    stop(id: string) {
      absent.add(id);
      readiness.plannedStops.saidGoodbye(scribeKey(id));
    },
    start(id: string) {
      absent.delete(id);
      readiness.plannedStops.returned(scribeKey(id));
    },
    failWork: () => readiness.logFailedWork('warn', {}, 'no snapshot'),
    fail(code: ErrorCode | null) {
      fault = code;
    },
    warningsWithin(seconds: number): string[] {
      clock.advance(1000 * seconds);
      return warnings.splice(0);
    },
  };
}

test('a scribe that says goodbye and returns in time causes no warning, but its later crash does', () => {
  const worker = servingWorker();
  worker.stop('a');
  assert.deepEqual(worker.warningsWithin(25), []);
  worker.start('a');
  assert.deepEqual(worker.warningsWithin(2), []);
  worker.crash('a');
  assert.deepEqual(worker.warningsWithin(2), ['scribe lost']);
});

test('scribes that say goodbye and stay away cause warnings after 30 seconds', () => {
  const worker = servingWorker();
  worker.stop('a');
  worker.stop('b');
  assert.deepEqual(worker.warningsWithin(29), []);
  assert.deepEqual(worker.warningsWithin(3), ['scribe lost', 'scribe lost', 'quorum lost']);
});

test('a planned stop that takes the quorum after a crash causes a warning at once', () => {
  const worker = servingWorker();
  worker.crash('a');
  assert.deepEqual(worker.warningsWithin(2), ['scribe lost']);
  worker.stop('b');
  assert.deepEqual(worker.warningsWithin(2), ['quorum lost']);
});

test('the election after a planned loss of the quorum causes no warning, but a later lack of a leader does', () => {
  const worker = servingWorker();
  for (const id of 'ab') worker.stop(id);
  worker.fail('NO_LEADER');
  assert.deepEqual(worker.warningsWithin(10), []);
  for (const id of 'ab') worker.start(id);
  assert.deepEqual(worker.warningsWithin(5), []);
  worker.fail(null);
  assert.deepEqual(worker.warningsWithin(1), []);
  worker.fail('NO_LEADER');
  assert.deepEqual(worker.warningsWithin(2), ['cannot serve']);
});

test('a planned stop does not excuse a worker that has halted', () => {
  const worker = servingWorker();
  worker.stop('a');
  worker.fail('HALTED');
  assert.deepEqual(worker.warningsWithin(2), ['cannot serve']);
});

test('failed background work is a warning, except just after most scribes were stopped on purpose', () => {
  const worker = servingWorker();
  worker.stop('a');
  worker.failWork();
  assert.deepEqual(worker.warningsWithin(1), ['no snapshot']);
  worker.stop('b');
  worker.failWork();
  assert.deepEqual(worker.warningsWithin(1), []);
  worker.warningsWithin(30);
  worker.failWork();
  assert.deepEqual(worker.warningsWithin(1), ['no snapshot']);
});
