/**
 * Inspects a host of a fleet, without changing it, to find out which faults a stress run can inject there. The result
 * is an `Inventory`. Each fault has a list of `Need`s, which are checks of what the fault requires of a host.
 */
import { readFileSync, readlinkSync } from 'node:fs';
import { isIP } from 'node:net';
import { splitAddress } from '../../../net/address.ts';
import type { Fleet } from '../../fleet/fleet.ts';
import { type Host, lastLines } from '../../fleet/host.ts';
import { quote } from '../../fleet/shell.ts';
import { runOn, WITH_SYSTEM_TOOLS } from './arming.ts';

export interface Inventory {
  readonly host: Host;
  /** What to put before a command to run it as root: '' if the user is root, else `sudo -n `. Null if sudo fails. */
  readonly sudo: string | null;
  readonly tools: readonly string[];
  /** Where the file system of the fleet's folder is mounted. */
  readonly mountPoint: string;
  /** The reason why a fault must not fill or freeze that file system, or null if a fault may do so. */
  readonly diskObstacle: string | null;
  /** Maps the host name of each server to the IP addresses that it resolves to on this host. */
  readonly resolved: ReadonlyMap<string, readonly string[]>;
  /** Maps each network device that leads to other hosts to its root qdisc (packet queue), or to '' for the default. */
  readonly devices: ReadonlyMap<string, string>;
  /** True if a reboot of the host would end this process. */
  readonly isOwnMachine: boolean;
}

const TOOLS = ['flock', 'setsid', 'tc', 'ip', 'fsfreeze', 'fallocate', 'reboot'];
/** Folders that the operating system needs. A file system that holds one of them must not be filled or frozen. */
const SYSTEM_FOLDERS = ['/', '/etc', '/home', '/tmp', '/usr', '/var', '/var/lib', '/var/log', '/var/tmp'];
/**
 * File systems that can be filled and frozen, by their names in `stat -f`. Other types either cannot be frozen, or
 * share their space with other file systems or with memory.
 */
const PLAIN_FILE_SYSTEMS = ['ext2/ext3', 'xfs', 'f2fs'];
/** The id of the PID namespace of a machine itself, outside all containers. It is the same on every Linux system. */
const FIRST_PID_NAMESPACE = 'pid:[4026531836]';

/** Prints the files that any process has open for writing, as far as the user may see them. */
const WRITTEN_FILES = `ls -l /proc/[0-9]*/fd 2>/dev/null | sed -n 's|^l.w[^>]*> /|/|p' | sort -u`;

/**
 * Returns the script that inspects a host. Each line of its output is a keyword followed by values.
 *
 * Two details are for hosts that are containers:
 * - A container's root directory is an overlay file system, which hides the disk that it is on. The script assumes that
 *   the overlay shares a disk with the fleet's folder if both file systems report the same size.
 * - In a container, `nft` may be installed but not work. So the script tests `nft` by running it. With a broken `nft`,
 *   the undo script of a network partition would fail forever.
 */
const script = (root: string, names: readonly string[]): string => `${WITH_SYSTEM_TOOLS}
root=${quote(root)}
sudo=
if [ "$(id -u)" = 0 ]; then echo root self; elif sudo -n true 2>/dev/null; then echo root sudo; sudo='sudo -n'; fi
for tool in ${TOOLS.join(' ')}; do command -v $tool >/dev/null && echo tool $tool; done
$sudo nft list tables >/dev/null 2>&1 && echo tool nft
mount=$(stat -c %m "$root"); real=$(readlink -f "$root"); disk=$(stat -L -c %d "$root")
printf 'mount %s\\n' "$mount"
$sudo sh -c ${quote(WRITTEN_FILES)} | while IFS= read -r file; do
  case $file in
    "$real"/*) ;;
    "\${mount%/}"/*) [ "$($sudo stat -c %d "$file" 2>/dev/null)" = "$disk" ] && printf 'written %s\\n' "$file" ;;
  esac
done
echo type "$(stat -f -c %T "$root")"
for folder in ${SYSTEM_FOLDERS.join(' ')}; do
  [ -d $folder ] || continue
  [ "$(stat -L -c %d $folder)" = "$(stat -L -c %d "$root")" ] && echo shares $folder
  [ "$(stat -f -c '%T %b' $folder)" = "$(stat -f -c 'overlayfs %b' "$root")" ] && echo shares $folder
done
for name in ${names.map(quote).join(' ')}; do
  for address in $({ getent ahosts "$name" 2>/dev/null || echo "$name"; } | cut -d' ' -f1 | sort -u); do
    echo address "$name" "$address"
    device=$(ip route get "$address" 2>/dev/null | sed -n 's/.* dev \\([^ ]*\\).*/\\1/p')
    [ "\${device:-lo}" = lo ] ||
      echo device "$device" $(tc qdisc show dev "$device" root 2>/dev/null | awk '$3 != "0:" && / root / { print $2 }')
  done
done
echo kernel "$(cat /proc/sys/kernel/random/boot_id)" "$(readlink /proc/self/ns/pid)"`;

