/** Tests how `ServerProcess` reads the error of a child process from its log file, with small real children. */
import assert from 'node:assert/strict';
import { appendFileSync, rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { test } from 'node:test';
import { ServerProcess } from '../../../src/tools/cluster/server-process.ts';
import { temporaryDirectory } from '../../harness/temporary.ts';

function child(program: string) {
  const scratch = temporaryDirectory();
  const script = join(scratch, 'child.mjs');
  writeFileSync(script, program);
  return { name: 'child', program: script, logFile: join(scratch, 'child.log') };
}

test('the exit of a child whose log file was removed causes no error in the parent', async () => {
  const options = child("process.send('ready'); process.once('disconnect', () => {});");
  const server = await ServerProcess.start([], options);
  rmSync(options.logFile);
  server.kill('SIGKILL');
  assert.deepEqual(await server.exited, { code: null, signal: 'SIGKILL' });
  await new Promise((resolve) => setImmediate(resolve)); // An unhandled rejection would fail the test by now.
});

test('a failed start rejects with the error in the last line of the log', async () => {
  const options = child(
    "console.error('scriptorium: LOCKED: by another (see docs/reference/errors.md#locked)'); process.exit(3);",
  );
  await assert.rejects(ServerProcess.start([], options), { code: 'LOCKED', message: 'child: by another' });
});

test('a failed start ignores the error that an earlier start has logged', async () => {
  const options = child("process.kill(process.pid, 'SIGKILL');");
  appendFileSync(options.logFile, 'scriptorium: LOCKED: by another\n');
  await assert.rejects(ServerProcess.start([], options), { code: 'IO_ERROR', message: /exited with SIGKILL/ });
});

test('a start that fails without an error code quotes what the child has printed', async () => {
  const options = child("console.error('no room for a thread'); process.exit(9);");
  await assert.rejects(ServerProcess.start([], options), { code: 'IO_ERROR', message: /9.*no room for a thread/s });
});

test('a start that Ctrl+C ends is reported as an interruption', async () => {
  const server = new ServerProcess([], child("process.once('disconnect', () => {});"));
  server.kill('SIGINT');
  await assert.rejects(server.ready, { code: 'ABORTED' });
});
