/** Which process has a connection, by its local TCP port, as the kernel says. */
import { readdirSync, readFileSync, readlinkSync } from 'node:fs';

export type Owners = ReadonlyMap<number, number>;

const LOCAL_FIELD = 1;
const INODE_FIELD = 9;

/** Maps each local port of a connection of these processes to the process id. Those that have ended have none. */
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

/** Empty when it was closed meanwhile. */
function targetOf(link: string): string {
  try {
    return readlinkSync(link);
  } catch {
    return '';
  }
}
