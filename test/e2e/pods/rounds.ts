/**
 * Usage: `rounds.js helm|compose FOLDER`, as the first process of new namespaces. Runs the command lines of the Helm
 * chart, or those of the compose file, whose containers are whole nodes. In each round, all pods are killed while a
 * client writes, some volumes are wiped, and the pods start in random order.
 */

import assert from 'node:assert/strict';
import { type ChildProcess, execFile, execFileSync, spawn } from 'node:child_process';
import { randomBytes } from 'node:crypto';
import { once } from 'node:events';
import { existsSync, mkdirSync, readdirSync, readFileSync, renameSync, rmSync, writeFileSync } from 'node:fs';
import { get } from 'node:https';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { fileURLToPath } from 'node:url';
import { promisify } from 'node:util';
import { formatTokenFile, newToken } from '../../../src/apps/streams/http/token-file.ts';
import { readCluster } from '../../../src/cli/options/shared.ts';
import { NamedLogs } from '../../../src/logs.ts';
import { askEach, scribesAmong } from '../../../src/net/rpc/status-queries.ts';
import type { Access } from '../../../src/net/security.ts';
import { Client } from '../../../src/node/client/client.ts';
import { Random } from '../../../src/tools/stress/random.ts';
import { rotation } from '../../harness/rotation.ts';

// Pods as the Helm chart describes them: each has its own host name, network and mounts, and a new address at every
// start. Its name resolves only while it runs. This process must be in network and mount namespaces of its own.

const MAIN = fileURLToPath(new URL('../../../src/cli/main.js', import.meta.url));
const CHART = fileURLToPath(new URL('../../../../packaging/helm/scriptorium', import.meta.url));
const COMPOSE = new URL('../../../../packaging/docker/compose.yaml', import.meta.url);

const sh = (script: string): void => void execFileSync('sh', ['-ec', script], { stdio: 'inherit' });

/** What the rendered chart says of one kind of pod. */
interface Template {
  readonly args: readonly string[];
  readonly count: number;
  readonly mounts: ReadonlyMap<string, string>;
  readonly adminPort: number;
}

const VALUES = 'image=scriptorium,zones.spread=true,zones.label=true,http.port=8443,http.tokensSecretName=tokens';

function render(file: string): Template {
  const args = [
    'template',
    'shop',
    CHART,
    '--set',
    VALUES,
    '--kube-version',
    '1.35.0',
    '--show-only',
    `templates/${file}`,
  ];
  const text = execFileSync('helm', args, { encoding: 'utf8' });
  const field = (pattern: RegExp): string => pattern.exec(text)?.[1] ?? assert.fail(`${file} has no ${pattern}`);
  assert.equal(field(/secretName: "(.*?)"/), 'shop-token', 'each release has a secret of its own');
  const mounts = [...text.matchAll(/name: (data|secret|http-tokens), mountPath: ([\w/-]+)/g)];
  return {
    args: JSON.parse(field(/^ +args: (.*)$/m)),
    count: Number(field(/replicas: (\d+)/)),
    mounts: new Map(mounts.map(([, name, path]) => [name!, path!])),
    adminPort: Number(field(/name: admin, containerPort: (\d+)/)),
  };
}

function composed(): Template {
  const text = readFileSync(COMPOSE, 'utf8');
  const args = /command:\n((?: +- .*\n)+)/
    .exec(text)![1]!
    .replaceAll(' - ', '')
    .trim()
    .split(/[\s=]+/);
  const mounts = new Map(Object.entries({ data: /"node-0:(.*)"/.exec(text)![1]!, secret: '/run/secrets' }));
  return { args, count: 3, mounts, adminPort: Number(/:(\d+)\/readyz/.exec(text)![1]) };
}

