/** Child processes and the file they print to: what a child said last counts, of this start and of no other. */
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

test('a child whose log was removed may end: that ends nobody else', async () => {
  const options = child("process.send('ready'); process.once('disconnect', () => {});");
  const server = await ServerProcess.start([], options);
  rmSync(options.logFile);
  server.kill('SIGKILL');
  assert.deepEqual(await server.exited, { code: null, signal: 'SIGKILL' });
  await new Promise((resolve) => setImmediate(resolve)); // a rejection that nobody handles would fail this test by now
});

test('the last line of a child that cannot start is its error', async () => {
  const options = child("console.error('scriptorium: LOCKED: by another'); process.exit(3);");
  await assert.rejects(ServerProcess.start([], options), { code: 'LOCKED', message: 'child: by another' });
});

test('the last line of an earlier start is not taken for the error of this one', async () => {
  const options = child("process.kill(process.pid, 'SIGKILL');");
  appendFileSync(options.logFile, 'scriptorium: LOCKED: by another\n');
  await assert.rejects(ServerProcess.start([], options), { code: 'IO_ERROR', message: /ended with SIGKILL/ });
});
