/**
 * `npm run bench -- start [ROUNDS [CHECKOUT]]` measures the processor time of short commands and imports. It compares
 * them with a Node.js that runs nothing, and with the built CHECKOUT if one is named. The command `status` queries
 * three scribes and two workers.
 */
import { execFileSync } from 'node:child_process';
import { readFileSync } from 'node:fs';
import { join, resolve } from 'node:path';
import { median } from '../src/base/statistics.ts';
import { Cluster } from '../src/tools/cluster/cluster.ts';
import { inTurn, medianRatio, roundsAsked } from './rounds.ts';

/** Stands for the program that a checkout's package installs. */
const PROGRAM = 'scriptorium';
const ROOT = join(import.meta.dirname, '..', '..');

const rounds = roundsAsked(21);
const checkouts = [ROOT, ...process.argv.slice(3, 4).map((path) => resolve(path))];

const programOf = (checkout: string): string =>
  JSON.parse(readFileSync(join(checkout, 'package.json'), 'utf8')).bin[PROGRAM];

/**
 * Runs Node.js and returns the processor time of the whole process. The environment is empty, because
 * NODE_EXTRA_CA_CERTS alone doubles the start-up time of Node.js.
 */
function cpuMillisOf({ cwd, args }: { readonly cwd: string; readonly args: readonly string[] }): number {
  const script = 'TIMEFORMAT="%3U %3S"; { time "$@" >/dev/null 2>&3; } 3>&2 2>&1';
  const seconds = execFileSync('bash', ['--norc', '-c', script, 'bash', process.execPath, ...args], {
    cwd,
    env: {},
    encoding: 'utf8',
  });
  return seconds.split(' ').reduce((sum, part) => sum + 1000 * Number(part), 0);
}

async function measure(name: string, ...args: readonly string[]): Promise<void> {
  const argsIn = (cwd: string) => (args[0] === PROGRAM ? args.with(0, programOf(cwd)) : args);
  const subjects = [{ cwd: ROOT, args: ['--eval', ''] }, ...checkouts.map((cwd) => ({ cwd, args: argsIn(cwd) }))];
  const [bare = [], own = [], other] = await inTurn(subjects, { rounds, alternates: true }, cpuMillisOf);
  const beside = (base: readonly number[], what: string): string =>
    `, ${medianRatio(own, base).toFixed(2)} × ${what} (${median(base)?.toFixed(0)} ms)`;
  console.log(
    `${name}: ${median(own)?.toFixed(0)} ms${beside(bare, 'bare Node.js')}${other ? beside(other, 'the other build') : ''}`,
  );
}

await measure('--help', PROGRAM, '--help');
await Cluster.with({ workers: 2 }, ({ clusterFile }) => measure('status', PROGRAM, 'status', '--cluster', clusterFile));
for (const name of ['scriptorium', 'scriptorium/journal'])
  await measure(`import '${name}'`, '--input-type=module', '--eval', `import '${name}'`);
for (const role of ['scribe', 'worker']) await measure(`loading a ${role}`, PROGRAM, role, '--print-config');
