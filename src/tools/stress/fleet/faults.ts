/**
 * The faults that a stress run injects into a fleet: a cluster that `scriptorium fleet` has installed on hosts that it
 * reaches over ssh. They have the same names as the faults of a local cluster (../faults.ts).
 *
 * Each fault is a pair of shell scripts, one to apply it and one to undo it, which arming.ts runs on the hosts. A fault
 * also lists what it needs of every host, such as root or a tool, and inventory.ts checks those needs.
 */

import { isIPv6 } from 'node:net';
import { setTimeout as pause } from 'node:timers/promises';
import { allEnded } from '../../../base/concurrency.ts';
import { sum } from '../../../base/statistics.ts';
import { splitAddress } from '../../../net/address.ts';
import { type Contacts, findLeader } from '../../../ops/operator/control/members.ts';
import type { Fleet, Server } from '../../fleet/fleet.ts';
import type { Host } from '../../fleet/host.ts';
import { quote, sh } from '../../fleet/shell.ts';
import { type FaultName, hold, someOf } from '../faults.ts';
import type { Random } from '../random.ts';
import {
  detached,
  type FaultInjection,
  runOn,
  UNLESS_REMOVED,
  WITH_SYSTEM_TOOLS,
  withFaultsInjected,
} from './arming.ts';
import {
  DEFAULT_QDISCS,
  type Inventory,
  type Need,
  OTHER_MACHINE,
  OWN_DISK,
  obstacleOf,
  ROOT,
  tool,
} from './inventory.ts';

/** All that a fault needs to know about the fleet and the run. */
interface Scene {
  readonly fleet: Fleet;
  readonly contacts: Contacts;
  readonly inventories: readonly Inventory[];
  readonly random: Random;
  /** How many times this fault has been injected before in this run. */
  readonly round: number;
}

export interface FleetFault {
  readonly needs?: readonly Need[];
  readonly minHosts?: number;
  /** Injects the fault and undoes it. Resolves to a description for the report. */
  strike(scene: Scene): Promise<string>;
}

/** How long a recovery may take. It is long because servers on a rebooted host read their logs with a cold cache. */
export const RECOVERY_MILLIS = 90_000;
const FREEZING: readonly Need[] = [ROOT, tool('fsfreeze'), OWN_DISK];
const CUTTING: readonly Need[] = [ROOT, tool('nft')];

const namesOf = (inventories: readonly Inventory[]): string => inventories.map(({ host }) => host.name).join(', ');
const labelOf = ({ role, id, host }: Server): string => `${role} ${id} on ${host.name}`;
const inventoryOf = ({ inventories }: Scene, host: Host): Inventory =>
  inventories.find((inventory) => inventory.host === host)!;

async function leaderOf({ fleet, contacts }: Scene): Promise<Server> {
  const { workerId } = (await findLeader(contacts, RECOVERY_MILLIS)).status;
  const leader = fleet.workers.find(({ id }) => id === workerId);
  if (leader === undefined)
    throw new Error(`the leader, worker ${workerId}, does not belong to the fleet: stop that worker`);
  return leader;
}

/** Picks a server: the leader half of the time, and otherwise any server. */
const someone = async (scene: Scene): Promise<Server> =>
  scene.random.chance(0.5) ? await leaderOf(scene) : scene.random.pick(scene.fleet.servers);

/** Returns a script that sends the signal `name` to a server. The script fails if the server is not running. */
const signal = ({ fleet }: Scene, server: Server, name: string): string =>
  `pid=$(${fleet.commands(server).pid}) || { echo ${quote(`${labelOf(server)} does not run`)} >&2; exit 1; }
kill -${name} $pid`;

/**
 * Returns a script that kills the servers and waits until their processes have exited. Without the wait, the start
 * command could mistake a dying process for a running server.
 */
