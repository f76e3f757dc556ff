/** `bench` from beginning to end: it finds again what it has written, writes its reports and leaves nothing else. */

import assert from 'node:assert/strict';
import { readdirSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { test } from 'node:test';
import { reservePortBlock } from '../../src/net/free-ports.ts';
import { scriptorium } from '../../src/tools/cluster/command.ts';
import { mountMemory } from '../harness/mount.ts';
import { temporaryDirectory } from '../harness/temporary.ts';
import { madeUpRun } from '../tools/bench/made-up-run.ts';
import { succeed } from './program.ts';

const folder = temporaryDirectory();

test('bench reads back everything, and writes the reports that it is asked for', { timeout: 60_000 }, async () => {
  const files = ['html', 'json', 'hlog'].flatMap((kind) => [
    kind === 'json' ? '--out' : `--${kind}`,
    join(folder, `run.${kind}`),
  ]);
  const load = ['--workload', 'journal', '--outstanding', '8,64', '--seconds', '1', '--warmup-seconds', '0'];
  const stdout = await succeed('bench', ...load, ...files, '--dir', folder, '--allow-buffered');
  const [, found, written] = /^Verdict +✓ Verified: ([\d,]+) of ([\d,]+) acknowledged writes found/m.exec(stdout) ?? [];
  assert.ok(found !== undefined && found !== '0' && found === written, stdout);
  assert.deepEqual(readdirSync(folder).sort(), ['run.hlog', 'run.html', 'run.json']);
  const report = JSON.parse(readFileSync(join(folder, 'run.json'), 'utf8'));
  assert.deepEqual(
    report.steps.map(({ load: { outstanding } }: { load: { outstanding: number } }) => outstanding),
    [8, 64],
  );
});

test('without a given load, bench searches, and the terminal and the page have the same answers', async () => {
  const page = join(temporaryDirectory(), 'run.html');
  const flags = `--seconds 4 --batch 1 --p99 1s --scribe-count 1 --allow-buffered --base-port ${await reservePortBlock()}`;
  // On a busy machine, loads that are so short may have no answer, which ends with 5.
  const { stdout, stderr } = await scriptorium('bench', ...flags.split(' '), '--html', page);
  const html = readFileSync(page, 'utf8').replaceAll('\u00a0', ' ');
  for (const label of ['One write, p50', 'Highest rate, 1 per call', 'Written', 'Read']) {
    const [, value] = new RegExp(`^${label} +(.*?):`, 'm').exec(stdout) ?? assert.fail(stdout + stderr);
    assert.ok(html.includes(`${label}</div><div class="value">${value}<`), `${label}: ${value}`);
    assert.ok(stdout.includes(`Limit: ${label.toLowerCase()}`));
  }
});

// `bench compare` as a shell sees it: a table, and an exit code that a build can use.

const reportOf = async (name: string, millis: number): Promise<string> => {
  const path = join(folder, name);
  const seconds = Array.from({ length: 12 }, (_, second) => millis + (second % 3) / 10);
  writeFileSync(path, JSON.stringify(await madeUpRun({ outstanding: 64, callsPerSecond: 100, millis: seconds })));
  return path;
};

test('a regression ends with 5 at a gate, and a report of something else with 2', async () => {
  const before = await reportOf('before.json', 10);
  const slower = await reportOf('after.json', 15);
  const failed = await scriptorium('bench', 'compare', before, slower, '--fail-below', '0.9');
  assert.equal(failed.code, 5, failed.stderr);
  assert.match(failed.stdout, /^after +15\.2 ms +1\.49 ×, worse /m);
  assert.match(failed.stdout, /^failed: after: Latency, p99: 64 at once.* instead of 10\.2 ms$/m);
  await succeed('bench', 'compare', before, before, '--fail-below', '0.9');
  const refused = await scriptorium('bench', 'compare', before, import.meta.filename);
  assert.match(refused.stderr, /^scriptorium: BAD_OPTION: .*bench\.test\.js is not a report/);
  assert.equal(refused.code, 2);
});

test('a report that could not be written is refused before the load', async () => {
  assert.match((await scriptorium('bench', '--out', folder)).stderr, /^scriptorium: BAD_OPTION: .* is a directory/);
});

test('a search and tuning refuse a disk that they might fill, and write nothing to it', async (context) => {
  const small = temporaryDirectory();
  if (!mountMemory(context, small, 2 ** 20)) return;
  for (const command of ['bench', 'tune']) {
    const { stderr } = await scriptorium(command, '--dir', small, '--allow-buffered');
    assert.match(stderr, /^scriptorium: NO_SPACE: .* less than 3 GiB free: nothing was measured/m);
  }
  assert.deepEqual(readdirSync(small), []);
});
