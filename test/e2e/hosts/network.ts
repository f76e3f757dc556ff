/** Hosts on one network, each a network namespace with its own address. This process must have called `isolate`. */

import { mkdirSync, writeFileSync } from 'node:fs';
import { missing } from '../../harness/missing.ts';
import { addSwitch, plugIn, sh, unplug } from '../fleet/shell.ts';

export const NEEDS_NAMESPACES = {
  skip: (process.getuid?.() !== 0 && 'making network namespaces takes root') || missing('ip'),
};

/** How the hosts are called in commands: by address, or by a name that each host looks up in its `/etc/hosts`. */
export const NAMINGS = ['IPv4', 'IPv6', 'names'] as const;
export type Naming = (typeof NAMINGS)[number];

/** The part of a host in the address `10.0.0.N`. */
export type HostNumber = number;

/** What the number in a host's address grows by when it moves. */
const DISTANCE = 30;

/** A name with the addresses of several hosts (see `setGroup`). */
export const GROUP_NAME = 'nodes.example';

export class Network {
  readonly naming: Naming;
  /** Maps the number by which commands name a host to the number in its current address. */
  readonly #places = new Map<HostNumber, HostNumber>();
  #group: readonly HostNumber[] = [];

  constructor(naming: Naming) {
    this.naming = naming;
    addSwitch();
    // `ip netns exec` shows a host the files of its folder there in place of those in /etc.
    sh('mkdir -p /etc/netns; mount -t tmpfs tmpfs /etc/netns');
  }

  add(host: HostNumber): void {
    mkdirSync(`/etc/netns/vm${host}`);
    plugIn(host);
    this.#settle(host, host);
  }

  /** The command that runs another one on this host. */
  on(host: HostNumber): readonly string[] {
    return ['ip', 'netns', 'exec', `vm${host}`];
  }

  /** Nothing reaches the host or leaves it, until `heal`. No connection is seen to close. */
  cutOff(host: HostNumber): void {
    sh(`ip link set vm${host} nomaster`);
  }

  heal(host: HostNumber): void {
    sh(`ip link set vm${host} master switch`);
  }

  /** Gives the host another address. It keeps its name. */
  move(host: HostNumber): void {
    const to = this.#places.get(host)! + DISTANCE;
    for (const family of ['-4', '-6']) sh(`ip -n vm${host} ${family} addr flush dev eth0`);
    this.#settle(host, to);
  }

  /** Makes `GROUP_NAME` resolve to the addresses of these hosts, on every host. */
  setGroup(hosts: readonly HostNumber[]): void {
    this.#group = hosts;
    this.#writeNames();
  }

  /** Puts the hosts of this network in place of each `10.0.0.N` in a text. */
  translate(text: string): string {
    return text.replace(/\b10\.0\.0\.(\d+)(:?)/g, (_all, number: string, colon: string) => {
      if (this.naming === 'names') return `host${number}.example${colon}`;
      const place = this.#places.get(Number(number)) ?? Number(number);
      if (this.naming === 'IPv4') return `10.0.0.${place}${colon}`;
      return colon === '' ? `fd00::${place}` : `[fd00::${place}]:`;
    });
  }

  remove(): void {
    for (const host of this.#places.keys()) unplug(host);
    sh('ip link delete switch');
  }

  #settle(host: HostNumber, place: HostNumber): void {
    sh(
      `ip -n vm${host} addr add 10.0.0.${place}/24 dev eth0; ip -n vm${host} addr add fd00::${place}/64 dev eth0 nodad`,
    );
    this.#places.set(host, place);
    this.#writeNames();
  }

  #writeNames(): void {
    const group = this.#group.map((host) => `10.0.0.${host} ${GROUP_NAME}\n`);
    for (const known of this.#places.keys()) {
      // As on Debian, a host's own name resolves to 127.0.1.1.
      const lines = [...this.#places].map(
        ([number, at]) => `${number === known ? '127.0.1.1' : `10.0.0.${at}`} host${number}.example\n`,
      );
      writeFileSync(`/etc/netns/vm${known}/hosts`, [...lines, ...group].join(''));
    }
  }
}