const killing = (scene: Scene, servers: readonly Server[]): string => `killed=
${servers.map((server) => `${signal(scene, server, 'KILL')}\nkilled="$killed $pid"`).join('\n')}
for pid in $killed; do
  while grep -qs '^State:.[^Z]' /proc/$pid/task/*/status; do sleep 0.02; done
done`;

const starting = ({ fleet }: Scene, servers: readonly Server[]): string =>
  [UNLESS_REMOVED, ...servers.map((server) => fleet.commands(server).start)].join('\n');

function killed(scene: Scene, servers: readonly Server[]): FaultInjection[] {
  return [...new Set(servers.map(({ host }) => host))].map((host) => {
    const there = servers.filter((server) => server.host === host);
    return { host, apply: killing(scene, there), undo: starting(scene, there) };
  });
}

// Network faults. They affect only the packets between a server's port and another host of the fleet, so ssh and
// clients on other machines are not affected. The filter rules live in their own nftables table or their own qdisc (a
// packet queue of Linux), which the undo script deletes.

/** Returns the name of the fleet's nftables table. It differs per fleet, so fleets on one host do not interfere. */
const tableOf = ({ root }: Host): string => `inet scriptorium_stress_${root.slice(root.lastIndexOf('-') + 1)}`;
const QDISC = '5c71:';

/** The packets of one direction of the connections to a server's port. */
interface Flow {
  readonly from: string;
  readonly to: string;
  /** Whether the server's port is the source or the destination. */
  readonly end: 'sport' | 'dport';
  readonly port: number;
}

/**
 * Returns the flows between the host `caller` and `server`, in both directions.
 * @param resolved - The IP addresses of host names, as seen from the host on which the fault is applied.
 * @param all - All servers of the fleet. The IP addresses of `caller` are taken from the servers that run on it.
 */
function flowsOf({ resolved }: Inventory, caller: Host, server: Server, all: readonly Server[]) {
  const addressesOf = ({ address }: Server): readonly string[] => resolved.get(splitAddress(address).host) ?? [];
  const { port } = splitAddress(server.address);
  const callers = new Set(all.filter(({ host }) => host === caller).flatMap(addressesOf));
  const requests = [...callers].flatMap((from) =>
    addressesOf(server)
      .filter((to) => isIPv6(to) === isIPv6(from))
      .map((to): Flow => ({ from, to, end: 'dport', port })),
  );
  return { requests, replies: requests.map(({ from, to }): Flow => ({ from: to, to: from, end: 'sport', port })) };
}

const familyOf = ({ from }: Flow): string => (isIPv6(from) ? 'ip6' : 'ip');

/** Returns a fault that drops these flows as they enter or leave the host. The connections stay open. */
function cut({ host, sudo }: Inventory, flows: readonly Flow[]): FaultInjection {
  const rules = flows.map((flow) => {
    const family = familyOf(flow);
    return `${family} saddr ${flow.from} ${family} daddr ${flow.to} tcp ${flow.end} ${flow.port} counter drop`;
  });
  const chains = ['input', 'output'].map(
    (hook) => `chain ${hook} {\ntype filter hook ${hook} priority -10\n${rules.join('\n')}\n}`,
  );
  return {
    host,
    apply: `echo ${quote(`table ${tableOf(host)} {\n${chains.join('\n')}\n}`)} | ${sudo}nft -f -`,
    undo: `printf '%s table ${tableOf(host)}\\n' add delete | ${sudo}nft -f -`,
  };
}

/** Returns a script that prints how many packets `cut` has dropped. Zero suggests that the rules matched nothing. */
const droppedPackets = ({ host, sudo }: Inventory): string =>
  `${sudo}nft list table ${tableOf(host)} | awk '{ for (i = 1; i < NF; i++) if ($i == "packets") n += $(i + 1) } END { print n + 0 }'`;

/**
 * The script of `slowDown` always limits the bandwidth. It prints this word if it has also added a delay, which needs
 * netem, the kernel's network emulator.
 */
const DELAYED = 'delayed';

