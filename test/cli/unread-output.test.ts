/** Runs servers whose output cannot be written (O06). They must keep serving, and stop on SIGTERM. */

import assert from 'node:assert/strict';
import { execFileSync, type SpawnOptions, spawn } from 'node:child_process';
import { once } from 'node:events';
import { closeSync, constants, createReadStream, openSync, writeSync } from 'node:fs';
import { join } from 'node:path';
import { test } from 'node:test';
import { LineOutput } from '../../src/base/line-output.ts';
import { reservePortBlock } from '../../src/net/free-ports.ts';
import { Client } from '../../src/node/client/client.ts';
import { environment, PROGRAM } from '../../src/tools/cluster/server-process.ts';
import { temporaryDirectory } from '../harness/temporary.ts';

const { O_RDWR, O_NONBLOCK } = constants;

/** Creates a named pipe that is open at both ends and that nobody reads. Writes to `descriptor` do not block. */
function makePipe(folder: string, name: string): { readonly path: string; readonly descriptor: number } {
  const path = join(folder, name);
  execFileSync('mkfifo', [path]);
  return { path, descriptor: openSync(path, O_RDWR | O_NONBLOCK) };
}

/** Fills a pipe to the last byte. */
function fill(descriptor: number): void {
  for (let size = 4096; size > 0; ) {
    try {
      writeSync(descriptor, Buffer.alloc(size, '.'));
    } catch {
      size = Math.floor(size / 2);
    }
  }
}

const machine = join(import.meta.dirname, 'talkative-machine.js');

/** Runs a scribe and a worker that print to `output`. Checks that they apply 40 commands and then stop cleanly. */
async function serveWith(output: 'pipe' | number): Promise<void> {
  const folder = temporaryDirectory();
  const port = await reservePortBlock();
  const directory = join(folder, 'cluster');
  const listen = `127.0.0.1:${port + 20}`;
  const stdio: SpawnOptions['stdio'] = ['ignore', output, output, 'ipc'];
  const serve = async (...args: string[]) => {
    const child = spawn(process.execPath, [PROGRAM, ...args, '--log-level', 'debug'], { stdio, env: environment() });
    await once(child, 'message');
    return child;
  };
  const cluster = ['--peers', `127.0.0.1:${port}`];
  const scribe = await serve(
    'scribe',
    '--dir',
    directory,
    '--listen',
    cluster[1]!,
    '--segment-mebibytes',
    '16',
    ...cluster,
  );
  const worker = await serve('worker', ...cluster, '--id', 'w', '--listen', listen, '--machine', machine);
  try {
    await using client = await Client.connect({ workers: [listen] });
    for (let count = 1; count <= 40; count += 1) {
      const { result } = await client.propose(Buffer.from('more'));
      assert.equal(Buffer.from(result).toString(), String(count));
    }
    for (const server of [worker, scribe]) {
      const ended = once(server, 'exit');
      server.kill('SIGTERM');
      assert.deepEqual(await ended, [0, null]);
    }
  } finally {
    worker.kill('SIGKILL');
    scribe.kill('SIGKILL');
  }
}

test('servers keep serving when their output goes to a full disk (O06)', { timeout: 60_000 }, async () => {
  const full = openSync('/dev/full', 'w');
  await serveWith(full);
  closeSync(full);
});

test('servers keep serving when their output goes to an unread socket (O06)', { timeout: 60_000 }, () =>
  serveWith('pipe'),
);

test('servers keep serving when their output goes to a full pipe (O06)', { timeout: 60_000 }, async () => {
  const folder = temporaryDirectory();
  const { path, descriptor } = makePipe(folder, 'full');
  fill(descriptor);
  const blocking = openSync(path, 'w');
  await serveWith(blocking);
  closeSync(blocking);
  closeSync(descriptor);
});

test('a late reader gets whole lines, and the number of dropped lines is reported', { timeout: 10_000 }, async () => {
  const folder = temporaryDirectory();
  const { descriptor } = makePipe(folder, 'slow');
  const output = new LineOutput(descriptor);
  const resumed = new Promise<number>((resolve) => {
    output.onResumed = resolve;
  });
  const line = `${'.'.repeat(1023)}\n`;
  for (let count = 0; count < 3000; count += 1) output.write(line);
  let text = '';
  const reader = createReadStream(join(folder, 'slow'), { encoding: 'utf8' });
  reader.on('data', (part) => {
    text += part;
  });
  const dropped = await resumed;
  assert.ok(dropped > 0);
  while (text.length < (3000 - dropped) * line.length) await once(reader, 'data');
  assert.equal(text, line.repeat(3000 - dropped));
  reader.destroy();
  closeSync(descriptor);
});
