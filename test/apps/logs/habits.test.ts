/**
 * Transfers of buffers and ended iterations, for the ways of reading that only named logs have. ../../contract/ has the
 * others.
 */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { setImmediate as turn } from 'node:timers/promises';
import { NamedLogs } from '../../../src/apps/logs/client/named-logs.ts';
import { QUERY } from '../../../src/apps/logs/format/queries.ts';
import type { LogService } from '../../../src/node/client/log-service.ts';
import { assertIndependent, assertWholeDespiteDetaching, bytesOf, MIXED } from '../../harness/transfers.ts';
import { FlushedLogs } from './flushed-logs.ts';
import { LocalLogs } from './local-logs.ts';

const CHECKS = [assertIndependent, assertWholeDespiteDetaching];

test('no record from a data blob shares the fate of another that is transferred', async (context) => {
  const world = new FlushedLogs(context, 1024);
  const log = world.logs.log('a');
  await log.appendBatch(MIXED);
  await world.pass(5000);
  for (const check of CHECKS) await check(bytesOf(log.read()), MIXED);
  assert.ok(world.dataBlobs.readTokensReleased > 0);
});

test('no message, dead letter or record of a prefix shares the fate of another that is transferred', async () => {
  for (const check of CHECKS) {
    const { logs } = new LocalLogs();
    const log = logs.log('a');
    await log.appendBatch(MIXED);
    await check(bytesOf(logs.follow()), MIXED);
    await check(bytesOf(log.group('consumed').consume({ max: 1000 })), MIXED);
    const failing = log.group('failing', { maxDeliveries: 1, deadLetter: 'failed' });
    await Promise.all((await failing.receive({ max: 1000 })).map((message) => message.release()));
    await failing.receive({ max: 1000 });
    await check(bytesOf(failing.deadLetters()), MIXED);
  }
});

test('an iteration that waits for a silent cluster ends when it is told to', async () => {
  const local = new LocalLogs();
  await local.logs.log('a').saveSnapshot(() => ({ index: 0, pieces: MIXED }));
  const read: LogService['read'] = (query, { signal } = {}) =>
    query[0] === QUERY.snapshot || query[0] === QUERY.abilities
      ? local.service.read(query)
      : new Promise((_, reject) => signal?.addEventListener('abort', () => reject(signal.reason)));
  const logs = new NamedLogs({ ...local.service, read });
  const log = logs.log('a');
  const iterations: AsyncIterable<unknown>[] = [
    log.read(),
    log.read({ reverse: true }),
    log.readBatches(),
    log.follow(),
    (await log.loadSnapshot())!,
    log.group('mail').consume(),
    log.group('mail').deadLetters(),
    logs.follow(),
    logs.list(),
  ];
  for (const iteration of iterations) {
    const iterator = iteration[Symbol.asyncIterator]();
    const waiting = iterator.next();
    await turn();
    await turn();
    await iterator.return!();
    assert.equal((await waiting).done, true);
  }
});
