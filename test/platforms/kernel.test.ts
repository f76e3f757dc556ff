/**
 * Runs a journal on file systems and kernels that lack a feature, and a scribe whose network address appears late.
 * Most tests need root.
 */

import assert from 'node:assert/strict';
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { mkdirSync, readdirSync, statSync } from 'node:fs';
import { join } from 'node:path';
import { createInterface } from 'node:readline';
import { type TestContext, test } from 'node:test';
import { PROGRAM } from '../../src/tools/cluster/server-process.ts';
import { formatCluster } from '../harness/formatted.ts';
import { noLoopDisks } from '../harness/loop-disk.ts';
import { missing } from '../harness/missing.ts';
import { mount } from '../harness/mount.ts';
import { temporaryDirectory } from '../harness/temporary.ts';
import { outputOf, program } from './programs.ts';

const AS_ROOT = { skip: noLoopDisks() };
const journalIn = (directory: string): string[] => [process.execPath, program('journal.mjs'), directory];

/** Formats a disk with the command `make`, and returns a path on it for a log. Returns null if mounting is refused. */
async function onNewDisk(context: TestContext, ...make: readonly string[]): Promise<string | null> {
  const path = join(temporaryDirectory(), 'disk');
  mkdirSync(path);
  await outputOf(...make, '-q', `${path}.image`, '96M');
  return mount(context, path, '-o', 'loop', `${path}.image`) ? join(path, 'log') : null;
}

test('segments are fully allocated on ext3, which has no fallocate', AS_ROOT, async (context) => {
  const directory = await onNewDisk(context, 'mkfs.ext3');
  if (directory === null) return;
  assert.match(await outputOf(...journalIn(directory)), /^ok \w+ direct/);
  for (const name of readdirSync(directory).filter((it) => /^(segment|spare)-/.test(it))) {
    const { blocks, size } = statSync(join(directory, name));
    assert.ok(size > 0 && blocks * 512 >= size, name);
  }
});

test(
  'the journal uses direct I/O on ext4 with inline_data, which denies it to tiny files',
  AS_ROOT,
  async (context) => {
    const directory = await onNewDisk(context, 'mkfs.ext4', '-O', 'inline_data');
    if (directory !== null) assert.match(await outputOf(...journalIn(directory)), /^ok \w+ direct/);
  },
);

// The option belongs to f2fs, which few test machines have. So the process is shown a faked table of mounts.
test('the journal warns about a mount with fsync_mode=nobarrier', AS_ROOT, async () => {
  const script = `sed 's/$/,fsync_mode=nobarrier/' /proc/$$/mountinfo >"$0"
    mount --no-canonicalize --bind "$0" /proc/$$/mountinfo && exec "$@"`;
  const shown = ['unshare', '--mount', 'sh', '-c', script, join(temporaryDirectory(), 'mountinfo')];
  assert.match(await outputOf(...shown, ...journalIn(temporaryDirectory())), /^ok .*without barriers/);
});

for (const [call, error] of [
  ['io_uring_setup', 'ENOMEM'],
  ['io_uring_setup', 'EMFILE'],
  ['io_uring_setup', 'EPERM'],
  ['io_uring_enter', 'ENOMEM'],
  ['io_uring_enter', 'EPERM'],
])
  test(`the journal avoids io_uring if ${call} fails with ${error}`, { skip: missing('strace') }, async () => {
    const faults = ['-e', `trace=${call}`, '-e', `inject=${call}:error=${error}`];
    // Some versions of Node.js use io_uring themselves, and abort if it fails.
    const traced = ['strace', '-E', 'UV_USE_IO_URING=0', '-f', '--seccomp-bpf', '-o', '/dev/null', ...faults];
    assert.match(await outputOf(...traced, ...journalIn(temporaryDirectory())), /^ok (dsync|fdatasync) /);
  });

test('a scribe waits until the host has its address, and then listens', AS_ROOT, async (context) => {
  const data = temporaryDirectory();
  await formatCluster(data, { a: '127.0.0.1:7101' });
  const flags = ['--dir', join(data, 'a'), '--listen', '192.0.2.1:7101', '--insecure'];
  flags.push('--peers', '127.0.0.1:7101', '--advertise', '127.0.0.1:7101');
  // While no interface at all is up, Linux lets a program listen at any address.
  const alone = ['--net', 'sh', '-c', 'ip link set lo up && exec "$0" "$@"'];
  const scribe = spawn('unshare', [...alone, process.execPath, PROGRAM, 'scribe', ...flags]);
  const ended = once(scribe, 'close');
  context.after(() => scribe.kill('SIGKILL') && ended);
  for await (const line of createInterface(scribe.stderr)) {
    if (line.includes('scribe ready')) return assert.fail('the scribe did not have to wait');
    if (line.includes('no such address yet')) break;
  }
  const inside = ['nsenter', `--net=/proc/${scribe.pid}/ns/net`];
  await outputOf(...inside, 'ip', 'address', 'add', '192.0.2.1/32', 'dev', 'lo');
  assert.match(String(await Promise.race([once(scribe.stdout, 'data'), ended])), /listens on 192\.0\.2\.1:7101/);
});
