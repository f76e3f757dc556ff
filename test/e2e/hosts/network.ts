/** Hosts on one network, each a network namespace of this machine with an address of its own. Needs root. */
import { execFileSync } from 'node:child_process';
import { mkdirSync, rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { endOnSignals } from '../../../src/tools/cluster/server-process.ts';

/** How the hosts are called in commands: by address, or by a name that each host looks up in its `/etc/hosts`. */
export const NAMINGS = ['IPv4', 'IPv6', 'names'] as const;
export type Naming = (typeof NAMINGS)[number];

/** The part of a host in the address `10.0.0.N`. */
export type HostNumber = number;

/** What the number in a host's address grows by when it moves. */
const DISTANCE = 30;

const ip = (...args: readonly string[]): void => {
  execFileSync('ip', args, { stdio: ['ignore', 'ignore', 'inherit'] });
};

export class Network {
  readonly naming: Naming;
  /** Where each host is now, by the number that commands know it by. */
  readonly #locations = new Map<HostNumber, HostNumber>();
  /** The namespace of the switch, and the start of the names of the others. */
  readonly #name = `scriptorium-${process.pid}`;

  constructor(naming: Naming) {
    this.naming = naming;
    endOnSignals();
    process.on('exit', this.remove);
    ip('netns', 'add', this.#name);
    ip('-n', this.#name, 'link', 'add', 'switch', 'type', 'bridge');
    ip('-n', this.#name, 'link', 'set', 'switch', 'up');
  }

  add(host: HostNumber): void {
    const name = this.#nameOf(host);
    mkdirSync(this.#filesOf(host), { recursive: true });
    writeFileSync(join(this.#filesOf(host), 'hosts'), '');
    ip('netns', 'add', name);
    ip('-n', name, 'link', 'add', 'eth0', 'type', 'veth', 'peer', 'name', `port${host}`, 'netns', this.#name);
    for (const device of ['lo', 'eth0']) ip('-n', name, 'link', 'set', device, 'up');
    ip('-n', this.#name, 'link', 'set', `port${host}`, 'up');
    this.heal(host);
    this.#settle(host, host);
  }

  /** The command that runs another one on this host. */
  on(host: HostNumber): readonly string[] {
    return ['ip', 'netns', 'exec', this.#nameOf(host)];
  }

  /** Nothing reaches the host or leaves it, until `heal`. No connection is seen to close. */
  cutOff(host: HostNumber): void {
    ip('-n', this.#name, 'link', 'set', `port${host}`, 'nomaster');
  }

  heal(host: HostNumber): void {
    ip('-n', this.#name, 'link', 'set', `port${host}`, 'master', 'switch');
  }

  /** Gives the host another address. It keeps its name. */
  move(host: HostNumber): void {
    const to = this.#locations.get(host)! + DISTANCE;
    for (const family of ['-4', '-6']) ip('-n', this.#nameOf(host), family, 'addr', 'flush', 'dev', 'eth0');
    this.#settle(host, to);
  }

  /** Puts the hosts of this network in place of each `10.0.0.N` in a text. */
  translate(text: string): string {
    return text.replace(/\b10\.0\.0\.(\d+)(:?)/g, (_all, number: string, colon: string) => {
      if (this.naming === 'names') return `host${number}.example${colon}`;
      const place = this.#locations.get(Number(number)) ?? Number(number);
      if (this.naming === 'IPv4') return `10.0.0.${place}${colon}`;
      return colon === '' ? `fd00::${place}` : `[fd00::${place}]:`;
    });
  }

  readonly remove = (): void => {
    process.off('exit', this.remove);
    for (const host of this.#locations.keys()) {
      ip('netns', 'delete', this.#nameOf(host));
      rmSync(this.#filesOf(host), { recursive: true });
    }
    ip('netns', 'delete', this.#name);
  };

  #settle(host: HostNumber, place: HostNumber): void {
    ip('-n', this.#nameOf(host), 'addr', 'add', `10.0.0.${place}/24`, 'dev', 'eth0');
    ip('-n', this.#nameOf(host), 'addr', 'add', `fd00::${place}/64`, 'dev', 'eth0', 'nodad');
    this.#locations.set(host, place);
    for (const known of this.#locations.keys()) {
      // Debian has the own name lead to 127.0.1.1.
      const lines = [...this.#locations].map(
        ([number, at]) => `${number === known ? '127.0.1.1' : `10.0.0.${at}`} host${number}.example\n`,
      );
      writeFileSync(join(this.#filesOf(known), 'hosts'), lines.join(''));
    }
  }

  #nameOf(host: HostNumber): string {
    return `${this.#name}-${host}`;
  }

  /** `ip netns exec` shows the host these files in place of those in /etc. */
  #filesOf(host: HostNumber): string {
    return join('/etc/netns', this.#nameOf(host));
  }
}
