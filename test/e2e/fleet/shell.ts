/** Running shell text, and this program again in namespaces of its own. */
import { execFileSync, spawn } from 'node:child_process';
import { once } from 'node:events';
import { join } from 'node:path';
import { ROOT } from '../../harness/root.ts';

/** Where the scripts of this folder are: the compiler does not copy them. */
export const SOURCES = join(ROOT, 'test', 'e2e', 'fleet');

/** Goes before a command that must not outlive this process. */
export const TIED = ['--pdeathsig', 'KILL'] as const;

const MARK = 'FLEET_IN_OWN_NAMESPACES';

export const sh = (script: string): string =>
  execFileSync('sh', ['-ec', script], { encoding: 'utf8', stdio: ['ignore', 'pipe', 'inherit'] });

/** Returns only in a process with a network and mounts of its own, so that nothing here changes the machine's. */
export async function isolate(program: string): Promise<void> {
  if (process.env[MARK] !== undefined) return;
  if (process.getuid?.() !== 0) throw new Error('namespaces and loop devices take root');
  const command = ['unshare', '--net', '--mount', process.execPath, program, ...process.argv.slice(2)];
  const child = spawn('setpriv', ['--pdeathsig', 'TERM', ...command], {
    stdio: 'inherit',
    env: { ...process.env, [MARK]: '1' },
  });
  const [code] = (await once(child, 'exit')) as [number | null];
  process.exit(code ?? 1);
}
