#!/usr/bin/env node
/**
 * Runs test files, two or three at a time, and prints `N passed, N failed` last. Exits with 1 if a test failed or none
 * ran. Each file runs in its own process, and tiers.mjs decides which files run and in which order.
 *
 *   node scripts/test.mjs [--tier fast|default|all|soak] [--minutes N] [--verbose] [folder-or-file …]
 *
 * Named files run whatever their tier is. Files are looked up among the sources, so the compiled leftover of a deleted
 * test never runs. `--minutes` is the length of a soak (default 480).
 */
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { readdirSync, readFileSync } from 'node:fs';
import { cpus } from 'node:os';
import { join } from 'node:path';
import { setTimeout as pause } from 'node:timers/promises';
import { parseArgs, stripVTControlCharacters } from 'node:util';
import { canRun, ROOT, say } from './steps.mjs';
import {
  isNamed,
  mostlyWaits,
  NAMES,
  needsQuiet,
  onlyComputes,
  prefersFastNode,
  RUNS,
  startOrderOf,
  tierOf,
  usesRegistry,
} from './tiers.mjs';

/** Outside of a soak, a file that runs longer than this counts as hung and is killed. */
const FILE_TIMEOUT_MILLIS = 900_000;
/** A file that only computes gets longer. It runs thousands of seeds, at the lowest priority if others are running. */
const COMPUTING_TIMEOUT_MILLIS = 5_400_000;
/** Failures are repeated at the end, because CI may keep only the end of a log. They share this many characters. */
const REPEATED_CHARACTERS = 1800;
const LOWEST_PRIORITY = ['chrt', '-i', '0'];
const FAST_NODE = canRun('node26', ['--version']) ? 'node26' : process.execPath;
const TICKS_PER_SECOND = 100;
const SAMPLE_MILLIS = 2000;

const { values, positionals } = parseArgs({
  allowPositionals: true,
  options: {
    tier: { type: 'string', default: 'default' },
    minutes: { type: 'string', default: '480' },
    verbose: { type: 'boolean', default: false },
  },
});
const isSoak = values.tier === 'soak';
const totals = { passed: 0, failed: 0, skipped: 0 };
const failures = new Map();

function refuse(why) {
  say(why);
  process.exit(64);
}

function chooseFiles() {
  const all = readdirSync(join(ROOT, 'test'), { recursive: true }).filter((name) => name.endsWith('.test.ts'));
  const names = positionals.map((name) => name.replace(/^test\/|\/$/g, ''));
  const unknown = [...names, ...NAMES].filter((name) => !all.some((file) => isNamed(name, file)));
  if (unknown.length > 0) refuse(`no test is called ${unknown.join(', ')}`);
  if (!Object.hasOwn(RUNS, values.tier)) refuse(`--tier is one of ${Object.keys(RUNS).join(', ')}`);
  const isWanted = (file) =>
    names.length > 0 ? names.some((name) => isNamed(name, file)) : RUNS[values.tier].includes(tierOf(file));
  return all
    .filter(isWanted)
    .sort()
    .sort((left, right) => startOrderOf(left) - startOrderOf(right));
}

function environmentOf(file) {
  const env = { ...process.env };
  // With this variable, each of thousands of processes would spend 0.1 s on loading certificates when it starts.
  if (!usesRegistry(file)) env.NODE_EXTRA_CA_CERTS = undefined;
  return env;
}

let countedTicks = 0;

/** Returns the processor time of the child processes that have ended since the last call, with their descendants. */
function takeCpuSeconds() {
  const [user, system] = readFileSync('/proc/self/stat', 'utf8').split(') ').at(-1).split(' ').slice(13).map(Number);
  const ticks = user + system - countedTicks;
  countedTicks += ticks;
  return ticks / TICKS_PER_SECOND;
}