/**
 * Returns a fault that slows these flows down as they leave the host. Other traffic is not slowed.
 *
 * The host's own network settings are safe. If a device has a custom root qdisc, `tc qdisc add` fails and changes
 * nothing. Otherwise, Linux restores the default qdisc when the undo script deletes ours.
 */
function slowDown(
  { host, sudo, devices }: Inventory,
  flows: readonly Flow[],
  { kibibytes, delayMillis }: { readonly kibibytes: number; readonly delayMillis: number },
): FaultInjection {
  const filter = (flow: Flow): string => {
    const match = `match ${familyOf(flow)}`;
    return (
      `filter add dev $device parent ${QDISC} ${isIPv6(flow.from) ? 'protocol ipv6 prio 2' : 'protocol ip prio 1'} u32 ` +
      `${match} protocol 6 0xff ${match} dst ${flow.to} ${match} ${flow.end} ${flow.port} 0xffff flowid ${QDISC}1`
    );
  };
  const forEachDevice = (commands: readonly string[]): string =>
    `for device in ${[...devices.keys()].map(quote).join(' ')}; do\n${commands.join('\n')}\ndone`;
  const changes = [
    `qdisc add dev $device root handle ${QDISC} htb`,
    `class add dev $device parent ${QDISC} classid ${QDISC}1 htb rate ${8 * 1024 * kibibytes}bit quantum 1514`,
    ...flows.map(filter),
  ];
  return {
    host,
    apply: forEachDevice([
      `echo "${changes.join('\n')}" | ${sudo}tc -batch -`,
      `if ${sudo}tc qdisc add dev $device parent ${QDISC}1 netem delay ${delayMillis}ms 2>/dev/null; then echo ${DELAYED}; fi`,
    ]),
    undo: forEachDevice([
      `if tc qdisc show dev $device | grep -q 'htb ${QDISC} root'; then ${sudo}tc qdisc del dev $device root; fi`,
    ]),
  };
}

/** Returns the flows that the inventory's host sends to and receives from the hosts in `others`. */
function flowsBetween({ fleet: { servers } }: Scene, inventory: Inventory, others: readonly Inventory[]) {
  const calls = (caller: Host, callee: Host) =>
    servers.filter(({ host }) => host === callee).map((server) => flowsOf(inventory, caller, server, servers));
  const made = others.flatMap(({ host }) => calls(inventory.host, host));
  const taken = others.flatMap(({ host }) => calls(host, inventory.host));
  return {
    sent: [...made.flatMap(({ requests }) => requests), ...taken.flatMap(({ replies }) => replies)],
    received: [...made.flatMap(({ replies }) => replies), ...taken.flatMap(({ requests }) => requests)],
  };
}

/**
 * Drops `flows` on each host in `side` for a random time. Resolves to a text for the report, which says how long that
 * was and how many packets were dropped.
 */
function cutFor(
  name: FaultName,
  { random }: Scene,
  side: readonly Inventory[],
  flows: (inventory: Inventory) => Flow[],
) {
  const injections = side.map((inventory) => cut(inventory, flows(inventory)));
  return withFaultsInjected(name, injections, async () => {
    const time = await hold(random, 500, 4_000);
    const counts = await allEnded(
      side.map((inventory) => runOn(inventory.host, 'count packets', droppedPackets(inventory))),
    );
    return `for ${time}, in which ${sum(counts.map(Number))} packets were dropped`;
  });
}

/**
 * Returns a fault that deletes a scribe's data. The data cannot be brought back, so the undo script starts a blank
 * scribe, which rejoins by itself. The script waits for that with `members replace`, which succeeds once the scribe votes.
 */
