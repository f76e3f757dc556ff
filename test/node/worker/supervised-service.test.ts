/** Tests, on a manual clock, services that throw, reject or hang, and the commands that services hold back. */

import assert from 'node:assert/strict';
import { test } from 'node:test';
import { setImmediate as turn } from 'node:timers/promises';
import { Alarms } from '../../../src/base/alarms/alarms.ts';
import { ScriptoriumError } from '../../../src/base/errors.ts';
import { silentLogger } from '../../../src/base/log.ts';
import type { BuiltInContext, BuiltInServiceFactory, LazyService } from '../../../src/node/worker/built-in-service.ts';
import { Admission } from '../../../src/node/worker/proposals/admission.ts';
import { Outcomes } from '../../../src/node/worker/proposals/proposals.ts';
import { SupervisedService } from '../../../src/node/worker/supervised-service.ts';
import { gauge } from '../../../src/service.ts';
import { ManualClock } from '../../harness/manual-clock.ts';

const BYTE = Uint8Array.of(1);
const throws = (): never => assert.fail('broken');
const rejects = async (): Promise<never> => throws();
const hangs = (): Promise<never> => new Promise(() => {});

function supervise(source: ((worker: BuiltInContext) => unknown) | LazyService) {
  const clock = new ManualClock();
  const alarms = new Alarms(silentLogger, clock);
  const world = { leads: true };
  const worker = { isLeader: () => world.leads, loggedMillis: () => clock.now(), resumeWrites() {} };
  const contextOf = (signal: AbortSignal) => ({ ...worker, signal }) as BuiltInContext;
  const service: SupervisedService = new SupervisedService('own', source as BuiltInServiceFactory, {
    clock,
    wakeClock: clock,
    alarms,
    contextOf,
    requestReport: () => service.applied(undefined),
    needed() {},
  });
  service.isRequired = true;
  service.start();
  const pass = async (millis: number): Promise<void> => {
    clock.advance(millis);
    await turn();
  };
  const read = async () => await service.read(BYTE, { timeoutMillis: 1000 });
  const fault = (wanted = 'failed-service'): string => {
    service.checkAlarms(false);
    service.status();
    return alarms.list().find(({ code }) => code === wanted)?.detail ?? '';
  };
  return { service, alarms, world, pass, read, fault };
}

for (const fails of [throws, rejects])
  for (const hook of ['its factory', 'applied', 'changed', 'admit'])
    test(`if ${hook} ${fails.name}, a service is unavailable until it is recreated with the last report`, async () => {
      const signals: AbortSignal[] = [];
      const reports: unknown[] = [];
      const { service, pass, read, fault } = supervise(({ signal }) => {
        const sound = { read: async () => BYTE, applied: (report: unknown) => reports.push(report) };
        if (signals.push(signal) > 1) return sound;
        return hook === 'its factory' ? fails() : { read: sound.read, [hook]: fails, stop: fails };
      });
      service.applied('last');
      assert.equal(service.admit(1), null);
      await pass(0);
      await assert.rejects(read(), { code: 'NO_LEADER', retriable: true, message: /service own/ });
      assert.match(fault(), new RegExp(`^${hook}: `));
      await pass(1000);
      assert.deepEqual([await read(), reports, signals.map(({ aborted }) => aborted)], [BYTE, ['last'], [true, false]]);
      await pass(60_000);
      assert.equal(fault(), '');
    });

test('a pending query fails when its service fails', async () => {
  const { service, read } = supervise(() => ({ read: () => turn(BYTE), applied: throws }));
  const open = read();
  service.applied(1);
  await assert.rejects(open, { code: 'NO_LEADER' });
});

test('a `read` that throws, rejects, hangs or returns no bytes fails the query and raises an alarm', async () => {
  for (const fails of [throws, rejects, hangs, async () => 'text', () => Promise.reject(Object.create(null))]) {
    const { pass, read, fault } = supervise(() => ({ read: fails }));
    const refused = assert.rejects(read(), { code: 'COMMAND_FAILED', outcome: 'not-executed' });
    await pass(0);
    await pass(31_000);
    await refused;
    assert.match(fault(), /^read: /);
  }
});

test('a refused query or an oversized answer raises no alarm about the service', async () => {
  const answers = {
    BAD_FRAME: () => Promise.reject(new ScriptoriumError('BAD_FRAME', 'no query')),
    TOO_LARGE: async () => new Uint8Array(2 ** 23),
  };
  for (const [code, answer] of Object.entries(answers)) {
    const { read, fault } = supervise(() => ({ read: answer }));
    await assert.rejects(read(), { code });
    assert.equal(fault(), '');
  }
});

