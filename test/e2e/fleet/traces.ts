/** Lists what a command could leave behind on the hosts, as lines that a test compares before and after. */
import type { Hosts } from './hosts.ts';

/**
 * Rules, queueing disciplines, links, routes, mounts, and all processes but those of sshd and this script. A server's
 * memory holder is left out too. It ends after its server by design, and on a busy host its low priority delays that.
 */
const ACTIVITY = `nft list ruleset; tc qdisc show | sed 's/ refcnt.*//'; ip -br link | sed 's|[@ ].*||'; ip route; ip rule
  findmnt -rno TARGET
  ps --deselect -C memory-holder -o pid=,ppid=,args= | awk -v own=$$ '$1 != own && $2 != own && $3 != "sshd:"'`;

const FILES = 'find /mnt/nvme /tmp /var/tmp /run /dev/shm | sort';

async function linesOf(hosts: Hosts, script: string): Promise<string[]> {
  const each = hosts.all.map(async (host) => {
    const lines = (await hosts.run(host, script)).trim().split('\n');
    // A host that has rebooted has other process ids.
    return lines.map((line) => `${host.name}: ${line.replace(/^ *\d+ +\d+ /, '')}`);
  });
  return (await Promise.all(each)).flat();
}

export const activityOn = (hosts: Hosts): Promise<string[]> => linesOf(hosts, ACTIVITY);

export const everythingOn = async (hosts: Hosts): Promise<string[]> => [
  ...(await linesOf(hosts, `${ACTIVITY}; ${FILES}`)),
  ...hosts.all.map((host) => `${host.name}: ${host.changedFiles()}`),
];
