/** Tests `ScribeHost`, which owns the journal: how it routes the journal's events to logs, and opens and closes. */
import assert from 'node:assert/strict';
import { type TestContext, test } from 'node:test';
import { systemClock } from '../../../src/base/clock.ts';
import { ScriptoriumError } from '../../../src/base/errors.ts';
import { silentLogger } from '../../../src/base/log.ts';
import { ScribeHost } from '../../../src/node/scribe/host.ts';
import { routeJournalEvents } from '../../../src/node/scribe/journal-events.ts';
import { ScribeLog } from '../../../src/node/scribe/log.ts';
import type { HostedLog } from '../../../src/node/scribe/log-host.ts';
import { JournalStore } from '../../../src/node/scribe/log-store.ts';
import { ScribeMetrics } from '../../../src/node/scribe/metrics.ts';
import { createRig, startRig } from '../../harness/cluster.ts';

/** Returns a fake log that records the calls of its host in `calls`. */
function recordingLog(name: string, calls: string[], more: Partial<HostedLog> = {}): HostedLog {
  return {
    commitIndex: 0,
    durable: (writeSequence) => void calls.push(`${name} durable ${writeSequence}`),
    damaged: ({ from, to }) => void calls.push(`${name} damaged ${from}-${to}`),
    journalFailed: () => void calls.push(`${name} journalFailed`),
    acceptAt: () => Promise.reject(new Error('this log takes no connections')),
    listening() {},
    sample() {},
    spaceMeasured() {},
    halt: () => void calls.push(`${name} halt`),
    disconnect: async () => void calls.push(`${name} disconnect`),
    close: async () => void calls.push(`${name} close`),
    ...more,
  };
}

/** The journal's callbacks for two logs, with the numbers 0 and 1. */
function twoRoutedLogs() {
  const calls: string[] = [];
  const metrics = new ScribeMetrics(systemClock, silentLogger);
  const journal = routeJournalEvents({
    logs: new Map([
      [0, recordingLog('first', calls)],
      [1, recordingLog('second', calls)],
    ]),
    metrics,
    logger: silentLogger,
    spaceChanged() {},
    failed: ({ code }) => void calls.push(`host ${code}`),
  });
  return { calls, metrics, journal };
}

async function formattedScribe(context: TestContext) {
  const rig = await createRig(context);
  await rig.format();
  const options = { directory: rig.pathOf('s0'), host: '127.0.0.1', port: 0, allowBuffered: true };
  return { rig, options };
}

/** Gives the directory a log with the number 1, in term 7. */
async function addSecondLog(options: Parameters<typeof ScribeHost.open>[0]): Promise<void> {
  const host = await ScribeHost.open(options);
  new JournalStore(host.journal, 1).write({ kind: 'hardState', hardState: { term: 7, votedFor: null } });
  await host.close();
}

test('damage is reported only to the log that contains it', () => {
  const { calls, journal } = twoRoutedLogs();
  journal.onDamage({ sublog: 1, from: 4, to: 6, segment: 'segment-1.log', offset: 0 });
  journal.onDamage({ sublog: 2, from: 8, to: 9, segment: 'segment-1.log', offset: 0 });
  assert.deepEqual(calls, ['second damaged 4-6']);
});

test('a group commit is reported to every log, and counted once', () => {
  const { calls, metrics, journal } = twoRoutedLogs();
  journal.onDurable(5, 100, false);
  assert.deepEqual(calls, ['first durable 5', 'second durable 5']);
  assert.equal(metrics.syncs.count, 1);
});

test('the host does not count a group commit that a fast path counts', () => {
  const { metrics, journal } = twoRoutedLogs();
  journal.onDurable(5, 100, true);
  assert.equal(metrics.syncs.count, 0);
});

test("every log is told of the journal's failure before the host is", () => {
  const { calls, journal } = twoRoutedLogs();
  journal.onFailure(new ScriptoriumError('JOURNAL_FAILED', 'a write has failed'));
  assert.deepEqual(calls, ['first journalFailed', 'second journalFailed', 'host JOURNAL_FAILED']);
});

test('a host closes its log in stages, and keeps the directory locked until the log is closed', async (context) => {
  const { options } = await formattedScribe(context);
  const host = await ScribeHost.open(options);
  const calls: string[] = [];
  const close = async (): Promise<void> => {
    await assert.rejects(ScribeHost.open(options), { code: 'LOCKED' });
    calls.push('log close');
  };
  host.attach(0, recordingLog('log', calls, { close }));
  await host.close();
  assert.deepEqual(calls, ['log halt', 'log disconnect', 'log close']);
  await (await ScribeHost.open(options)).close();
});

test('a log recovers the state that the journal has under its number', async (context) => {
  const { options } = await formattedScribe(context);
  await addSecondLog(options);
  const host = await ScribeHost.open(options);
  try {
    const { term, tail } = (await ScribeLog.open(1, host, {})).status();
    assert.equal(term, 7);
    assert.equal(tail.index, 0, "the cluster's log has an entry, but this one has none");
  } finally {
    await host.close();
  }
});

test('a scribe whose port is taken leaves no timer behind, and unlocks its directory', async (context) => {
  const other = await startRig(context);
  const { rig } = await formattedScribe(context);
  const port = await other.portOf('s0');
  const timers = (): number => process.getActiveResourcesInfo().filter((kind) => kind === 'Timeout').length;
  await assert.rejects(rig.startScribe(0, { port }), { code: 'PORT_IN_USE' });
  await other.stopAll();
  assert.equal(timers(), 0);
  assert.equal((await rig.startScribe(0)).status().scribeId, 's0');
});
