/** Tests a built-in state machine that runs in the worker's own thread. */
import assert from 'node:assert/strict';
import { join } from 'node:path';
import { test } from 'node:test';
import { pathToFileURL } from 'node:url';
import { onAssertionFailure } from '../../../src/core/assert.ts';
import { ROOT } from '../../harness/root.ts';
import { writeTree } from '../../harness/temporary.ts';
import { batch, read, startHost } from './hosts.ts';

const MACHINE = `
  import { threadId } from 'node:worker_threads';
  import { assert } from '${pathToFileURL(join(ROOT, 'dist', 'src', 'core', 'assert.js'))}';
  const work = () => { for (const end = performance.now() + 1; performance.now() < end; ); };
  export default () => {
    let count = 0;
    return {
      apply(command) {
        assert(String(Buffer.from(command)) !== 'break', 'the state is sound');
        work();
        count++;
      },
      read: () => Buffer.from(threadId + ' ' + count),
    };
  };`;

const start = () =>
  startHost({
    module: pathToFileURL(join(writeTree({ 'machine.mjs': MACHINE }), 'machine.mjs')),
    name: 'built-in',
    version: 1,
    isInline: true,
  });

test('it runs in this thread, and lets the event loop turn during a long series of batches', async () => {
  const host = await start();
  const applied = Array.from({ length: 100 }, (_, at) => host.apply([batch(at + 1, 'add')]));
  await applied[0];
  await new Promise(setImmediate);
  assert.ok(host.appliedIndex < 100, 'the series has kept the event loop waiting');
  await Promise.all(applied);
  assert.equal(await read(host), '0 100');
});

test('a failed assertion ends the state machine, and no server of its thread', async (context) => {
  const server = context.mock.fn();
  context.after(onAssertionFailure(server));
  const host = await start();
  const crashed = new Promise<Error>((resolve) => host.onCrash(resolve));
  await assert.rejects(host.apply([batch(1, 'add', 'break', 'add')]), /the state is sound/);
  assert.match((await crashed).message, /the state is sound/);
  await assert.rejects(read(host));
  assert.equal(server.mock.callCount(), 0);
});