/** The switch, the names and the secret that all pods share. */
class PodNetwork {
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

class Pod {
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
    const { mounts } = this.#template;
    const args = this.#template.args.map((word) => word.replace('$(ZONE)', `zone-${this.name.at(-1)}`));
    this.#address = this.#network.newAddress();
    const sourceOf = (name: string): string => (name === 'data' ? this.volume : join(this.#network.root, 'secret'));
    const script = [
      `hostname ${this.name}`,
      `ip -4 addr flush dev eth0; ip addr add ${this.#address}/16 dev eth0`,
      ...[...mounts].map(([name, path]) => `mkdir -p ${path}; mount --bind ${sourceOf(name)} ${path}`),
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

const MAX_DELAY_MILLIS = 500;
const GIVE_UP_MILLIS = 90_000;

/** How often each kind of round is run. */
const REPETITIONS = 2;

const [manifest, root] = process.argv.slice(2) as ['helm' | 'compose', string];
assert.equal(process.pid, 1, 'mounts and addresses are changed only inside namespaces');

const random = new Random(rotation.seed);
const below = (bound: number): number => random.integer(0, bound);

const network = new PodNetwork(root);
const secretFile = join(root, 'secret', 'token');
writeFileSync(secretFile, `${randomBytes(32).toString('hex')}\n`);
writeFileSync(join(root, 'secret', 'tokens.json'), formatTokenFile([newToken('app', { read: [''], write: [] }).entry]));
const [scribeTemplate, workerTemplate] =
  manifest === 'compose' ? [composed(), null] : [render('scribes.yaml'), render('workers.yaml')];
const peers = scribeTemplate.args[scribeTemplate.args.indexOf('--peers') + 1]!.split(',');
const scribes = peers.map((peer) => new Pod(network, scribeTemplate, peer.split(':')[0]!));
const workers = Array.from(
  { length: workerTemplate?.count ?? 0 },
  (_, n) => new Pod(network, workerTemplate!, `shop-worker-${n}`),
);
const pods = [...scribes, ...workers];
const app = join(root, 'app');

/** The credentials for the current cluster. They are reset when all volumes are wiped. */
let access: Access | null = null;
const acknowledged = new Map<number, string>();
/** The storage uuid of each scribe after the last round, and those of wiped volumes. */
const uuids = new Map<string, string>();
const wiped = new Set<string>();
let writes = 0;

async function until(what: string, isSo: () => boolean | Promise<boolean>, millis = 100): Promise<void> {
  for (const end = Date.now() + GIVE_UP_MILLIS; !(await isSo()); await sleep(millis))
    assert.ok(Date.now() < end, `timed out waiting until ${what}`);
}

const untilSays = (pod: Pod, answer: RegExp) =>
  until(`${pod.name} says ${answer}`, async () => answer.test(await pod.probe()));

function wipe({ name, volume }: Pod): void {
  rmSync(volume, { recursive: true });
  mkdirSync(volume);
  wiped.add(uuids.get(name) ?? '');
}

/** Starting processes takes most of a round. So all workers run only in a new cluster, where they can race. */
const running = (): readonly Pod[] => (acknowledged.size === 0 ? pods : pods.slice(0, scribes.length + 1));
const startAll = () => Promise.all(running().map((pod) => sleep(below(MAX_DELAY_MILLIS)).then(() => pod.start())));
const anyScribe = (): Pod => scribes[below(scribes.length)]!;

/** Wipes a scribe soon after it has picked its uuid: while it forms, joins or copies the log. */
async function startAndWipeAgain(victim: Pod): Promise<void> {
  await startAll();
  await until('a blank scribe picks its uuid', () => existsSync(join(victim.volume, 'bootstrap')), 5);
  await sleep(below(MAX_DELAY_MILLIS));
  await victim.stop();
  wipe(victim);
  victim.start();
}

async function certify(): Promise<Access> {
  const args = ['app', '--peers', peers.join(), '--secret-file', secretFile, '--out-dir', app];
  await promisify(execFile)(process.execPath, [MAIN, 'certificate', 'from-secret', ...args]);
  return (await readCluster({ cluster: join(app, 'cluster.json'), tls: undefined })).access;
}

/** Fails if a scribe belongs to another cluster. */
async function statuses() {
  access ??= await certify();
  const asked = await askEach(peers, access);
  for (const { refusal } of asked) assert.ifError(refusal);
  return scribesAmong(asked).map(({ status }) => status);
}

async function checkMembers(): Promise<void> {
  for (const pod of running()) await untilSays(pod, /^ok$/);
  for (const { volume } of scribes)
    assert.deepEqual(readdirSync(join(volume, 'bootstrap')), [], 'the picked uuid is forgotten');
  await until('the members are the present volumes', async () => {
    const all = await statuses();
    for (const { scribeId, storageUuid, address } of all) {
      assert.ok(!wiped.has(storageUuid), `${scribeId} is back under the uuid of a wiped volume`);
      // Use the pod's name, because a volume that was wiped while a peer was down has an id with a suffix.
      uuids.set(address.replace(/[.:].*/, ''), storageUuid);
    }
    const present = [...uuids.values()].sort().join();
    const agree = all.filter(({ configuration: { scribes: members, outgoing, target } }) => {
      return (
        (outgoing ?? target) === undefined &&
        members
          .map((one) => one.storageUuid)
          .sort()
          .join() === present
      );
    });
    return agree.length === scribes.length;
  });
}

/** Checks that all acknowledged writes are present. Then kills all pods in the middle of further writes. */
async function checkAndKill(): Promise<void> {
  await checkMembers();
  const addresses = manifest === 'compose' ? peers : workers.map(({ host }) => `${host}:7120`);
  const client = await Client.connect({ workers: addresses, tls: access?.security });
  const log = new NamedLogs(client, { deadlineMillis: GIVE_UP_MILLIS }).log('orders');
  const found = new Map<number, string>();
  for await (const { index, bytes } of log.read()) found.set(index, Buffer.from(bytes).toString());
  for (const [index, text] of acknowledged) assert.equal(found.get(index), text, `the write at ${index} is lost`);
  const write = async (): Promise<void> => {
    const text = `write ${writes++}`;
    acknowledged.set(await log.append(Buffer.from(text)), text);
  };
  await write();
  const writers = Promise.allSettled(
    Array.from({ length: 4 }, async () => {
      for (;;) await write();
    }),
  );
  await sleep(20 + below(80));
  await Promise.all(pods.map((pod) => pod.stop()));
  await client.close();
  await writers;
}

const ROUNDS: Readonly<Record<string, () => Promise<void>>> = {
  async 'a new cluster, one volume wiped while it forms'() {
    for (const scribe of scribes) wipe(scribe);
    access?.security?.credentials?.close();
    access = null;
    acknowledged.clear();
    rmSync(app, { recursive: true, force: true });
    await startAndWipeAgain(anyScribe());
    await checkAndKill();
  },
  async 'one volume wiped'() {
    wipe(anyScribe());
    await startAll();
    await checkAndKill();
  },
  async 'a majority of the volumes missing: nothing is formed'() {
    const survivor = anyScribe();
    const lost = scribes.filter((scribe) => scribe !== survivor);
    for (const { volume } of lost) {
      renameSync(volume, `${volume}.kept`);
      mkdirSync(volume);
    }
    await startAll();
    for (const scribe of lost) await untilSays(scribe, /are lost, and the other scribes cannot form a quorum/);
    assert.deepEqual((await statuses()).map(({ state }) => state).sort(), ['not-member', 'not-member', 'ok']);
    assert.deepEqual(await Promise.all(lost.map((scribe) => scribe.stop('SIGTERM'))), [0, 0]);
    await Promise.all(pods.map((pod) => pod.stop()));
    for (const { volume } of lost) {
      rmSync(volume, { recursive: true });
      renameSync(`${volume}.kept`, volume);
    }
  },
  async 'all volumes there'() {
    await startAll();
    await checkAndKill();
  },
  async 'one volume wiped, and again while it joins'() {
    const victim = anyScribe();
    wipe(victim);
    await startAndWipeAgain(victim);
    await checkAndKill();
  },
};

try {
  const kinds = Object.entries(ROUNDS);
  for (let round = 0; round < REPETITIONS * kinds.length; round++) {
    const [name, run] = kinds[round % kinds.length]!;
    const since = Date.now();
    for (const pod of pods) pod.output = '';
    await run();
    console.log(`${round + 1}: ${name}; ${acknowledged.size} writes acknowledged; ${Date.now() - since} ms`);
  }
  console.log('never two clusters, and no write was lost');
  process.exit(0);
} catch (error) {
  for (const { name, output } of pods) console.log(`=== ${name}\n${output}`);
  console.error(error);
  process.exit(1);
}
