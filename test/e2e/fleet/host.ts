/** One host: network, mount, PID and host name namespaces, with Debian's sshd and a disk on /mnt/nvme. */

import { type ChildProcess, spawn } from 'node:child_process';
import { once } from 'node:events';
import { join } from 'node:path';
import { createInterface } from 'node:readline';
import { until } from '../../../src/tools/cluster/until.ts';
import { plugIn, SOURCES, sh, TIED, unplug } from './shell.ts';

// The disk of a host: ext4 on a loop device.

const SIZE = '8G';

/** EXT4_IOC_SHUTDOWN with NOLOGFLUSH: from now on nothing reaches the device. */
const SHUT_DOWN = 'import fcntl,os,sys; fcntl.ioctl(os.open(sys.argv[1],0), 0x8004587d, bytes([2,0,0,0]))';

class Disk {
  readonly #path: string;

  constructor(path: string) {
    this.#path = path;
    sh(`mkdir ${path}; truncate -s ${SIZE} ${path}.image; mkfs.ext4 -q -E lazy_journal_init=1 ${path}.image`);
  }

  mount(): void {
    sh(`mount -o loop,noinit_itable ${this.#path}.image ${this.#path}`);
  }

  /** Discards what has not reached the device. Writers that wait for a frozen disk get an error, so they can exit. */
  losePower(): void {
    sh(`python3 -c '${SHUT_DOWN}' ${this.#path}; fsfreeze --unfreeze ${this.#path} 2>/dev/null || true`);
  }

  /** The file system lives on until the last process of its host has ended. */
  async unmount(): Promise<void> {
    sh(`umount --lazy ${this.#path}`);
    await until('the disk to be released', () => (sh(`losetup -j ${this.#path}.image`) === '' ? true : undefined));
  }
}

export interface HostOptions {
  readonly number: number;
  /** Holds the keys, and gets a folder for this host. */
  readonly folder: string;
  /** The bridge that its cable is plugged into. */
  readonly bridge: string;
  readonly hasNode: boolean;
}

export class Host {
  readonly name: string;
  readonly address: string;
  readonly #options: HostOptions;
  readonly #folder: string;
  readonly #disk: Disk;
  #running: { readonly process: ChildProcess; readonly ended: Promise<unknown> } | null = null;
  #rebooted: Promise<void> = Promise.resolve();

  constructor(options: HostOptions) {
    this.name = `vm${options.number}`;
    this.address = `10.0.0.${options.number}`;
    this.#options = options;
    this.#folder = join(options.folder, this.name);
    sh(`mkdir ${this.#folder}; cd ${this.#folder}; mkdir root memory
      mount -t tmpfs tmpfs memory; mkdir memory/changes memory/work memory/home`);
    this.#disk = new Disk(join(this.#folder, 'disk'));
  }

  /** `reboot` on the host cuts its power, and boots it again. */
  async boot(): Promise<void> {
    const { name, address } = this;
    const { number, folder, bridge, hasNode } = this.#options;
    this.#disk.mount();
    plugIn(number, bridge);
    sh(`ip -n ${name} addr add ${address}/24 dev eth0`);
    const within = ['nsenter', `--net=/run/netns/${name}`, 'unshare', '--mount', '--uts', '--pid', '--kill-child'];
    const init = ['bash', join(SOURCES, 'boot.sh'), name, this.#folder, folder, hasNode ? 'with-node' : 'without-node'];
    const child = spawn('setpriv', [...TIED, ...within, ...init], { stdio: ['ignore', 'ignore', 'pipe'] });
    this.#running = { process: child, ended: once(child, 'exit') };
    const said: string[] = [];
    await new Promise<void>((resolve, reject) => {
      createInterface(child.stderr)
        .on('line', (line) => {
          if (line.startsWith('Server listening')) resolve();
          else if (line === 'Rebooting') this.#rebooted = this.#losePower().then(() => this.boot());
          else said.push(line);
        })
        .on('close', () => reject(new Error(`${name} does not boot:\n${said.join('\n')}`)));
    });
  }

  /** Every file that the host has made or changed outside its disk and its temporary folders. */
  changedFiles(): string {
    return sh(`cd ${this.#folder}/memory; find changes home | sort`);
  }

  async end(): Promise<void> {
    await this.#rebooted;
    await this.#losePower();
    sh(`umount --lazy ${this.#folder}/memory`);
  }

  async #losePower(): Promise<void> {
    if (this.#running === null) return;
    const { process: outer, ended } = this.#running;
    this.#running = null;
    outer.kill('SIGKILL');
    this.#disk.losePower();
    unplug(this.#options.number);
    await ended;
    await this.#disk.unmount();
  }
}
