/** Tests that several commands for one named log can be in flight, without harm to their order and without a hole. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { setImmediate as nextTurn } from 'node:timers/promises';
import type { NamedLog } from '../../../src/apps/logs/client/named-log.ts';
import { NamedLogs } from '../../../src/apps/logs/client/named-logs.ts';
import { decodeAnswers, encodeOperation, OPERATION, STATUS } from '../../../src/apps/logs/format/operations.ts';
import { MAX_LANES } from '../../../src/apps/logs/state/lanes.ts';
import { systemClock } from '../../../src/base/clock.ts';
import { ScriptoriumError } from '../../../src/base/errors.ts';
import type { LogService } from '../../../src/node/client/log-service.ts';
import { fc } from '../../harness/property.ts';
import { LocalLogs } from './local-logs.ts';
import { simulate } from './simulated-time.ts';

/** Two of these records do not fit in one command. */
const large = (number: number): Buffer => Buffer.alloc(600_000, number);
const upTo = (count: number): number[] => Array.from({ length: count }, (_, at) => at + 1);

/** A command on its way. The test decides whether and when it is applied, and what its caller is told. */
interface Pending {
  apply(): void;
  answer(): void;
  fail(code: 'MEMORY_FULL' | 'DEADLINE_EXCEEDED'): void;
}

/** Returns named logs whose commands the test answers. */
async function connect(local = new LocalLogs()) {
  const pending: Pending[] = [];
  const propose: LogService['propose'] = (command, options) =>
    new Promise((resolve, reject) => {
      const copy = Buffer.from(command);
      const value = options?.outOfLineValue && Buffer.from(options.outOfLineValue);
      let result: Uint8Array | undefined;
      const apply = (): Uint8Array => (result ??= local.apply(copy, value));
      pending.push({
        apply,
        answer: () => resolve((async () => ({ result: apply(), index: local.index }))()),
        fail: (code) => reject(new ScriptoriumError(code, 'it failed')),
      });
    });
  /** Answers all commands in order, also those that are sent meanwhile. */
  const answerAll = async (): Promise<void> => {
    for (await nextTurn(); pending.length > 0; await nextTurn()) pending.shift()!.answer();
  };
  const logs = new NamedLogs({ ...local.service, propose });
  return { local, pending, answerAll, logs, log: logs.log('orders') };
}

const outcomes = async (calls: readonly Promise<unknown>[]): Promise<unknown[]> =>
  (await Promise.allSettled(calls)).map((call) => (call.status === 'fulfilled' ? call.value : call.reason.code));

async function stored(log: NamedLog): Promise<number[]> {
  const found: number[] = [];
  for await (const { bytes } of log.read()) found.push(bytes[0]!);
  return found;
}

test('a burst has several commands in flight, up to a limit, and its calls resolve in order', async () => {
  const { log, pending, answerAll } = await connect();
  const resolved: number[] = [];
  for (const number of upTo(16)) void log.append(large(number)).then((index) => resolved.push(index));
  await nextTurn();
  assert.equal(pending.length, 14);
  for (const command of pending) command.apply();
  pending.reverse();
  await answerAll();
  assert.deepEqual([resolved, await stored(log)], [upTo(16), upTo(16)]);
});

test('commands that overtake an earlier command are sent again, with the bytes that they had', async () => {
  const { log, pending, answerAll } = await connect();
  const record = large(0);
  const calls = outcomes(upTo(4).map((number) => log.append(record.fill(number))));
  record.fill(99);
  await nextTurn();
  pending[2]!.apply();
  pending.pop()!.fail('DEADLINE_EXCEEDED');
  await answerAll();
  assert.deepEqual([await calls, await stored(log)], [upTo(4), upTo(4)]);
});

test('a refusal stops the commands in flight behind it, but not the other logs in those commands', async () => {
  const { log, logs, pending, answerAll } = await connect();
  const calls = outcomes([
    log.append(large(1)),
    log.append(large(2), { at: 9 }),
    log.append(large(3)),
    logs.log('other').append(Buffer.of(1)),
    log.setCursor('done', 3),
  ]);
  await nextTurn();
  assert.equal(pending.length, 3);
  await answerAll();
  assert.deepEqual(await calls, [1, 'INDEX_TAKEN', 'EARLIER_FAILED', 1, 'EARLIER_FAILED']);
  assert.deepEqual([await stored(log), (await log.status()).cursors.size], [[1], 0]);
});

