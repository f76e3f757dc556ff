import { type ChildProcessWithoutNullStreams, spawn } from 'node:child_process';
import { join } from 'node:path';
import { SOURCES } from '../servers.ts';

const children: ChildProcessWithoutNullStreams[] = [];
process.on('exit', () => {
  for (const child of children) child.kill('SIGKILL');
});

/** Starts a program in this folder. It does not outlive this process, however a run fails. */
export function startChild(program: string, args: readonly string[]): ChildProcessWithoutNullStreams {
  const child = spawn(program, args, { cwd: join(SOURCES, 'sentinel-clients') });
  child.stdout.resume();
  child.stderr.resume();
  children.push(child);
  return child;
}
