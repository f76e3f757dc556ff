/** Three fresh hosts and their network. This process is the operator's machine, and must have called `isolate`. */
import { type ChildProcess, spawn } from 'node:child_process';
import { once } from 'node:events';
import { readFileSync, symlinkSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { runCommand } from '../../../src/tools/cluster/command.ts';
import { scratchDirectory } from '../../../src/tools/cluster/scratch.ts';
import { Host } from './host.ts';
import { addSwitch, MTU, SOURCES, sh } from './shell.ts';

const NUMBERS = [1, 2, 3];

const SSHD_CONFIG = `HostKey /run/sshd/host
AuthorizedKeysFile /run/sshd/user.pub
ListenAddress 0.0.0.0
PidFile none
Subsystem sftp internal-sftp
`;

const WALL =
  'table inet laptop { chain out { type filter hook output priority 0; oifname switch tcp dport != 22 drop; }; }';

export interface HostsOptions {
  /** How long a frame takes from one host to another. */
  readonly delayMillis?: number;
  /** The operator's machine can reach only the ssh port of the hosts, like a laptop outside a cloud. */
  readonly hasOnlySsh?: boolean;
}

export class Hosts {
  readonly all: readonly Host[];
  readonly #scratch = scratchDirectory();
  /** For the operator's own files. */
  readonly folder = this.#scratch.path;
  readonly sshConfig = join(this.folder, 'ssh_config');
  #slowSwitch: ChildProcess | null = null;

  private constructor(isSlow: boolean) {
    // Only the first host has Node.js.
    this.all = NUMBERS.map(
      (number) =>
        new Host({
          number,
          folder: this.folder,
          bridge: isSlow ? `line${number}` : 'switch',
          hasNode: number === 1,
        }),
    );
  }

  static async start({ delayMillis = 0, hasOnlySsh = false }: HostsOptions = {}): Promise<Hosts> {
    addSwitch();
    sh('ip addr add 10.0.0.100/24 dev switch');
    if (hasOnlySsh) sh(`nft '${WALL}'`);
    const hosts = new Hosts(delayMillis > 0);
    try {
      hosts.#makeKeys();
      if (delayMillis > 0) await hosts.#startSlowSwitch(delayMillis);
      await Promise.all(hosts.all.map((host) => host.boot()));
    } catch (error) {
      await hosts.end();
      throw error;
    }
    return hosts;
  }

  /** Runs shell text on a host, and returns what it printed. */
  async run(host: Host, script: string): Promise<string> {
    const { code, stdout, stderr } = await runCommand('ssh', '-F', this.sshConfig, host.name, script);
    if (code !== 0) throw new Error(`${host.name}: ${script}: ${code}\n${stderr}`);
    return stdout;
  }

  async end(): Promise<void> {
    await Promise.all(this.all.map((host) => host.end()));
    if (this.#slowSwitch !== null) {
      this.#slowSwitch.kill();
      await once(this.#slowSwitch, 'exit');
      for (const number of NUMBERS) sh(`ip link delete line${number}`);
    }
    sh(`ip link delete switch; nft 'add table inet laptop; delete table inet laptop'`);
    this.#scratch.remove();
  }

  #makeKeys(): void {
    const { folder } = this;
    sh(`cd ${folder}; for key in host user; do ssh-keygen -q -t ed25519 -N '' -f $key; done`);
    symlinkSync(process.execPath, join(folder, 'node'));
    writeFileSync(join(folder, 'sshd_config'), SSHD_CONFIG);
    writeFileSync(join(folder, 'known_hosts'), `* ${readFileSync(join(folder, 'host.pub'), 'utf8')}`);
    const lines = [
      ...this.all.flatMap(({ name, address }) => [`Host ${name}`, `  HostName ${address}`]),
      'Host *',
      '  User root',
      `  IdentityFile ${folder}/user`,
      `  UserKnownHostsFile ${folder}/known_hosts`,
      // The default takes ten times the processor time.
      '  KexAlgorithms curve25519-sha256',
    ];
    writeFileSync(this.sshConfig, `${lines.join('\n')}\n`);
  }

  /** Each host gets a bridge of its own, and the slow switch joins those. */
  async #startSlowSwitch(delayMillis: number): Promise<void> {
    const taps = [0, ...NUMBERS].map((number) => `tap${number}`);
    const child = spawn('python3', [join(SOURCES, 'slow_switch.py'), String(delayMillis), ...taps], {
      stdio: ['pipe', 'pipe', 'inherit'],
    });
    this.#slowSwitch = child;
    await once(child.stdout, 'data');
    sh(`ip link set tap0 mtu ${MTU} master switch up`);
    for (const n of NUMBERS)
      sh(`ip link add line${n} up type bridge; ip link set tap${n} mtu ${MTU} master line${n} up`);
  }
}