test('a command in flight is executed behind a lost answer, but not behind a lost command', async () => {
  for (const isApplied of [true, false]) {
    const { log, pending, answerAll } = await connect();
    const calls = outcomes(upTo(2).map((number) => log.append(large(number))));
    await nextTurn();
    if (isApplied) pending[0]!.apply();
    pending.shift()!.fail('DEADLINE_EXCEEDED');
    await answerAll();
    assert.deepEqual(await calls, ['DEADLINE_EXCEEDED', isApplied ? 2 : 'EARLIER_FAILED']);
    assert.deepEqual(await stored(log), isApplied ? [1, 2] : []);
  }
});

test('whatever happens to the commands, the log holds the start of the burst, and no answer lies', async () => {
  const event = fc.record({
    kind: fc.constantFrom('append', 'append', 'append', 'append', 'apply', 'answer', 'answer', 'lose', 'restart'),
    number: fc.nat(19),
  });
  const run = fc.asyncProperty(fc.array(event, { maxLength: 60, size: 'max' }), fc.boolean(), async (events, hasAt) => {
    const { local, log, pending, answerAll } = await connect();
    const calls: Promise<number | ScriptoriumError>[] = [];
    const late: Pending[] = [];
    let hasFailed = false;
    const append = (variant: number): Promise<number | ScriptoriumError> => {
      const at = calls.length + 1;
      const record = variant === 19 ? ('text' as never) : Buffer.alloc(variant % 3 === 0 ? 17_000 : 1, at);
      return log.append(record, hasAt ? { at } : variant === 18 ? { at: 999 + 2 * at } : {}).catch((error) => {
        hasFailed = true;
        return error;
      });
    };
    for (const { kind, number } of events) {
      const position = number % Math.max(1, pending.length);
      if (kind === 'restart') local.restart();
      else if (kind === 'apply') pending[position]?.apply();
      else if (kind === 'answer') pending.splice(position, 1)[0]?.answer();
      else if (kind === 'lose' && number < 5) late.push(...pending.splice(position, 1));
      else if (kind === 'append' && !hasFailed) calls.push(append(number));
      late.at(-1)?.fail('DEADLINE_EXCEEDED');
      if (number % 4 !== 0) await nextTurn();
    }
    // A failure is reported one turn after the last answer, and that may let independent changes go.
    for (let left = calls.length; left >= 0; left--) await answerAll();
    for (const command of late) command.apply();
    const found = await stored(log);
    assert.deepEqual(found, upTo(found.length));
    for (const [position, outcome] of (await Promise.all(calls)).entries())
      if (typeof outcome === 'number') assert.equal(found[position], outcome);
      else assert.ok(position >= found.length || outcome.outcome === 'unknown');
  });
  await fc.assert(run, { numRuns: 100 });
});

test('the lanes survive a snapshot, and the lane that was used least recently is forgotten', () => {
  const local = new LocalLogs();
  const send = (lane: number, sequence: number): number => {
    const mark = { lane, sequence };
    const command = encodeOperation({ kind: OPERATION.truncatePrefix, log: 'a', fence: 0, upTo: 0, mark });
    return decodeAnswers(local.apply(command), 1)[0]!.status;
  };
  for (const lane of upTo(MAX_LANES)) send(lane, 1);
  send(1, 2);
  local.restart();
  send(MAX_LANES + 1, 1);
  assert.deepEqual([send(1, 3), send(2, 2), send(3, 2)], [STATUS.done, STATUS.outOfSequence, STATUS.done]);
});

test('64 appends of 64 KiB take one round trip, also for a new client', () =>
  simulate(async (local) => {
    const roundTripMillis = 100;
    const travel = () => new Promise<void>((resolve) => systemClock.setTimer(roundTripMillis, resolve));
    const log = new NamedLogs({
      ...local.service,
      read: (query) => Promise.all([local.service.read(query), travel()]).then(([answer]) => answer),
      propose: (...given) => Promise.all([local.service.propose(...given), travel()]).then(([applied]) => applied),
    }).log('orders');
    const roundTripsOfBurst = async (): Promise<number> => {
      const began = systemClock.now();
      await Promise.all(upTo(64).map(() => log.append(Buffer.alloc(65_536))));
      return (systemClock.now() - began) / roundTripMillis;
    };
    assert.deepEqual([await roundTripsOfBurst(), await roundTripsOfBurst()], [1, 1]);
  }));