function wiped(scene: Scene, scribe: Server): FaultInjection {
  const { host, id, directory } = scribe;
  const replace = sh`${host.path('scriptorium')} members replace --id ${id} --cluster ${host.path('cluster.json')}`;
  return {
    host,
    apply: `${killing(scene, [scribe])}
${scene.fleet.commands(scribe).stop}
find ${quote(directory)} -mindepth 1 -maxdepth 1 ! -name tls -exec rm -rf {} +`,
    undo: `${starting(scene, [scribe])}
end=$(($(date +%s) + ${RECOVERY_MILLIS / 1000}))
until said=$(${replace} 2>&1); do
  [ "$(date +%s)" -lt $end ] || { echo "$said" >&2; exit 1; }
  sleep 1
done`,
  };
}

// Disk faults. They affect the whole file system that holds the fleet's folder. So their `needs` include OWN_DISK
// (inventory.ts), which means that the host uses that file system for nothing else.

/** The background loop of `stall()` ends after this many stalls, even if the undo script never runs. */
const MAX_STALLS = 200;

/** Returns a fault that blocks all writes to the file system. */
const freeze = ({ host, sudo, mountPoint }: Inventory): FaultInjection => ({
  host,
  apply: `${sudo}fsfreeze -f ${quote(mountPoint)}`,
  undo: `${sudo}fsfreeze -u ${quote(mountPoint)} 2>/dev/null || true`,
});

/**
 * Returns a fault in which a background loop blocks writes for `millis`, again and again.
 *
 * No stall may happen once the undo script has begun its work. Two things ensure this (see arming.ts):
 * 1. The loop and the undo script take turns. Both lock the file that contains the undo script (`$0` in the loop).
 * 2. The undo script finally deletes itself, and the loop ends when `$0` is gone.
 */
function stall(inventory: Inventory, millis: number): FaultInjection {
  const { host, apply, undo } = freeze(inventory);
  const mountPoint = quote(inventory.mountPoint);
  const stalls = `trap '' TERM HUP
exec 8<"$0"
left=${MAX_STALLS}
while flock 8 && [ -e "$0" ] && [ $left -gt 0 ] && fsfreeze -f ${mountPoint}; do
  sleep ${millis / 1000}; fsfreeze -u ${mountPoint}; flock -u 8; sleep 0.005; left=$((left - 1))
done`;
  // The first stall runs in the foreground, so that a failure of fsfreeze is reported.
  return { host, apply: `${apply}\n${undo}\n${detached(stalls, inventory.sudo ?? '')}`, undo };
}

/**
 * Returns a fault that allocates all disk space that the servers' user may use, without writing any data. A scribe on a
 * full disk frees space. So the pieces grow again after a success, or that space would take thousands of small pieces.
 */
export function fill({ host }: Pick<Inventory, 'host'>): FaultInjection {
  const ballast = quote(`${host.root}/ballast`);
  return {
    host,
    apply: `mkdir ${ballast}
bytes=$(($(stat -f -c '%f * %S' ${ballast})))
piece=0
while [ $bytes -ge 4096 ]; do
  piece=$((piece + 1))
  fallocate -l $bytes ${ballast}/$piece 2>/dev/null && bytes=$((bytes * 2)) || bytes=$((bytes / 2))
done
[ "$(stat -f -c %a ${ballast})" -lt 256 ] || { echo 'fallocate has not filled the disk' >&2; exit 1; }`,
    undo: `rm -rf ${ballast}`,
  };
}

// Power loss. It is simulated by forcing the hosts to reboot without writing back their caches.

/** The timeout of a remote command. A host that goes down does not close its connections, so ssh could hang. */
const ANSWER_MILLIS = 10_000;
const BETWEEN_MILLIS = 500;
const BOOT_MINUTES = 10;

/**
 * A script whose output changes with each boot. It includes the start time of process 1, because a restarted container
 * keeps the boot id of its kernel.
 */
const BOOT = "cat /proc/sys/kernel/random/boot_id; sed 's/.*) //' /proc/1/stat 2>/dev/null | cut -d' ' -f20";

const bootOf = (host: Host): Promise<string> => runOn(host, 'read the boot id', BOOT);

