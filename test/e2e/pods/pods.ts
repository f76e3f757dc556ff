/**
 * Pods as the Helm chart describes them: each has its own host name, network and mounts, and a new address at every start. Its
 * name resolves only while it runs. This process must be in network and mount namespaces of its own.
 */
import assert from 'node:assert/strict';
import { type ChildProcess, execFileSync, spawn } from 'node:child_process';
import { once } from 'node:events';
import { mkdirSync, writeFileSync } from 'node:fs';
import { get } from 'node:https';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';

export const MAIN = fileURLToPath(new URL('../../../src/cli/main.js', import.meta.url));
const CHART = fileURLToPath(new URL('../../../../packaging/helm/scriptorium', import.meta.url));

const sh = (script: string): void => void execFileSync('sh', ['-ec', script], { stdio: 'inherit' });

/** What the rendered chart says of one kind of pod. */
export interface Template {
  readonly args: readonly string[];
  readonly count: number;
  readonly mounts: ReadonlyMap<string, string>;
  readonly adminPort: number;
}

export function render(file: string): Template {
  const args = ['template', 'shop', CHART, '--set', 'image=scriptorium', '--show-only', `templates/${file}`];
  const text = execFileSync('helm', args, { encoding: 'utf8' });
  const field = (pattern: RegExp): string => pattern.exec(text)?.[1] ?? assert.fail(`${file} has no ${pattern}`);
  const mounts = [...text.matchAll(/name: (data|secret), mountPath: ([\w/]+)/g)];
  return {
    args: JSON.parse(field(/^ +args: (.*)$/m)),
    count: Number(field(/replicas: (\d+)/)),
    mounts: new Map(mounts.map(([, name, path]) => [name!, path!])),
    adminPort: Number(field(/name: admin, containerPort: (\d+)/)),
  };
}

/** The switch, the names and the secret that all pods share. */
export class PodNetwork {
  readonly root: string;
  readonly #addresses = new Map<string, string>();
  #starts = 0;

  constructor(root: string) {
    this.root = root;
    mkdirSync(join(root, 'secret'));
    this.name('localhost', '127.0.0.1');
    sh(`mount --bind ${root}/hosts /etc/hosts; mount -t tmpfs none /run; mount -t tmpfs none /var/lib
      ip link set lo up; ip link add switch address 02:00:00:00:00:01 type bridge
      ip addr add 10.0.0.1/16 dev switch; ip link set switch up`);
  }

  newAddress(): string {
    this.#starts++;
    return `10.0.${1 + Math.floor(this.#starts / 250)}.${1 + (this.#starts % 250)}`;
  }

  name(host: string, address: string | null): void {
    if (address === null) this.#addresses.delete(host);
    else this.#addresses.set(host, address);
    writeFileSync(join(this.root, 'hosts'), [...this.#addresses].map(([name, at]) => `${at} ${name}\n`).join(''));
  }
}

export class Pod {
  readonly name: string;
  readonly host: string;
  readonly volume: string;
  output = '';
  readonly #network: PodNetwork;
  readonly #template: Template;
  #process: ChildProcess | null = null;
  #address = '';

  constructor(network: PodNetwork, template: Template, host: string) {
    this.#network = network;
    this.#template = template;
    this.host = host;
    this.name = host.replace(/\..*/, '');
    this.volume = join(network.root, this.name);
    mkdirSync(this.volume);
    const { name } = this;
    sh(`ip netns add ${name}; ip link add ${name} type veth peer name eth0 netns ${name}
      ip link set ${name} master switch up; ip -n ${name} link set lo up; ip -n ${name} link set eth0 up`);
  }

  start(): void {
    const { args, mounts } = this.#template;
    this.#address = this.#network.newAddress();
    const sources: Record<string, string> = { data: this.volume, secret: join(this.#network.root, 'secret') };
    const script = [
      `hostname ${this.name}`,
      `ip -4 addr flush dev eth0; ip addr add ${this.#address}/16 dev eth0`,
      ...[...mounts].map(([name, path]) => `mkdir -p ${path}; mount --bind ${sources[name]} ${path}`),
      'exec "$@"',
    ].join('\n');
    const enter = [`--net=/run/netns/${this.name}`, 'unshare', '--uts', '--mount', 'sh', '-ec', script, 'sh'];
    const child = spawn('nsenter', [...enter, process.execPath, MAIN, ...args], { stdio: ['ignore', 'pipe', 'pipe'] });
    this.output += `--- start at ${this.#address}\n`;
    for (const stream of [child.stdout, child.stderr])
      stream.on('data', (text) => {
        this.output += text;
      });
    this.#process = child;
    this.#network.name(this.host, this.#address);
  }

  /** Resolves with the exit code. */
  async stop(signal: NodeJS.Signals = 'SIGKILL'): Promise<number | null> {
    const child = this.#process;
    this.#process = null;
    if (child?.kill(signal)) await once(child, 'exit');
    this.#network.name(this.host, null);
    return child?.exitCode ?? null;
  }

  /** The answer to the readiness probe, or why there is none. Throws if the server has ended by itself. */
  probe(): Promise<string> {
    assert.ok(this.#process?.exitCode === null && this.#process.signalCode === null, `${this.name} has ended`);
    const options = { host: this.#address, port: this.#template.adminPort, path: '/readyz', rejectUnauthorized: false };
    return new Promise((resolve) => {
      get({ ...options, agent: false, signal: AbortSignal.timeout(2000) }, (response) => {
        response.toArray().then(
          (parts) => resolve(parts.join('').trim()),
          (error) => resolve(String(error)),
        );
      }).on('error', (error) => resolve(error.message));
    });
  }
}
