/**
 * Harms the links between hosts. Each rule names the address and port of a server and the address of another host, so neither
 * ssh nor clients elsewhere are hit. The rules have a table and a qdisc of their own, which the undo removes whole.
 */
import { isIPv6 } from 'node:net';
import { splitAddress } from '../../../net/address.ts';
import type { Server } from '../../fleet/fleet.ts';
import type { Host } from '../../fleet/host.ts';
import { quote } from '../../fleet/shell.ts';
import type { Harm } from './arming.ts';
import type { Survey } from './survey.ts';

/** Each fleet has its own, so that two on one host do not end each other's cuts. */
const tableOf = ({ root }: Host): string => `inet scriptorium_stress_${root.slice(root.lastIndexOf('-') + 1)}`;
const QDISC = '5c71:';

/** The packets of one direction of the connections to a server's port. */
export interface Flow {
  readonly from: string;
  readonly to: string;
  /** Whether the server's port is the source or the destination. */
  readonly end: 'sport' | 'dport';
  readonly port: number;
}

/** What `caller` sends to a server, and what it gets back, in the IP addresses that the surveyed host knows. */
export function flowsOf({ resolved }: Survey, caller: Host, server: Server, all: readonly Server[]) {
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

/** Drops the flows as they enter or leave this host. No connection is seen to close. */
export function cut({ host, sudo }: Survey, flows: readonly Flow[]): Harm {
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

/** Sh text that prints how many packets `cut` has dropped. Rules for addresses that the hosts do not use drop none. */
export const droppedPackets = ({ host, sudo }: Survey): string =>
  `${sudo}nft list table ${tableOf(host)} | awk '{ for (i = 1; i < NF; i++) if ($i == "packets") n += $(i + 1) } END { print n + 0 }'`;

/** What `slowDown` prints if the kernel has netem, without which links are only narrow. */
export const DELAYED = 'delayed';

/**
 * Queues the flows as they leave this host; all else bypasses the queue. `tc qdisc add` fails if the device has a root qdisc
 * other than the kernel's default, and deleting ours brings the default back.
 */
export function slowDown(
  { host, sudo, devices }: Survey,
  flows: readonly Flow[],
  { kibibytes, delayMillis }: { readonly kibibytes: number; readonly delayMillis: number },
): Harm {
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