/** Runs a script and resolves to its output, which is empty if the host does not answer. */
const ask = async (host: Host, script: string): Promise<string> =>
  (await host.run(script, { timeoutMillis: ANSWER_MILLIS })).stdout;

/** Forces a reboot. It avoids /proc/sysrq-trigger, which in a container would reboot the container's host machine. */
async function force({ host, sudo }: Inventory): Promise<void> {
  const script = `said=$(${sudo}reboot -n -f 2>&1) || [ $? -gt 128 ] || echo "refused: $said"`;
  const said = await ask(host, `${WITH_SYSTEM_TOOLS}\n${script}`);
  if (said.startsWith('refused')) throw new Error(`${host.name}: the reboot was ${said.trim()}`);
}

/** Waits until the output of BOOT differs from `before`, and the fleet's folder is mounted again. */
async function awaitBoot(host: Host, before: string): Promise<void> {
  const end = performance.now() + BOOT_MINUTES * 60_000;
  let hasBooted = false;
  while (performance.now() < end) {
    const said = await ask(
      host,
      `boot=$(${BOOT}); [ -d ${quote(host.root)} ] && echo "$boot
mounted" || echo "$boot"`,
    );
    hasBooted = said !== '' && !said.startsWith(before);
    if (hasBooted && said.endsWith('mounted\n')) return;
    await pause(BETWEEN_MILLIS);
  }
  const what = hasBooted
    ? `has rebooted, but ${host.root} is missing: mount its disk`
    : 'has not come back from its reboot: start it';
  throw new Error(`${host.name} ${what}, and run \`scriptorium fleet up\` again (waited ${BOOT_MINUTES} minutes)`);
}

/**
 * Reboots all hosts at the same time. Two kinds of rounds alternate, because each exposes a different bug:
 * - The disks are frozen shortly before the reboot, so that no write can complete. This exposes a server that
 *   acknowledges a write too early.
 * - The disks are not frozen. This exposes a server that never syncs. A freeze would hide that bug, because freezing a
 *   file system also syncs it. If any host cannot freeze its disk, all rounds are of this kind.
 */
async function losePower(scene: Scene): Promise<string> {
  const { fleet, inventories, round, random } = scene;
  const hangs = round % 2 === 0 && inventories.every((inventory) => obstacleOf(inventory, FREEZING) === null);
  const boots = await allEnded(inventories.map(({ host }) => bootOf(host)));
  const injections = inventories.map((inventory): FaultInjection => {
    const { host, apply, undo } = hangs ? freeze(inventory) : { host: inventory.host, apply: ':', undo: ':' };
    return { host, apply, undo: `${undo}\n${starting(scene, fleet.serversOn(host))}` };
  });
  return await withFaultsInjected('power-loss', injections, async () => {
    const time = await hold(random, 500, 1_000);
    await allEnded(
      inventories.map((inventory, at) => force(inventory).then(() => awaitBoot(inventory.host, boots[at]!))),
    );
    return `all hosts were forced to reboot${hangs ? `, after their disks had hung for ${time}` : ''}`;
  });
}

