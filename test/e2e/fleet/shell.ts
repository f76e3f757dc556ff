/** Helpers that run shell scripts, move this program into its own namespaces, and build a network of hosts there. */
import { execFileSync, spawn } from 'node:child_process';
import { once } from 'node:events';
import { join } from 'node:path';
import { ROOT } from '../../harness/root.ts';

/** Where the scripts of this folder are: the compiler does not copy them. */
export const SOURCES = join(ROOT, 'test', 'e2e', 'fleet');

/** Options of `setpriv` for a command that must not outlive this process. */
export const TIED = ['--pdeathsig', 'KILL'] as const;

const MARK = 'FLEET_IN_OWN_NAMESPACES';

export const sh = (script: string): string =>
  execFileSync('sh', ['-ec', script], { encoding: 'utf8', stdio: ['ignore', 'pipe', 'inherit'] });

/**
 * Runs `program` again in new network and mount namespaces, and exits with its code. Returns only in that second
 * process, so that the caller cannot change the machine's own network or mounts.
 */
export async function isolate(program: string): Promise<void> {
  if (process.env[MARK] !== undefined) return;
  if (process.getuid?.() !== 0) throw new Error('namespaces and loop devices take root');
  const command = [
    'unshare',
    '--net',
    '--mount',
    process.execPath,
    ...process.execArgv,
    program,
    ...process.argv.slice(2),
  ];
  const child = spawn('setpriv', ['--pdeathsig', 'TERM', ...command], {
    stdio: 'inherit',
    env: { ...process.env, [MARK]: '1' },
  });
  const [code] = (await once(child, 'exit')) as [number | null];
  process.exit(code ?? 1);
}

/** Jumbo frames, as in most clouds. */
export const MTU = 9000;

/** Makes the bridge `switch`. This process must have called `isolate`. */
export function addSwitch(): void {
  sh(`mkdir -p /run/netns; mount -t tmpfs tmpfs /run/netns; ip link set lo up
    ip link add switch address 02:00:00:00:01:00 mtu ${MTU} up type bridge`);
}

/** Makes the network namespace `vm<number>`, and a cable of the same name from its `eth0` to `bridge`. */
export function plugIn(number: number, bridge = 'switch'): void {
  const name = `vm${number}`;
  const hardwareAddress = `02:00:00:00:00:${number.toString(16).padStart(2, '0')}`;
  sh(`ip netns add ${name}
    ip link add ${name} mtu ${MTU} type veth peer name eth0 mtu ${MTU} address ${hardwareAddress} netns ${name}
    ip link set ${name} master ${bridge} up; ip -n ${name} link set eth0 up; ip -n ${name} link set lo up`);
}

export const unplug = (number: number): void => void sh(`ip link delete vm${number}; ip netns delete vm${number}`);
