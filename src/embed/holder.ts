/**
 * Finds the process that holds a port or a directory, as `ss -p` and `fuser` do, by searching the open descriptors in
 * /proc. The search is only for messages and for giving up early, so it finds nothing rather than fail. It cannot see
 * the processes of other users or containers.
 */
import { readdirSync, readFileSync, readlinkSync, realpathSync } from 'node:fs';
import { basename } from 'node:path';

/** The state of a listening socket in /proc/net/tcp. */
const LISTENING = '0A';

export interface Holder {
  readonly pid: number;
  /** The file name of the process's executable, such as `node`. */
  readonly program: string;
}

/** Returns the result of `read`, or `otherwise` if it throws. A process may end, or hide its files, at any time. */
export function orElse<T>(otherwise: T, read: () => T): T {
  try {
    return read();
  } catch {
    return otherwise;
  }
}

/** Returns the processes with a descriptor that leads to one of `targets`. */
function holdersOf(targets: readonly string[]): Holder[] {
  if (targets.length === 0) return [];
  const holds = (pid: string): boolean =>
    orElse([], () => readdirSync(`/proc/${pid}/fd`)).some((descriptor) =>
      targets.includes(orElse('', () => readlinkSync(`/proc/${pid}/fd/${descriptor}`))),
    );
  const programOf = (pid: string): string => basename(readlinkSync(`/proc/${pid}/exe`)).replace(/ \(deleted\)$/, '');
  return orElse([], () => readdirSync('/proc'))
    .filter((name) => /^\d+$/.test(name) && holds(name))
    .flatMap((pid) => orElse([], () => [{ pid: Number(pid), program: programOf(pid) }]));
}

/** Returns the processes that have the lock file of a journal's directory open. */
export const holdersOfDirectory = (directory: string): Holder[] =>
  holdersOf(orElse([], () => [realpathSync(`${directory}/LOCK`)]));

/** Returns the processes that listen on `port`, at any address of this host. */
export function holdersOfPort(port: number): Holder[] {
  const sockets = ['tcp', 'tcp6']
    .flatMap((table) => orElse('', () => readFileSync(`/proc/net/${table}`, 'latin1')).split('\n'))
    .map((line) => line.trim().split(/ +/))
    .filter(([, local = '', , state]) => state === LISTENING && Number.parseInt(local.slice(-4), 16) === port);
  return holdersOf(sockets.map((columns) => `socket:[${columns[9]}]`));
}

/**
 * Returns the parent of a process, and when the process started, in milliseconds since the host's boot. Returns null if
 * the process has ended.
 */
export function birthOf(pid: number): { readonly parent: number; readonly startMillis: number } | null {
  return orElse(null, () => {
    const stat = readFileSync(`/proc/${pid}/stat`, 'latin1');
    // The columns after the program's name, which may contain spaces. Linux counts time here in hundredths of a second.
    const columns = stat.slice(stat.lastIndexOf(')') + 2).split(' ');
    return { parent: Number(columns[1]), startMillis: 10 * Number(columns[19]) };
  });
}