export const FLEET_FAULTS: { readonly [name in FaultName]?: FleetFault } = {
  kill: {
    async strike(scene) {
      const server = await (scene.round === 0 ? leaderOf : someone)(scene);
      const time = await withFaultsInjected('kill', killed(scene, [server]), () => hold(scene.random, 0, 1_500));
      return `${labelOf(server)}, started again after ${time}`;
    },
  },
  'kill-all': {
    async strike(scene) {
      const what = scene.random.pick(['scribe', 'worker', 'server']);
      const servers = scene.fleet.servers.filter(({ role }) => what === 'server' || role === what);
      return await withFaultsInjected(
        'kill-all',
        killed(scene, servers),
        async () => `all ${what}s, started again at once`,
      );
    },
  },
  pause: {
    async strike(scene) {
      const server = await someone(scene);
      const undo = `(${signal(scene, server, 'CONT')}) || true`;
      const injection = { host: server.host, apply: signal(scene, server, 'STOP'), undo };
      return `${labelOf(server)}, for ${await withFaultsInjected('pause', [injection], () => hold(scene.random, 200, 3_000))}`;
    },
  },
  partition: {
    needs: CUTTING,
    minHosts: 2,
    async strike(scene) {
      const { random, inventories } = scene;
      const leader = await leaderOf(scene);
      const rest = inventories.filter(({ host }) => host !== leader.host);
      const company = someOf(random, rest, random.integer(0, Math.floor(rest.length / 2)));
      const side = [inventoryOf(scene, leader.host), ...company];
      const others = rest.filter((inventory) => !company.includes(inventory));
      const how = await cutFor('partition', scene, side, (inventory) => {
        const { sent, received } = flowsBetween(scene, inventory, others);
        return [...sent, ...received];
      });
      return `${namesOf(side)} cut off from the rest ${how}; the leader ${leader.id} was on that side`;
    },
  },
  'one-way': {
    needs: CUTTING,
    minHosts: 2,
    async strike(scene) {
      const { id, host } = await leaderOf(scene);
      const direction = scene.random.pick(['sent', 'received'] as const);
      const others = scene.inventories.filter((inventory) => inventory.host !== host);
      const flows = (inventory: Inventory): Flow[] => flowsBetween(scene, inventory, others)[direction];
      const how = await cutFor('one-way', scene, [inventoryOf(scene, host)], flows);
      const what = direction === 'sent' ? `what ${host.name} says does not reach` : `${host.name} does not hear`;
      return `${what} the other hosts ${how}; the leader ${id} was on ${host.name}`;
    },
  },
  'slow-link': {
    needs: [ROOT, tool('tc'), tool('ip'), DEFAULT_QDISCS],
    minHosts: 2,
    async strike(scene) {
      const { random, inventories } = scene;
      const speed = { delayMillis: random.integer(5, 60), kibibytes: random.integer(20, 200) };
      const injections = inventories.map((inventory) => {
        const others = inventories.filter((other) => other !== inventory);
        return slowDown(inventory, flowsBetween(scene, inventory, others).sent, speed);
      });
      return await withFaultsInjected('slow-link', injections, async (printed) => {
        const delayed = inventories.filter((_, position) => printed[position]!.includes(DELAYED));
        const delay =
          delayed.length === 0 ? 'no kernel has netem for a delay' : `${speed.delayMillis} ms from ${namesOf(delayed)}`;
        return `${speed.kibibytes} KiB/s from each host to the others (${delay}), for ${await hold(random, 1_000, 4_000)}`;
      });
    },
  },
  'slow-disk': {
    needs: FREEZING,
    async strike({ random, inventories }) {
      const millis = random.integer(10, 100);
      const injections = inventories.map((inventory) => stall(inventory, millis));
      const time = await withFaultsInjected('slow-disk', injections, () => hold(random, 1_000, 4_000));
      return `all disks stall for ${millis} ms again and again, for ${time}`;
    },
  },
  'full-disk': {
    needs: [tool('fallocate'), OWN_DISK],
    async strike(scene) {
      const some = someOf(scene.random, scene.inventories);
      const time = await withFaultsInjected('full-disk', some.map(fill), () => hold(scene.random, 500, 3_000));
      return `no space is left on ${namesOf(some)}, for ${time}`;
    },
  },
  wipe: {
    minHosts: 3,
    async strike(scene) {
      const scribe = scene.random.pick(scene.fleet.scribes);
      const said = `the log of ${labelOf(scribe)} removed, a blank one in its place`;
      return await withFaultsInjected('wipe', [wiped(scene, scribe)], async () => said);
    },
  },
  'power-loss': { needs: [ROOT, tool('reboot'), OTHER_MACHINE], strike: losePower },
};
