/**
 * `npm run bench -- node-start [ROUNDS [CHECKOUT]]` measures how long a program with an embedded node and a typed state
 * machine takes from the start of its process to its first answer: on an empty directory, and again after a kill. It
 * compares that with a Node.js that runs nothing, and with the built CHECKOUT if one is named.
 */
import { spawnSync } from 'node:child_process';
import { mkdirSync, mkdtempSync, rmSync, symlinkSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join, resolve } from 'node:path';
import { median } from '../src/base/statistics.ts';
import { inTurn, medianRatio, roundsAsked } from './rounds.ts';

const MACHINE = `
  import { defineMachine } from 'scriptorium/machine';
  export default defineMachine({
    name: 'counter',
    state: () => ({ count: 0 }),
    commands: (command) => ({ add: command((state) => ++state.count) }),
  });`;
const REPORT = `
  const report = { millis: performance.now(), mebibytes: process.memoryUsage.rss() / 2 ** 20 };
  process.getBuiltinModule('node:fs').writeSync(1, JSON.stringify(report));
  process.kill(process.pid, 'SIGKILL');`;
const APPLICATION = `
  import { startNode } from 'scriptorium';
  import machine from './machine.mjs';
  const node = await startNode({ directory: 'data', machine });
  await node.commands.add();
  ${REPORT}`;

interface Report {
  readonly millis: number;
  readonly mebibytes: number;
}

/** Runs a program that reports on itself. The environment is empty, because NODE_EXTRA_CA_CERTS slows each start. */
function run(cwd: string, file: string): Report {
  const { stdout, stderr } = spawnSync(process.execPath, [file], { cwd, env: {}, encoding: 'utf8' });
  if (stdout === '') throw new Error(`${file} has failed: ${stderr}`);
  return JSON.parse(stdout);
}

function measure(checkout: string): Record<'bare' | 'new node' | 'restart', Report> {
  const cwd = mkdtempSync(join(tmpdir(), 'scriptorium-node-start-'));
  try {
    mkdirSync(join(cwd, 'node_modules'));
    symlinkSync(checkout, join(cwd, 'node_modules', 'scriptorium'));
    writeFileSync(join(cwd, 'machine.mjs'), MACHINE);
    writeFileSync(join(cwd, 'application.mjs'), APPLICATION);
    writeFileSync(join(cwd, 'bare.mjs'), REPORT);
    return {
      bare: run(cwd, 'bare.mjs'),
      'new node': run(cwd, 'application.mjs'),
      restart: run(cwd, 'application.mjs'),
    };
  } finally {
    rmSync(cwd, { recursive: true });
  }
}

const checkouts = [join(import.meta.dirname, '..', '..'), ...process.argv.slice(3, 4).map((path) => resolve(path))];
const [own = [], other] = await inTurn(checkouts, { rounds: roundsAsked(9), alternates: true }, measure);
for (const start of ['new node', 'restart'] as const)
  for (const [field, unit] of [
    ['millis', 'ms'],
    ['mebibytes', 'MiB'],
  ] as const) {
    const valuesOf = (rounds: typeof own, name: 'bare' | typeof start) => rounds.map((round) => round[name][field]);
    const values = valuesOf(own, start);
    const beside = (base: readonly number[], what: string): string =>
      `, ${medianRatio(values, base).toFixed(2)} × ${what} (${median(base)?.toFixed(0)} ${unit})`;
    const besideOther = other === undefined ? '' : beside(valuesOf(other, start), 'the other build');
    console.log(
      `${start}: ${median(values)?.toFixed(0)} ${unit}${beside(valuesOf(own, 'bare'), 'bare Node.js')}${besideOther}`,
    );
  }
