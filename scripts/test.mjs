#!/usr/bin/env node
/**
 * Runs the tests with node:test and prints `N passed, N failed` at the end. Exits with 1 if a test failed or none ran.
 *
 *   node scripts/test.mjs [folder-or-file …] [--soak [--minutes N]]
 *
 * Finds test files among the sources, so a compiled leftover of a deleted test never runs. Tests that kill processes
 * run last and one at a time, so that other tests cannot cause timeouts. They leave much processor time unused, which
 * goes to tests in virtual time: these run beside all others at the lowest priority. `--soak` sets SCRIPTORIUM_SOAK_MINUTES
 * (default 480).
 */
import { spawn } from 'node:child_process';
import { readdirSync } from 'node:fs';
import { dirname, join, relative } from 'node:path';
import { text } from 'node:stream/consumers';
import { run } from 'node:test';
import { spec } from 'node:test/reporters';
import { fileURLToPath } from 'node:url';
import { parseArgs } from 'node:util';

const ROOT = dirname(dirname(fileURLToPath(import.meta.url)));
/** Folders of test/ whose files run one at a time. */
const ALONE = new Set(['cli', 'crash', 'e2e', 'tools/stress']);
/** Folders of test/ whose tests only compute, so that no delay can fail them. */
const VIRTUAL_TIME = new Set(['model', 'sim', 'transcripts']);

const { values, positionals } = parseArgs({
  allowPositionals: true,
  options: { soak: { type: 'boolean', default: false }, minutes: { type: 'string', default: '480' } },
});

function testFiles(folder) {
  return readdirSync(folder, { withFileTypes: true, recursive: true })
    .filter((entry) => entry.isFile() && entry.name.endsWith('.test.ts'))
    .map((entry) => relative(join(ROOT, 'test'), join(entry.parentPath, entry.name)))
    .sort();
}

const named = (name, file) =>
  [file, file.replace(/\.ts$/, '')].some((path) =>
    `${path}/`.startsWith(`${name.replace(/^test\//, '').replace(/\/$/, '')}/`),
  );
const wanted = (file) => positionals.length === 0 || positionals.some((name) => named(name, file));
const compiled = (file) => join(ROOT, 'dist', 'test', file.replace(/\.ts$/, '.js'));
const runsAlone = (file) => [...ALONE].some((folder) => named(folder, file));
const onlyComputes = (file) => VIRTUAL_TIME.has(file.split('/')[0]);

/** Runs test files and counts passed and failed tests. A file that cannot be loaded counts as one failure. */
async function runFiles(files, concurrency) {
  const counts = { passed: 0, failed: 0 };
  if (files.length === 0) return counts;
  const stream = run({ files: files.map(compiled), concurrency });
  stream.on('test:pass', (event) => {
    if (event.details.type !== 'suite' && event.skip === undefined && event.todo === undefined) counts.passed += 1;
  });
  stream.on('test:fail', (event) => {
    if (event.todo === undefined) counts.failed += 1;
  });
  const report = stream.compose(spec);
  for await (const part of report) process.stdout.write(part);
  return counts;
}

/** Runs test files in a second process of this script, with the processor time that nobody else wants. */
async function runInBackground(files) {
  if (files.length === 0) return { passed: 0, failed: 0, output: '' };
  const command = ['-i', '0', process.execPath, fileURLToPath(import.meta.url), ...files];
  const all = await text(spawn('chrt', command, { stdio: ['ignore', 'pipe', 'inherit'] }).stdout);
  const [verdict = '', passed = 0, failed = 1] = /(\d+) passed, (\d+) failed\n$/.exec(all) ?? [];
  return { passed: Number(passed), failed: Number(failed), output: all.slice(0, all.length - verdict.length) };
}

if (values.soak) process.env.SCRIPTORIUM_SOAK_MINUTES = values.minutes;
const all = testFiles(join(ROOT, 'test'));
const unknown = positionals.filter((name) => !all.some((file) => named(name, file)));
if (unknown.length > 0) {
  process.stderr.write(`no test is called ${unknown.join(', ')}\n`);
  process.exit(64);
}
const chosen = all.filter(wanted);
// A soak tries fresh seeds for a fixed time, so it would try fewer in the background.
const isSoak = Number(process.env.SCRIPTORIUM_SOAK_MINUTES ?? 0) > 0;
const inBackground = chosen.some(runsAlone) && !isSoak ? chosen.filter(onlyComputes) : [];
const files = chosen.filter((file) => !inBackground.includes(file));
const background = runInBackground(inBackground);
const together = await runFiles(
  files.filter((file) => !runsAlone(file)),
  2,
);
const alone = await runFiles(files.filter(runsAlone), 1);
const beside = await background;
process.stdout.write(beside.output);
const passed = together.passed + alone.passed + beside.passed;
const failed = together.failed + alone.failed + beside.failed;
process.stdout.write(`${passed} passed, ${failed} failed\n`);
// The output may be a pipe that has not taken everything yet.
process.stdout.write('', () => process.exit(failed === 0 && passed > 0 ? 0 : 1));
