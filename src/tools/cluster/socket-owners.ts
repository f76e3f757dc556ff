/**
 * Finds out from /proc which process owns a TCP connection. The relays (TCP proxies) of a test cluster use this to cut
 * off chosen processes.
 */
import { readdirSync, readFileSync, readlinkSync } from 'node:fs';

/** Process ids by local TCP port. */
export type Owners = ReadonlyMap<number, number>;

const LOCAL_FIELD = 1;
const INODE_FIELD = 9;

/** Maps the local port of each TCP socket of these processes to the process id. Skips processes that have exited. */
export function ownersOf(pids: readonly number[]): Owners {
  const sockets = new Map(pids.flatMap((pid) => socketsOf(pid).map((inode): [string, number] => [inode, pid])));
  const owners = new Map<number, number>();
  for (const line of readFileSync('/proc/net/tcp', 'utf8').split('\n').slice(1, -1)) {
    const fields = line.trim().split(/\s+/);
    const pid = sockets.get(`socket:[${fields[INODE_FIELD]}]`);
    if (pid !== undefined) owners.set(Number.parseInt(fields[LOCAL_FIELD]!.slice(-4), 16), pid);
  }
  return owners;
}

function socketsOf(pid: number): string[] {
  try {
    return readdirSync(`/proc/${pid}/fd`).map((descriptor) => targetOf(`/proc/${pid}/fd/${descriptor}`));
  } catch {
    return [];
  }
}

/** Returns the target of a file descriptor's symlink in /proc, or an empty string if the descriptor is now closed. */
function targetOf(link: string): string {
  try {
    return readlinkSync(link);
  } catch {
    return '';
  }
}
