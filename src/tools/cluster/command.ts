/** Runs a program to completion and collects its output and exit code, for tests and for the stress tool. */
import { spawn } from 'node:child_process';
import { addAbortListener, once } from 'node:events';
import { environment, PROGRAM } from './server-process.ts';

export interface Finished {
  readonly code: number | null;
  readonly stdout: string;
  readonly stderr: string;
}

export const runCommand = (program: string, ...args: readonly string[]): Promise<Finished> =>
  runUntil(null, program, args);

/** Runs a command. If `signal` is aborted, sends it SIGINT, and still waits for its end. */
export async function runUntil(
  signal: AbortSignal | null,
  program: string,
  args: readonly string[],
): Promise<Finished> {
  // A closing terminal sends SIGHUP to the whole process group. If this process outlives that, its commands must too.
  const detached = process.listenerCount('SIGHUP') > 0;
  const child = spawn(program, args, { stdio: ['ignore', 'pipe', 'pipe'], env: environment(), detached });
  const printed = { stdout: '', stderr: '' };
  for (const name of ['stdout', 'stderr'] as const)
    child[name].setEncoding('utf8').on('data', (text: string) => {
      printed[name] += text;
    });
  using _listener = signal && addAbortListener(signal, () => child.kill('SIGINT'));
  const [code] = (await once(child, 'close')) as [number | null];
  return { code, ...printed };
}

export const scriptorium = (...args: readonly string[]): Promise<Finished> =>
  runCommand(process.execPath, PROGRAM, ...args);

/** Runs `scriptorium ARGS`. If the command fails, rejects with its stderr. */
export async function mustRun(args: readonly string[], program = PROGRAM): Promise<void> {
  const { code, stderr } = await runCommand(process.execPath, program, ...args);
  if (code !== 0) throw new Error(`${args[0]}: ${stderr}`);
}