test('damage that a read finds raises an alarm, and so does a refused job until it succeeds', async () => {
  let isFull = true;
  const { read, pass, fault } = supervise(({ wakeAt }) => {
    wakeAt(0);
    return {
      read: () => Promise.reject(new ScriptoriumError('CORRUPT', 'data blob 7')),
      wake: async () => isFull && Promise.reject(new ScriptoriumError('NO_SPACE', 'full')),
    };
  });
  await assert.rejects(read(), { code: 'CORRUPT' });
  await pass(1);
  assert.deepEqual([fault('failed-read'), fault('failing-job'), fault()], ['data blob 7', 'full', '']);
  isFull = false;
  await pass(250);
  assert.equal(fault('failing-job'), '');
});

test('`wake` runs only on the leader and one call at a time, and is repeated only after a failure', async () => {
  for (const [wake, expected, shown] of [
    [async () => {}, 1, ''],
    [rejects, 3, 'wake: broken'],
    [throws, 3, 'wake: broken'],
    [hangs, 1, 'wake: it did not finish in time'],
  ] as const) {
    let calls = 0;
    const { service, world, pass, fault } = supervise(({ wakeAt }) => {
      wakeAt(100);
      return { wake: () => ++calls && wake() };
    });
    world.leads = false;
    await pass(200);
    assert.equal(calls, 0);
    world.leads = true;
    service.changed();
    for (const millis of [0, 249, 1, 30_000]) await pass(millis);
    assert.deepEqual([calls, fault()], [expected, shown]);
  }
});

test("a service's malformed status or metrics are left out, and raise an alarm", () => {
  const shapes = [
    { stats: { big: 1n } },
    { tiles: [null] },
    { alarms: [] },
    { lines: ['x'.repeat(2 ** 20)] },
    [{ name: 'm' }],
    [gauge('a-b', '', 1)],
    [gauge('a', '', [{ labels: { 'x y': '' }, value: 1 }])],
  ];
  for (const fails of [throws, rejects, ...shapes.map((shape) => () => shape)])
    for (const hook of ['status', 'metrics']) {
      const { service, fault } = supervise(() => ({ [hook]: fails }));
      assert.deepEqual([service.metrics(), Object.keys(service.status() ?? {})], [[], []]);
      assert.match(fault(), new RegExp(`^${hook}: `));
    }
});

test('a `liveDataBlobs` that fails or hangs gives its caller an error, and raises an alarm', async () => {
  for (const fails of [throws, rejects, hangs]) {
    const { service, pass, fault } = supervise(() => ({ liveDataBlobs: fails }));
    await Promise.all([assert.rejects(service.liveDataBlobs(1)), pass(30_000)]);
    assert.match(fault(), /^liveDataBlobs: /);
  }
});

test('a service that has admitted nothing for ten seconds raises an alarm while commands wait', async () => {
  let why: string | null = 'full';
  const { service, alarms, pass } = supervise(() => ({ admit: () => why }));
  const shown = (isHolding = true) => {
    service.checkAlarms(isHolding);
    return alarms.list().map(({ code, detail }) => [code, detail]);
  };
  service.admit(1);
  await pass(9999);
  service.admit(1);
  assert.deepEqual(shown(), []);
  await pass(1);
  assert.deepEqual([shown(), shown(false)], [[['held-writes', 'full']], []]);
  why = null;
  service.admit(1);
  assert.deepEqual(shown(), []);
});

test('the alarm about held writes ends when its service is stopped', async () => {
  const { service, alarms, pass } = supervise(() => ({ admit: () => 'full' }));
  service.admit(1);
  await pass(10_000);
  service.checkAlarms(true);
  assert.equal(alarms.list().length, 1);
  await service.stop();
  service.checkAlarms(true);
  assert.deepEqual(alarms.list(), []);
});

test('a `checkAlarms` that fails raises an alarm itself', () => {
  for (const fails of [throws, rejects])
    assert.match(supervise(() => ({ checkAlarms: fails })).fault(), /^checkAlarms: /);
});

test('a `flush` or `stop` that fails or hangs does not keep the worker from stopping', async () => {
  for (const fails of [throws, rejects, hangs])
    for (const hook of ['flush', 'stop'] as const) {
      const { service, pass, fault } = supervise(() => ({ [hook]: fails }));
      await Promise.all([service[hook](), pass(5000)]);
      assert.match(fault(), new RegExp(`^${hook}: `));
    }
});

