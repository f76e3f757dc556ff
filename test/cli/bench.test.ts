/** Runs `scriptorium bench` as a process with short loads, and checks its output, reports and exit codes. */

import assert from 'node:assert/strict';
import { readdirSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { test } from 'node:test';
import { reservePortBlock } from '../../src/net/free-ports.ts';
import { runCommand, scriptorium } from '../../src/tools/cluster/command.ts';
import { mountMemory } from '../harness/mount.ts';
import { ROOT } from '../harness/root.ts';
import { temporaryDirectory } from '../harness/temporary.ts';
import { UWS_DOES_NOT_LOAD } from '../net/links/uws-skip.ts';
import { madeUpRun } from '../tools/bench/made-up-run.ts';
import { runHere, succeedHere } from './in-process.ts';
import { succeed } from './program.ts';

const folder = temporaryDirectory();

test('bench verifies every write and leaves only the requested reports behind', { timeout: 60_000 }, async () => {
  const files = ['html', 'json', 'hlog'].flatMap((kind) => [
    kind === 'json' ? '--out' : `--${kind}`,
    join(folder, `run.${kind}`),
  ]);
  const load = ['--workload', 'journal', '--queue-depth', '8,64', '--seconds', '1', '--warmup-seconds', '0'];
  const stdout = await succeed('bench', ...load, ...files, '--dir', folder, '--allow-buffered');
  assert.match(stdout, /^Verdict .*\sall\s+[1-9][\d,]*\s+acknowledged\s+writes\s+are\s+accounted\s+for$/m);
  assert.deepEqual(readdirSync(folder).sort(), ['run.hlog', 'run.html', 'run.json']);
  const report = JSON.parse(readFileSync(join(folder, 'run.json'), 'utf8'));
  assert.deepEqual(
    report.steps.map(({ load: { queueDepth } }: { load: { queueDepth: number } }) => queueDepth),
    [8, 64],
  );
});

test('bench reads a journal at random among writes, and in a scan', async () => {
  const flags = '--seconds 1 --warmup-seconds 0 --allow-buffered'.split(' ');
  const mixed = await succeed('bench', '--workload', 'get', '--write-percent', '10', '--queue-depth', '8', ...flags);
  assert.match(mixed, /^queue depth 8 +256 B +[1-9].*\nReads at random/m);
  assert.match(await succeed('bench', '--workload', 'scan', ...flags), /^queue depth 1 +10000×256 B +[1-9]/m);
});

test('bench without a given load prints the same search results in the terminal and on the page', async () => {
  const page = join(temporaryDirectory(), 'run.html');
  const flags = `--seconds 4 --batch 1 --p99 1s --scribe-count 1 --allow-buffered --base-port ${await reservePortBlock()}`;
  // The exit code is not checked. On a busy machine, such short loads may give no result, and bench then exits with 5.
  const { stdout, stderr } = await scriptorium('bench', ...flags.split(' '), '--html', page);
  const html = readFileSync(page, 'utf8').replaceAll('\u00a0', ' ');
  const words = (text: string): string => text.replaceAll(/(<[^>]*>|\s)+/g, ' ');
  for (const label of ['maximum rate', 'p99 ≤ 1 s', 'queue depth 1', 'large writes', 'large reads']) {
    const [row] = new RegExp(`^${label} .*`, 'm').exec(stdout) ?? assert.fail(stdout + stderr);
    assert.ok(words(html).includes(words(row)), row);
  }
  assert.equal(stdout.match(/^Limit /gm)?.length, 1, stdout);
});

/** Measures one short load on a temporary cluster, and returns what `bench` prints. */
async function shortRun(...flags: readonly string[]): Promise<string> {
  const load = '--queue-depth 4 --seconds 1 --warmup-seconds 0 --allow-buffered'.split(' ');
  return await succeed('bench', ...load, '--base-port', `${await reservePortBlock()}`, ...flags);
}

test('bench measures nodes with TLS, and reads all writes back from them', async () => {
  const stdout = (await shortRun('--mode', 'nodes', '--details')).replaceAll(/\s+/g, ' ');
  assert.match(stdout, /all [1-9][\d,]* acknowledged writes are accounted for/);
  assert.match(stdout, /through nodes with TLS/);
});

test('bench reads back the records of a replicated log', async () => {
  const stdout = (await shortRun('--workload', 'log')).replaceAll(/\s+/g, ' ');
  assert.match(stdout, /all [1-9][\d,]* acknowledged writes are accounted for/);
});

test('a checkout compares uWebSockets.js with the default transport', { skip: UWS_DOES_NOT_LOAD }, async () => {
  const flags = `--queue-depth 4 --seconds 1 --warmup-seconds 0 --allow-buffered --scribe-count 1 --base-port ${await reservePortBlock()}`;
  const { stdout } = await runCommand(
    process.execPath,
    join(ROOT, 'dist/bench/against.js'),
    'uws',
    ...flags.split(' '),
  );
  assert.match(stdout, /^queue depth 4: the rate is \S+ × uws\.$/m);
});

test('bench without options measures three layers, and `bench show` prints the same again', async () => {
  const out = join(temporaryDirectory(), 'run.json');
  const stdout = await succeed(
    'bench',
    '--seconds',
    '6',
    '--allow-buffered',
    '--out',
    out,
    '--base-port',
    `${await reservePortBlock()}`,
  );
  for (const layer of ['Disk alone', 'Journal', 'Replicated log'])
    assert.match(stdout, new RegExp(`^${layer} +\\d.* [mµ]?s +[1-9][\\d,]* +\\d.*B/s$`, 'm'));
  assert.equal(await succeed('bench', 'show', out), stdout);
});

// `bench compare` prints a table, and exits with a code that a CI build can act on.

/** Writes a made-up report whose latency is about `millis`, and returns its path. */
const reportOf = async (name: string, millis: number): Promise<string> => {
  const path = join(folder, name);
  const seconds = Array.from({ length: 12 }, (_, second) => millis + (second % 3) / 10);
  writeFileSync(path, JSON.stringify(await madeUpRun({ queueDepth: 64, callsPerSecond: 100, millis: seconds })));
  return path;
};

test('bench compare exits with 5 when a regression exceeds --fail-below', async () => {
  const before = await reportOf('before.json', 10);
  const slower = await reportOf('after.json', 15);
  const failed = await scriptorium('bench', 'compare', before, slower, '--fail-below', '0.9');
  assert.equal(failed.code, 5, failed.stderr);
  assert.match(failed.stdout, /^Verdict +✗ Failed: after: "Latency/);
  assert.match(failed.stdout, /^Latency, p99 +10\.2 ms +15\.2 ms +0\.67 +failed +1,200$/m);
});

test('bench compare exits with 7 when noise leaves a result on both sides of --fail-below', async () => {
  const reports = [await reportOf('before.json', 10), await reportOf('after.json', 11.125)];
  const { code, stdout } = await runHere('bench', 'compare', ...reports, '--fail-below', '0.9');
  assert.match(stdout, /^Verdict +! Too noisy to tell/);
  assert.equal(code, 7);
});

test('bench compare succeeds when both reports are the same', async () => {
  const before = await reportOf('before.json', 10);
  await succeedHere('bench', 'compare', before, before, '--fail-below', '0.9');
});

test('bench compare exits with 2 when a file is not a report', async () => {
  const before = await reportOf('before.json', 10);
  const refused = await scriptorium('bench', 'compare', before, import.meta.filename);
  assert.match(refused.stderr, /^scriptorium: BAD_OPTION: .*bench\.test\.js is not a whole report/);
  assert.equal(refused.code, 2);
});

test('bench refuses a directory as the path of its report', async () => {
  assert.match((await scriptorium('bench', '--out', folder)).stderr, /^scriptorium: BAD_OPTION: .* is a directory/);
});

test('bench and tune refuse a disk that they might fill, and write nothing to it', async (context) => {
  const small = temporaryDirectory();
  if (!mountMemory(context, small, 2 ** 20)) return;
  for (const command of ['bench', 'tune']) {
    const { stderr } = await scriptorium(command, '--dir', small, '--allow-buffered');
    assert.match(stderr, /^scriptorium: NO_SPACE: .* less than 3 GiB free, so nothing was measured/m);
  }
  assert.deepEqual(readdirSync(small), []);
});
