/** Tests what a failed assertion does to a real scribe and a real worker that run in the same thread. */
import assert from 'node:assert/strict';
import { EventEmitter, once } from 'node:events';
import { connect } from 'node:net';
import { type TestContext, test } from 'node:test';
import { setImmediate } from 'node:timers/promises';
import { silentLogger } from '../../src/base/log.ts';
import { assert as assertInvariant } from '../../src/core/assert.ts';
import { splitAddress } from '../../src/net/address.ts';
import { createRig } from '../harness/cluster.ts';

const machine = { module: new URL('./machine/machines/recorder.js', import.meta.url), settings: { prefix: '#' } };
/** Far longer than a test may take. */
const TIMEOUT = { deadlineMillis: 600_000 };
const REPORT = { name: 'InvariantError', message: /"one is two"\. This is a bug in Scriptorium\..*Start it again/ };

/** Fails an assertion and catches the error, as code would that mistakes it for one failed request. */
const failAnAssertion = (): void => assert.throws(() => assertInvariant(false, 'one is two'), REPORT);

/** Starts a scribe and a worker, which have acknowledged the command "one". */
async function start(context: TestContext) {
  const logged: string[] = [];
  const error = (fields: object, message: string) => void logged.push(`${message} ${JSON.stringify(fields)}`);
  const logger = { ...silentLogger, error };
  const rig = await createRig(context);
  await rig.format();
  const scribe = await rig.startScribe(0, { logger });
  const worker = await rig.startWorker('w1', { machine, logger });
  await worker.propose(Buffer.from('one'), TIMEOUT);
  return { rig, scribe, worker, logged };
}

test('a failed assertion is reported by both servers, even if its error is caught', async (context) => {
  const { scribe, worker, logged } = await start(context);
  failAnAssertion();
  for (const server of [scribe, worker]) assert.match(String(await server.failed), REPORT.message);
  for (const role of ['scribe', 'worker'])
    assert.match(logged.join('\n'), new RegExp(`this ${role} stops .*one is two.*failed-assertion\\.test`));
});

test('after a failed assertion, a scribe stores nothing more and closes its port by itself', async (context) => {
  const { scribe } = await start(context);
  const { tail } = scribe.status();
  failAnAssertion();
  await assert.rejects(once(connect(splitAddress(scribe.address)), 'connect'), { code: /ECONNREFUSED|ECONNRESET/ });
  assert.deepEqual(scribe.status().workers, []);
  assert.deepEqual(scribe.status().tail, tail);
});

test('after a failed assertion, a worker fails the calls in progress and refuses new ones', async (context) => {
  const { worker } = await start(context);
  const inProgress = worker.propose(Buffer.from('two'), TIMEOUT);
  failAnAssertion();
  await assert.rejects(inProgress);
  await assert.rejects(async () => await worker.propose(Buffer.from('three'), TIMEOUT), { code: 'CLOSED' });
});

test('servers that are started again after a failed assertion have every acknowledged command', async (context) => {
  const { rig } = await start(context);
  failAnAssertion();
  await rig.stopAll();
  await rig.startScribe(0);
  const worker = await rig.startWorker('w1', { machine });
  assert.match(Buffer.from(await worker.read(Buffer.from(''), TIMEOUT)).toString(), /:one$/);
});

test('a failed assertion ends a planned stop at once, without waiting for the services to flush', async (context) => {
  const rig = await createRig(context);
  await rig.format();
  await rig.startScribe(0);
  const events = new EventEmitter();
  let isServiceStopped = false;
  const slow = () => ({
    flush: () => new Promise<void>((resolve) => events.once('release', resolve).emit('flushing')),
    stop: () => {
      isServiceStopped = true;
    },
  });
  const worker = await rig.startWorker('w1', { machine, services: { slow } });
  await worker.propose(Buffer.from('one'), TIMEOUT);
  const flushing = once(events, 'flushing');
  const stopped = worker.stop();
  await flushing;
  failAnAssertion();
  await setImmediate();
  const wasStopped = isServiceStopped;
  events.emit('release');
  await stopped;
  assert.ok(wasStopped);
});
