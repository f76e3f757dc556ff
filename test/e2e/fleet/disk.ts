/** The disk of a host: ext4 on a loop device. */
import { until } from '../../../src/tools/cluster/until.ts';
import { sh } from './shell.ts';

const SIZE = '8G';

/** EXT4_IOC_SHUTDOWN with NOLOGFLUSH: from now on nothing reaches the device. */
const SHUT_DOWN = 'import fcntl,os,sys; fcntl.ioctl(os.open(sys.argv[1],0), 0x8004587d, bytes([2,0,0,0]))';

export class Disk {
  readonly #path: string;

  constructor(path: string) {
    this.#path = path;
    sh(`mkdir ${path}; truncate -s ${SIZE} ${path}.image; mkfs.ext4 -q -E lazy_journal_init=1 ${path}.image`);
  }

  mount(): void {
    sh(`mount -o loop,noinit_itable ${this.#path}.image ${this.#path}`);
  }

  /** What has not reached the device is lost. Writers that wait for a frozen disk get an error, and can end. */
  losePower(): void {
    sh(`python3 -c '${SHUT_DOWN}' ${this.#path}; fsfreeze --unfreeze ${this.#path} 2>/dev/null || true`);
  }

  /** The file system lives on until the last process of its host has ended. */
  async unmount(): Promise<void> {
    sh(`umount ${this.#path}`);
    await until('the disk to be released', () => (sh(`losetup -j ${this.#path}.image`) === '' ? true : undefined));
  }
}