/** Runs one file in a process of its own. A file that cannot be loaded, crashes or hangs counts as one failure. */
async function runFile(file, prefix) {
  const compiled = join(ROOT, 'dist', 'test', file.replace(/\.ts$/, '.js'));
  const node = prefersFastNode(file) ? FAST_NODE : process.execPath;
  const [command, ...args] = [...prefix, node, '--test-reporter=spec', compiled];
  const child = spawn(command, args, { cwd: ROOT, env: environmentOf(file), stdio: ['ignore', 'pipe', 'pipe'] });
  let output = '';
  const pipes = [child.stdout, child.stderr];
  for (const pipe of pipes)
    pipe.setEncoding('utf8').on('data', (text) => {
      output += text;
    });
  const timeoutMillis = onlyComputes(file) ? COMPUTING_TIMEOUT_MILLIS : FILE_TIMEOUT_MILLIS;
  const giveUp = () => {
    output += `\nthe file has not ended within ${timeoutMillis / 1000} s\n`;
    child.kill('SIGKILL');
    for (const pipe of pipes) pipe.destroy(); // a server that the test has left behind may hold them open
  };
  const timer = isSoak ? undefined : setTimeout(giveUp, timeoutMillis);
  const [code] = await once(child, 'close');
  clearTimeout(timer);
  const plain = stripVTControlCharacters(output);
  const count = (what) => Number([...plain.matchAll(new RegExp(`^ℹ ${what} (\\d+)$`, 'gm'))].at(-1)?.[1] ?? 0);
  const failed = Math.max(count('fail') + count('cancelled'), code === 0 && count('tests') > 0 ? 0 : 1);
  return { passed: count('pass'), skipped: count('skipped'), failed, output: plain };
}

function report(file, result, seconds) {
  for (const key of Object.keys(totals)) totals[key] += result[key];
  const times = `${seconds.toFixed(1)} s (CPU ${takeCpuSeconds().toFixed(1)} s)`;
  console.log(`${result.failed > 0 ? '✖' : '✔'} ${file}: ${result.passed} tests in ${times}`);
  const lines = result.output.split('\n');
  // Skipped tests are always shown with their reason, so that nobody takes them for passed.
  const isShown = (line) => (values.verbose || result.failed > 0 ? !line.startsWith('ℹ') : /^\s*﹣/.test(line));
  const shown = lines.filter(isShown).map((line) => `    ${line}`);
  for (const line of shown) console.log(line);
  if (result.failed === 0) return;
  const firstFailure = lines.findIndex((line) => line.includes('✖'));
  const telling = lines.slice(Math.max(0, firstFailure)).filter((line) => !/^\s*(at .*\bnode:|ok - |$)/.test(line));
  failures.set(file, telling.map((line) => `  ${line.trim()}`).join('\n'));
}

/** Runs files one after the other until all queues are empty, beginning with the first queue. */
async function runSlot(queues, prefix = []) {
  for (const queue of queues)
    for (let file = queue.shift(); file !== undefined; file = queue.shift()) {
      const begun = performance.now();
      const result = await runFile(file, prefix);
      report(file, result, (performance.now() - begun) / 1000);
    }
}

/** Runs the files that mostly wait. Then runs a file of `queue` whenever the other slots leave half a core unused. */
async function runSpareSlot(waiting, queue) {
  await runSlot([waiting]);
  const idleMillis = () => cpus().reduce((sum, { times }) => sum + times.idle, 0);
  while (queue.length > 0) {
    const before = idleMillis();
    await pause(SAMPLE_MILLIS);
    if (idleMillis() - before > SAMPLE_MILLIS / 2) await runSlot([queue.splice(0, 1)]);
  }
}

if (isSoak) process.env.SCRIPTORIUM_SOAK_MINUTES = values.minutes;
const files = chooseFiles();
const waiting = files.filter(mostlyWaits);
const computing = files.filter(onlyComputes);
const others = files.filter((file) => !onlyComputes(file) && !mostlyWaits(file) && !needsQuiet(file));
const queues = [others, waiting, computing];
// Tests of real processes often wait. An idle slot of the lowest priority gives that time to files that only compute.
const hasIdleSlot = queues[0].length > 0 && canRun(LOWEST_PRIORITY[0], [...LOWEST_PRIORITY.slice(1), 'true']);
// The second slot then takes no such file, and so leaves its core to the idle slot in the end. Otherwise the idle
// slot's last file would wait for all other files and then run alone.
// A soak has no second slot, because its loads fill the machine.
const secondQueues = hasIdleSlot ? queues.slice(0, -1) : queues;
const idle = hasIdleSlot && runSlot([computing], LOWEST_PRIORITY);
await runSlot([files.filter(needsQuiet)]);
await Promise.all([idle, runSlot(queues), ...(isSoak ? [] : [runSlot(secondQueues), runSpareSlot(waiting, others)])]);
for (const [file, text] of failures)
  console.log(`\n${file} failed:\n${text.slice(0, REPEATED_CHARACTERS / failures.size)}`);
if (failures.size > 0) console.log(`\nto run again: npm test -- ${[...failures.keys()].join(' ')}`);
console.log(`\n${totals.skipped} skipped, ${Math.round(performance.now() / 1000)} s`);
console.log(`${totals.passed} passed, ${totals.failed} failed`);
process.exitCode = totals.failed === 0 && totals.passed > 0 ? 0 : 1;
