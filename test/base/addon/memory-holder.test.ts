/**
 * Tests the memory holder with real processes (held.ts). The holder is a helper process that shares a server's memory,
 * so that a killed server's sockets close before the kernel spends time on freeing that memory.
 */
import assert from 'node:assert/strict';
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { existsSync } from 'node:fs';
import { connect } from 'node:net';
import { join } from 'node:path';
import { createInterface } from 'node:readline';
import { test } from 'node:test';
import { until } from '../../../src/tools/cluster/until.ts';
import { missing } from '../../harness/missing.ts';

/** Starts held.ts, under the wrapper command `under` if there is one. `first` is the first line that it prints. */
async function launch(...under: readonly string[]) {
  const [program = '', ...rest] = [...under, process.execPath, join(import.meta.dirname, 'held.js')];
  const child = spawn(program, rest, {
    stdio: ['pipe', 'pipe', 'inherit'],
    detached: true, // its own process group, so that a test can kill the group
  });
  const lines = createInterface(child.stdout)[Symbol.asyncIterator]();
  const said = async () => JSON.parse((await lines.next()).value as string);
  return { child, said, first: await said() };
}

async function start() {
  const { child, said, first } = await launch();
  const { holder, again, port } = first;
  assert.ok(holder > 0 && holder === again, 'a second call returns the same holder');
  const ended = until('the holder to end', () => (existsSync(`/proc/${holder}`) ? undefined : true));
  return { child, said, port: port as number, exited: once(child, 'exit'), ended };
}

for (const whom of ['the process', 'its whole group'] as const) {
  test(`R9: the sockets of a process close before its memory holder exits when ${whom} is killed`, async () => {
    const { child, port, exited, ended } = await start();
    const socket = connect(port, '127.0.0.1');
    await once(socket, 'data');
    socket.on('error', () => {}); // the kill may reset the connection
    const closed = once(socket, 'close').then(() => 'closed');
    process.kill(whom === 'the process' ? child.pid! : -child.pid!, 'SIGKILL');
    assert.equal(await Promise.race([closed, ended.then(() => 'holder ended')]), 'closed');
    assert.deepEqual(await exited, [null, 'SIGKILL']);
    await ended;
  });
}

test('a process with a memory holder can still start children and threads, and exits with its own code', async () => {
  const { child, said, exited, ended } = await start();
  child.stdin.write('work\n');
  assert.deepEqual(await said(), { child: '42', length: 1e5 });
  child.stdin.write('exit\n');
  assert.deepEqual(await exited, [7, null]);
  await ended;
});

// The holder needs close_range (Linux 5.9) to close the descriptors that it inherits. Without that, it would keep open
// the very pipe whose closing it waits for.
test('no memory holder is started on a kernel without close_range', { skip: missing('strace') }, async () => {
  const inject = ['-f', '-e', 'inject=close_range:error=ENOSYS', '-o', '/dev/null'];
  const { child, first } = await launch('strace', ...inject);
  assert.deepEqual([first.holder, first.again], [0, 0]);
  child.stdin.write('exit\n');
  assert.deepEqual(await once(child, 'exit'), [7, null]);
});
