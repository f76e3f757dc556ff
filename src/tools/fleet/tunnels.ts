/**
 * Routes this process's connections to a fleet's servers through ssh tunnels, if it cannot reach their ports directly.
 * TLS still runs end to end, between this process and the servers.
 */
import { once } from 'node:events';
import { existsSync } from 'node:fs';
import { connect } from 'node:net';
import { setTimeout as pause } from 'node:timers/promises';
import { splitAddress } from '../../net/address.ts';
import { tunnels } from '../../net/tunnels.ts';
import { Fleet, type Server } from './fleet.ts';
import { type Host, lastLines } from './host.ts';
import { newSocket } from './ssh.ts';

const DIRECT_MILLIS = 1000;
const REOPEN_MILLIS = 500;

async function reach({ address }: Server): Promise<void> {
  const socket = connect({ ...splitAddress(address), signal: AbortSignal.timeout(DIRECT_MILLIS) }).unref();
  await once(socket, 'connect').finally(() => socket.destroy());
}

/**
 * Opens the tunnels to one host, and reopens them whenever they close, for example after the host reboots. Calls
 * `tried` with null when the tunnels are open, and with the reason whenever they fail.
 */
async function keepOpen(fleet: Fleet, host: Host, tried: (failure: string | null) => void): Promise<void> {
  const socket = newSocket();
  for (let attempt = 0; ; attempt += 1) {
    // Each attempt uses new paths, because `ssh` cannot listen on a socket file that an earlier attempt left behind.
    const paths = fleet.serversOn(host).map(({ id, address }) => [address, `${socket}-${id}-${attempt}`] as const);
    const forwards = paths.map(([address, path]) => `${path}:${address}`);
    const onLine = (line: string): void => {
      if (!line.endsWith('is open')) return;
      const open = paths.filter(([, path]) => existsSync(path));
      for (const [address, path] of open) tunnels.set(address, path);
      tried(open.length > 0 ? null : `no tunnel to ${host.name}: ssh forwards no ports; set "ClearAllForwardings no"`);
    };
    // Run a remote command that waits until its input closes. That makes `ssh` exit even if this process is killed,
    // whereas `ssh -N`, which only forwards ports, would keep running.
    const { stderr } = await host.ssh.run('echo is open; read -r _', { forwards, onLine, holdsInput: true });
    tried(`no tunnel to ${host.name}: ${lastLines(stderr)}`);
    // Give up if the very first login is rejected. Repeated failures could get this machine banned by the host.
    if (attempt === 0 && stderr.includes('Permission denied (')) return;
    await pause(REOPEN_MILLIS, null, { ref: false });
  }
}

/**
 * Opens tunnels to all hosts, if the cluster file belongs to a fleet. Does nothing if at least one scribe and one
 * worker can be reached directly. Resolves to an error message for each host whose tunnel could not be opened yet.
 */
export async function openTunnels(clusterFile: string): Promise<readonly string[]> {
  const fleet = await Fleet.beside(clusterFile);
  if (fleet?.file.phase !== 'formed' || tunnels.size > 0) return [];
  const open = (host: Host) => new Promise<string | null>((tried) => void keepOpen(fleet, host, tried));
  const alive = setInterval(() => {}, DIRECT_MILLIS); // keeps the event loop alive while we wait
  const failures = await Promise.all([fleet.scribes, fleet.workers].map((some) => Promise.any(some.map(reach))))
    .catch(() => Promise.all(fleet.hosts.map(open)))
    .finally(() => clearInterval(alive));
  return failures.filter((failure) => typeof failure === 'string');
}
