/** Tests that a node's drain waits for the changes that a client of named logs still holds. All times are simulated. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { NamedLogs } from '../../../src/apps/logs/client/named-logs.ts';
import { pause } from '../../../src/base/clock.ts';
import { ScriptoriumError } from '../../../src/base/errors.ts';
import type { Caller } from '../../../src/embed/channel/caller.ts';
import { Drain } from '../../../src/embed/drain.ts';
import type { LogService } from '../../../src/node/client/log-service.ts';
import type { LocalLogs } from './local-logs.ts';
import { simulate } from './simulated-time.ts';

/** Returns a log whose commands take a millisecond each, and the drain that closes its service. */
function connect({ service }: LocalLogs) {
  const calls: Promise<unknown>[] = [];
  let isClosed = false;
  const propose: LogService['propose'] = async (command, options) => {
    if (isClosed) throw new ScriptoriumError('CLOSED', 'the node was stopped');
    const copy = Buffer.from(command);
    const call = pause(1).then(() => service.propose(copy, options));
    calls.push(call);
    return await call;
  };
  const caller = { close: () => (isClosed = true), settled: () => Promise.allSettled(calls.splice(0)) };
  const drain = new Drain(caller as unknown as Caller, assert.ifError);
  const log = new NamedLogs({ ...service, propose, onStop: (end) => drain.add(end) }).log('orders');
  /** Starts 400 changes that need hundreds of commands, because appends and truncations do not share one. */
  const burst = (): Promise<unknown>[] =>
    Array.from({ length: 200 }, () => [log.append(Buffer.from('order')), log.truncatePrefix(1)]).flat();
  return { drain, log, burst };
}

test('a drain waits for a burst that needs many round trips', () =>
  simulate(async (local) => {
    const { drain, log, burst } = connect(local);
    const [isDrained] = await Promise.all([burst(), drain.run(5000)].flat().reverse());
    assert.deepEqual([isDrained, (await log.status()).lastIndex], [true, 200]);
  }));

test('a drain ends although a writer always has further changes waiting', () =>
  simulate(async (local) => {
    const { drain, burst } = connect(local);
    const write = async (): Promise<void> => {
      for (let previous = Promise.all(burst()); ; ) {
        const next = Promise.all(burst());
        next.catch(() => {});
        await previous;
        previous = next;
      }
    };
    let code: unknown;
    write().catch((error: ScriptoriumError) => (code = error.code));
    assert.equal(await drain.run(60_000), true);
    while (code === undefined) await pause(1);
    assert.equal(code, 'CLOSED');
  }));