test('held commands are proposed in their order, or are refused as not executed', () => {
  const clock = new ManualClock();
  const events: string[] = [];
  let admitted = 0;
  let allowed = 0;
  const admission = new Admission({
    clock,
    outcomes: new Outcomes(),
    admit: () => (admitted < allowed ? null : 'full'),
    isFullFor: () => false,
    propose: (proposal) => proposal.settle({ kind: 'applied', firstIndex: ++admitted, results: BYTE }),
  });
  const propose = (name: string, timeoutMillis = 900, bytes = 60): void =>
    admission.propose({
      count: 0,
      bytes,
      evenIfFull: false,
      timeoutMillis,
      write() {},
      settle: (end) => events.push(end.kind === 'failed' ? `${name} ${end.error.outcome}` : name),
    });
  propose('a');
  propose('b', 10);
  propose('huge', 900, 2 ** 25);
  propose('c');
  clock.advance(20);
  allowed = 2;
  propose('d');
  admission.resume();
  assert.deepEqual(events.splice(0), ['huge not-executed', 'b not-executed', 'a', 'c']);
  allowed = 4;
  admission.resume();
  propose('e');
  assert.deepEqual([events.splice(0), clock.pending], [['d', 'e'], []]);
  for (let count = 0; count < 100; count++) propose('empty', 2e9, 0);
  propose('large', 900, 2 ** 24 - 100_000);
  assert.deepEqual(events, ['large not-executed'], 'each counts for more than its bytes');
  clock.advance(60_000);
  assert.equal(events.length, 101);
});

test('commands wait behind an out-of-line value until the scribes say that it does not fit', () => {
  const events: string[] = [];
  let isFull = false;
  const admission = new Admission({
    clock: new ManualClock(),
    outcomes: new Outcomes(),
    admit: (_bytes, outOfLineBytes) => (outOfLineBytes > 0 ? 'no room' : null),
    isFullFor: () => isFull,
    propose: (proposal) => proposal.settle({ kind: 'applied', firstIndex: 1, results: BYTE }),
  });
  const proposeBoth = (): void => {
    for (const outOfLineValue of [BYTE, undefined])
      admission.propose({
        count: 0,
        bytes: 60,
        outOfLineValue,
        evenIfFull: false,
        timeoutMillis: 900,
        write() {},
        settle: ({ kind }) => events.push(kind),
      });
  };
  proposeBoth();
  assert.equal(events.length, 0);
  isFull = true;
  admission.resume();
  proposeBoth();
  assert.deepEqual(events, ['failed', 'applied', 'failed', 'applied']);
});

const OTHER = Uint8Array.of(2);

/** A service that starts on demand, and takes the query BYTE. Its code fails to load `failures` times. */
function dormant(failures = 0) {
  const seen = { loads: 0, reports: [] as unknown[] };
  const hooks = { read: async () => BYTE, applied: (report: unknown) => void seen.reports.push(report) };
  const load = async () => (++seen.loads > failures ? () => hooks : throws());
  return { seen, ...supervise({ load, onDemand: { takes: (query) => query === BYTE } }) };
}

test('a dormant service is loaded at its first report, and holds up no other query meanwhile', async () => {
  const { service, seen, pass } = dormant();
  service.applied(undefined);
  await pass(60_000);
  assert.deepEqual([service.isDormant, seen.loads], [true, 0]);
  service.applied('first');
  assert.equal(service.read(OTHER, { timeoutMillis: 1000 }), null);
  service.applied('second');
  await pass(0);
  assert.deepEqual([service.isDormant, seen], [false, { loads: 1, reports: ['second'] }]);
});

test('a dormant service starts after a missed report, which may have been its first', async () => {
  const { service, pass, read } = dormant();
  service.missedReport('it throws');
  await pass(1000);
  assert.deepEqual([service.isDormant, await read()], [false, BYTE]);
});

test('a query waits for the start of its dormant service, but not for a service that cannot be loaded', async () => {
  const { service, pass, read, fault } = dormant(1);
  assert.deepEqual([service.mustStartFor(BYTE), service.mustStartFor(OTHER)], [true, false]);
  await service.need();
  assert.match(fault(), /^loading: /);
  await assert.rejects(read(), { code: 'NO_LEADER', retriable: true });
  await pass(1000);
  assert.deepEqual([await read(), service.mustStartFor(BYTE)], [BYTE, false]);
});
