/** Runs the `scriptorium` command as a process, the way a shell does. */
import { type ChildProcess, spawn } from 'node:child_process';
import { once } from 'node:events';
import { join } from 'node:path';
import { createInterface } from 'node:readline';

/** Compiled tests run from dist/test/cli. */
export const PROGRAM = join(import.meta.dirname, '..', '..', 'src', 'cli', 'main.js');

export interface Finished {
  readonly code: number | null;
  readonly stdout: string;
  readonly stderr: string;
}

/** Without the settings of whoever runs the tests. */
const environment = (): NodeJS.ProcessEnv =>
  Object.fromEntries(Object.entries(process.env).filter(([name]) => !name.startsWith('SCRIPTORIUM_')));

/** Starts the command and leaves it running; its standard output is piped. */
export const start = (...args: readonly string[]): ChildProcess => startWith({}, ...args);

export const startWith = (variables: NodeJS.ProcessEnv, ...args: readonly string[]): ChildProcess =>
  spawn(process.execPath, [PROGRAM, ...args], {
    stdio: ['ignore', 'pipe', 'pipe'],
    env: { ...environment(), ...variables },
  });

/** Runs the command to its end. */
export async function run(...args: readonly string[]): Promise<Finished> {
  const child = start(...args);
  let stdout = '';
  let stderr = '';
  child.stdout?.setEncoding('utf8').on('data', (text: string) => {
    stdout += text;
  });
  child.stderr?.setEncoding('utf8').on('data', (text: string) => {
    stderr += text;
  });
  const [code] = await once(child, 'close');
  return { code, stdout, stderr };
}

/** Runs the command, and sends it SIGINT when a line on its standard error is matched by `begun`. */
export async function interrupted(begun: RegExp, ...args: readonly string[]): Promise<Finished> {
  const child = start(...args);
  const said: string[] = [];
  let stdout = '';
  child.stdout?.setEncoding('utf8').on('data', (text: string) => {
    stdout += text;
  });
  createInterface({ input: child.stderr! }).on('line', (line) => {
    said.push(line);
    if (begun.test(line)) child.kill('SIGINT');
  });
  const [code] = await once(child, 'close');
  return { code, stdout, stderr: said.join('\n') };
}

/** The first line of a running command's standard output; rejects with what it said when it ends before. */
export async function firstLine(child: ChildProcess): Promise<string> {
  let complaint = '';
  child.stderr?.setEncoding('utf8').on('data', (text: string) => {
    complaint += text;
  });
  const lines = createInterface({ input: child.stdout! });
  const ended = once(child, 'close').then(([code]) => {
    throw new Error(`ended with ${code} before its first line: ${complaint}`);
  });
  const [line] = await Promise.race([once(lines, 'line'), ended]);
  return line;
}