/**
 * Returns whether a reboot of the host with this boot id and PID namespace would end this process. If the host has our
 * boot id, it shares our kernel. It is then safe to reboot only if it is known to be a container other than ours.
 */
function isOwnMachine([bootId, namespace]: readonly string[]): boolean {
  if (process.platform !== 'linux') return false;
  if (bootId !== readFileSync('/proc/sys/kernel/random/boot_id', 'utf8').trim()) return false;
  return [FIRST_PID_NAMESPACE, readlinkSync('/proc/self/ns/pid'), '', undefined].includes(namespace);
}

/** Parses the output of `script`. */
function inventoryIn(host: Host, printed: string): Inventory {
  const lines = printed.split('\n').map((line) => line.split(' '));
  const all = (word: string): string[][] => lines.filter(([keyword]) => keyword === word).map((line) => line.slice(1));
  const first = (word: string): string => all(word)[0]?.join(' ') ?? '';
  const resolved = new Map<string, string[]>();
  for (const [name = '', address = ''] of all('address'))
    if (isIP(address) !== 0) resolved.set(name, [...(resolved.get(name) ?? []), address]);
  const inUse =
    first('written') === '' ? null : `another program writes to the same disk (${lastLines(first('written'))})`;
  const foreign = PLAIN_FILE_SYSTEMS.includes(first('type'))
    ? inUse
    : `${host.root} is on ${first('type')}, not on ext4, XFS or F2FS`;
  return {
    host,
    sudo: { self: '', sudo: 'sudo -n ' }[first('root')] ?? null,
    tools: all('tool').flat(),
    mountPoint: first('mount'),
    diskObstacle: first('shares') === '' ? foreign : `${host.root} is on the file system that holds ${first('shares')}`,
    resolved,
    devices: new Map(all('device').map(([device = '', qdisc = '']) => [device, qdisc])),
    isOwnMachine: isOwnMachine(all('kernel')[0] ?? []),
  };
}

export async function takeInventory(host: Host, { servers }: Fleet): Promise<Inventory> {
  const names = [...new Set(servers.map(({ address }) => splitAddress(address).host))];
  return inventoryIn(host, await runOn(host, 'find out what is possible', script(host.root, names)));
}

/** A requirement of a fault. Returns the reason why a host does not meet the requirement, or null if it does. */
export type Need = (inventory: Inventory) => string | null;

export const ROOT: Need = ({ sudo }) => (sudo === null ? 'its user is not root, and `sudo -n` fails' : null);
export const OWN_DISK: Need = ({ diskObstacle }) => diskObstacle;
export const OTHER_MACHINE: Need = (host) => (host.isOwnMachine ? 'this command runs on it' : null);

export const tool =
  (name: string): Need =>
  ({ tools }) =>
    tools.includes(name) ? null : `it has no working \`${name}\``;

export const DEFAULT_QDISCS: Need = ({ devices }) => {
  if (devices.size === 0) return 'no network device leads to the other hosts';
  const [device, qdisc] = [...devices].find(([, kind]) => kind !== '') ?? [];
  return device === undefined ? null : `${device} has a custom qdisc (${qdisc}), which would have to be replaced`;
};

/** Returns the reason for the first need that the host does not meet, or null if it meets all. */
export function obstacleOf(inventory: Inventory, needs: readonly Need[]): string | null {
  return needs.map((need) => need(inventory)).find((reason) => reason !== null) ?? null;
}
