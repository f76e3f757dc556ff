/** Runs the `scriptorium` command as a process, the way a shell does. */
import assert from 'node:assert/strict';
import { type ChildProcess, spawn } from 'node:child_process';
import { once } from 'node:events';
import { join } from 'node:path';
import { createInterface } from 'node:readline';
import { reservePortBlock } from '../../src/net/free-ports.ts';
import { type Finished, scriptorium } from '../../src/tools/cluster/command.ts';
import { environment, PROGRAM } from '../../src/tools/cluster/server-process.ts';

/** Starts the command and leaves it running; its standard output is piped. */
export const start = (...args: readonly string[]): ChildProcess => startWith({}, ...args);

export const startWith = (variables: NodeJS.ProcessEnv, ...args: readonly string[]): ChildProcess =>
  spawn(process.execPath, [PROGRAM, ...args], {
    stdio: ['ignore', 'pipe', 'pipe'],
    env: { ...environment(), ...variables },
  });

/** Runs the command, which must succeed. Returns its standard output. */
export async function succeed(...args: readonly string[]): Promise<string> {
  const { code, stdout, stderr } = await scriptorium(...args);
  assert.equal(code, 0, `${args.join(' ')}: ${stdout}${stderr}`);
  return stdout;
}

/** Runs the command, and sends it SIGINT when a line of its standard error matches `begun`. */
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

/** Returns the first line of a command's standard output. Rejects with its standard error if the command ends first. */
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

/** A cluster that `scriptorium dev` runs. Disposal stops it. */
export interface DevCluster extends AsyncDisposable {
  readonly child: ChildProcess;
  readonly basePort: number;
  readonly clusterFile: string;
}

/** Starts `scriptorium dev` with one scribe on free ports, and waits until the cluster serves. */
export async function startDev(directory: string, ...flags: readonly string[]): Promise<DevCluster> {
  const basePort = await reservePortBlock();
  const child = start('dev', '--dir', directory, '--base-port', String(basePort), '--scribe-count', '1', ...flags);
  const closed = once(child, 'close');
  await firstLine(child);
  return {
    child,
    basePort,
    clusterFile: join(directory, 'cluster.json'),
    async [Symbol.asyncDispose]() {
      child.kill('SIGTERM');
      await closed;
    },
  };
}
