/** Tests what callers and operators see of the table of idempotency keys, on a real cluster. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { TYPED_QUERY } from '../../../../src/apps/typed/format/calls.ts';
import { pause } from '../../../../src/base/clock.ts';
import { machineClient } from '../../../../src/machine.ts';
import { runHere } from '../../../cli/in-process.ts';
import { LONG, startCluster } from '../../../node/worker/releases.ts';
import type shop from './small-table.ts';

const POLL_MILLIS = 20;

test('a table of idempotency keys that fills up', async (context) => {
  const cluster = await startCluster(context);
  const worker = await cluster.start(0, new URL('./small-table.js', import.meta.url));
  const { commands } = machineClient<typeof shop>(worker);
  let keys = 0;
  const call = (name: 'sell' | 'browse', idempotencyScope: string, count = 1) =>
    Promise.all(
      Array.from({ length: count }, () =>
        commands[name](undefined, { ...LONG, idempotencyKey: `${keys++}`, idempotencyScope }),
      ),
    );
  const alarms = () => worker.status().alarms?.filter(({ message }) => message.startsWith('idempotency')) ?? [];
  const until = async (isTrue: () => boolean): Promise<void> => {
    while (!isTrue()) await pause(POLL_MILLIS);
  };
  const used = () => worker.status().bounds?.find(({ name }) => name === 'idempotency-keys')?.used;

  await context.test(
    'has a gauge that falls when keys leave their window, although no further call comes',
    async () => {
      await Promise.all([call('sell', 'acme', 20), call('browse', 'acme', 200)]);
      await until(() => used() === 20);
    },
  );
  await context.test('raises an alarm that names the scope, before any call is refused', async () => {
    await call('sell', 'acme', 580);
    await until(() => alarms().length > 0);
    const [{ code, message, detail } = assert.fail()] = alarms();
    assert.equal(code, 'filling-bound');
    assert.match(`${message} ${detail}`, /600 of 800 .*the scope "acme"/);
  });
  await context.test('refuses the scope that has used up its share, and serves another', async () => {
    await call('sell', 'acme', 200);
    await assert.rejects(call('sell', 'acme'), { code: 'OVERLOADED', message: /"acme".*retry in \d+ ms/ });
    assert.deepEqual(await call('sell', 'other'), [1001]);
    await until(() => alarms().some(({ code }) => code === 'full-bound'));
  });
  await context.test('keeps the keys of each scope through a snapshot and a restart', async () => {
    await worker.takeSnapshot();
    const restarted = await cluster.start(0, new URL('./small-table.js', import.meta.url));
    await restarted.read(Uint8Array.of(TYPED_QUERY.describe), LONG);
    const sell = (...flags: string[]) => runHere('call', 'sell', ...flags, '--workers', restarted.address);
    const [repeated, keyless] = await Promise.all([
      sell('--idempotency-key', '0', '--idempotency-scope', 'acme'),
      sell('--idempotency-scope', 'acme'),
    ]);
    assert.deepEqual([repeated.stdout, keyless.code], ['1\n', 2]);
    assert.match(keyless.stderr, /--idempotency-scope needs --idempotency-key/);
  });
});
