/** Runs one test file in a process of its own, and counts its results. */
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { stripVTControlCharacters } from 'node:util';
import { isInstalled } from '../harness/missing.ts';
import { ROOT } from '../harness/root.ts';
import { pathOf, runsInVirtualTime, usesRegistry } from './tiers.ts';

export interface FileResult {
  /** The name of the file, as in tiers.ts. */
  readonly file: string;
  readonly passed: number;
  readonly failed: number;
  readonly skipped: number;
  readonly seconds: number;
  /** The processor time of the file's process, and of all processes that it has started and waited for. */
  readonly cpuSeconds: number;
  readonly output: string;
}

export interface FileOptions {
  /** A command that runs Node.js, such as one that sets its priority. It may be empty. */
  readonly prefix: readonly string[];
  readonly variables: NodeJS.ProcessEnv;
  /** If the file prints nothing for this long, it counts as hung and is killed. Undefined for no limit. */
  readonly timeoutSeconds: number | undefined;
  /** Whether to print the file's output as it comes. */
  readonly isLive: boolean;
}

const TICKS_PER_SECOND = 100;

/** Node.js 26 needs a tenth to a half less processor time for the simulators than Node.js 20. .ci/tools installs it. */
const FAST_NODE = isInstalled('node26') ? 'node26' : process.execPath;

let countedTicks = 0;

/** Returns the processor time of the child processes that have ended since the last call, with their descendants. */
function takeCpuSeconds(): number {
  // These are the fields cutime and cstime.
  const [user, system] = readFileSync('/proc/self/stat', 'utf8').split(') ').at(-1)!.split(' ').slice(13).map(Number);
  const ticks = user! + system! - countedTicks;
  countedTicks += ticks;
  return ticks / TICKS_PER_SECOND;
}

/** A file that cannot be loaded, crashes, hangs or has no test counts as one failure. */
export async function runFile(file: string, options: FileOptions): Promise<FileResult> {
  const { prefix, variables, timeoutSeconds, isLive } = options;
  const began = performance.now();
  const compiled = join(ROOT, 'dist', pathOf(file).replace(/\.ts$/, '.js'));
  const node = runsInVirtualTime(file) ? FAST_NODE : process.execPath;
  const [command, ...args] = [...prefix, node, '--test-reporter=spec', compiled];
  // With extra certificates, each of thousands of processes would spend 0.1 s on loading them when it starts.
  const env = { ...process.env, ...variables, ...(!usesRegistry(file) && { NODE_EXTRA_CA_CERTS: undefined }) };
  const child = spawn(command!, args, { cwd: ROOT, env, stdio: ['ignore', 'pipe', 'pipe'] });
  const pipes = [child.stdout, child.stderr];
  let printed = '';
  let hasHung = false;
  const giveUp = (): void => {
    hasHung = true;
    printed += `\n✖ the file has printed nothing for ${timeoutSeconds} s, and was killed\n`;
    child.kill('SIGKILL');
    for (const pipe of pipes) pipe.destroy(); // a server that the test has left behind may hold them open
  };
  const timer = timeoutSeconds === undefined ? undefined : setTimeout(giveUp, 1000 * timeoutSeconds);
  for (const pipe of pipes)
    pipe.setEncoding('utf8').on('data', (text: string) => {
      timer?.refresh();
      printed += text;
      if (isLive) process.stdout.write(text);
    });
  let cpuSeconds = 0;
  child.once('exit', () => {
    cpuSeconds = takeCpuSeconds();
  });
  const [code] = await once(child, 'close');
  clearTimeout(timer);
  const output = stripVTControlCharacters(printed);
  const count = (what: string): number =>
    Number([...output.matchAll(new RegExp(`^ℹ ${what} (\\d+)$`, 'gm'))].at(-1)?.[1] ?? 0);
  return {
    file,
    passed: count('pass'),
    failed: Math.max(count('fail') + count('cancelled'), code === 0 && !hasHung && count('tests') > 0 ? 0 : 1),
    skipped: count('skipped'),
    seconds: (performance.now() - began) / 1000,
    cpuSeconds,
    output,
  };
}
