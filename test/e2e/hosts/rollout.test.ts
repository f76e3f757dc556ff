/**
 * Replaces all hosts of a cluster while a program writes. The hosts are network namespaces. The operator runs no
 * command but `scriptorium node`, stops nodes, and reads their readiness probes, as docs/operating/peers.md
 * describes. The nodes find their peers through one DNS name, or get a list that is changed by restarting them.
 */
import assert from 'node:assert/strict';
import { rmSync, writeFileSync } from 'node:fs';
import { get } from 'node:https';
import { join } from 'node:path';
import { text } from 'node:stream/consumers';
import { test } from 'node:test';
import { setTimeout as pause } from 'node:timers/promises';
import { randomHex } from '../../../src/base/random.ts';
import { NamedLogs } from '../../../src/logs.ts';
import { Client } from '../../../src/node/client/client.ts';
import { scratchDirectory } from '../../../src/tools/cluster/scratch.ts';
import { ServerProcess } from '../../../src/tools/cluster/server-process.ts';
import { until } from '../../../src/tools/cluster/until.ts';
import { runHere } from '../../cli/in-process.ts';
import { rotation } from '../../harness/rotation.ts';
import { isolate, sh } from '../fleet/shell.ts';
import { GROUP_NAME, type HostNumber, NEEDS_NAMESPACES, Network } from './network.ts';

const ADMIN_PORT = 7190;
const WRITERS = 2;
const WRITER_PAUSE_MILLIS = 200;
const LONG_MILLIS = 120_000;

/** The ways to replace a host: whether the old host ends before the new host starts, and how the old host ends. */
const WAYS = [
  { isOldFirst: true, how: 'vanishes' },
  { isOldFirst: false, how: 'stops' },
  { isOldFirst: true, how: 'stops' },
  { isOldFirst: false, how: 'vanishes' },
] as const;

type Listing = 'one DNS name' | 'lists of addresses';

const addressOf = (host: HostNumber): string => `10.0.0.${host}:7101`;

/** Resolves with null if the host's readiness probe passes, and otherwise with the reason. */
const whyNotReady = (host: HostNumber): Promise<string | null> =>
  new Promise((resolve) => {
    const url = `https://10.0.0.${host}:${ADMIN_PORT}/readyz`;
    get(url, { rejectUnauthorized: false }, (response) =>
      resolve(text(response).then((body) => (response.statusCode === 200 ? null : body), String)),
    ).on('error', (error) => resolve(error.message));
  });

class Operator {
  readonly secret = randomHex(32);
  readonly secretFile: string;
  readonly #network: Network;
  readonly #disks: string;
  readonly #listing: Listing;
  readonly #nodes = new Map<HostNumber, ServerProcess>();

  constructor(network: Network, disks: string, listing: Listing) {
    this.#listing = listing;
    this.#network = network;
    this.#disks = disks;
    this.secretFile = join(disks, 'secret');
    writeFileSync(this.secretFile, this.secret, { mode: 0o600 });
  }

  async start(host: HostNumber, peers: readonly HostNumber[]): Promise<void> {
    if (!this.#nodes.has(host)) this.#network.add(host);
    this.#network.setGroup(peers);
    const listed =
      this.#listing === 'one DNS name'
        ? ['--peers', `${GROUP_NAME}:7101`, '--peer-count', '3']
        : ['--peers', peers.map(addressOf).join(), '--address', addressOf(host)];
    const args = [
      ...['node', '--dir', join(this.#disks, String(host)), '--machine', 'scriptorium/logs', '--allow-buffered'],
      ...[...listed, '--secret-file', this.secretFile, '--admin', `0.0.0.0:${ADMIN_PORT}`],
      ...['--segment-mebibytes', '16'],
    ];
    const logFile = join(this.#disks, `${host}.log`);
    this.#nodes.set(host, await ServerProcess.start(args, { within: this.#network.on(host), logFile }));
  }

  async untilReady(hosts: readonly HostNumber[]): Promise<void> {
    const areReady = async () => (await Promise.all(hosts.map(whyNotReady))).every((why) => why === null) || undefined;
    await until(`the hosts ${hosts} to be ready`, areReady, LONG_MILLIS).catch(async (cause: Error) => {
      throw new Error(`${cause.message}: ${await Promise.all(hosts.map(whyNotReady))}`, { cause });
    });
  }

  /** Restarts each of `hosts` with the new list, and waits for its readiness before the next. DNS needs no restart. */
  async relist(hosts: readonly HostNumber[], peers: readonly HostNumber[]): Promise<void> {
    if (this.#listing === 'one DNS name') return;
    for (const host of hosts) {
      await this.#nodes.get(host)!.stop();
      await this.start(host, peers);
      await this.untilReady([host]);
    }
  }

  /** Ends a host for good, with its disk. A host that vanishes closes no connection, and refuses none. */
  async destroy(host: HostNumber, how: 'stops' | 'vanishes'): Promise<void> {
    const node = this.#nodes.get(host)!;
    if (how === 'stops') await node.stop();
    this.#network.cutOff(host);
    await node.killHard();
    rmSync(join(this.#disks, String(host)), { recursive: true });
  }

  output(): string {
    return [...this.#nodes].map(([host, { output }]) => `--- ${host}\n${output}`).join('\n');
  }

  async end(): Promise<void> {
    await Promise.all([...this.#nodes.values()].map((node) => node.killHard()));
  }
}

/** Appends numbered records until `stop` is called. `acknowledged` maps the index of each record to its text. */
function startWriters(client: Client) {
  const log = new NamedLogs(client, { deadlineMillis: LONG_MILLIS }).log('orders');
  const acknowledged = new Map<number, string>();
  let isStopped = false;
  let count = 0;
  const write = async (): Promise<void> => {
    while (!isStopped) {
      const record = `order ${++count}`;
      acknowledged.set(await log.append(Buffer.from(record)), record);
      await pause(WRITER_PAUSE_MILLIS);
    }
  };
  const ended = Promise.all(Array.from({ length: WRITERS }, write));
  ended.catch(() => {}); // `stop` reports the failure
  const stop = async (): Promise<void> => {
    isStopped = true;
    await ended;
  };
  return { acknowledged, stop };
}

async function replaceAll(operator: Operator): Promise<void> {
  let hosts = [1, 2, 3];
  await Promise.all(hosts.map((host) => operator.start(host, hosts)));
  await operator.untilReady(hosts);
  await using client = await Client.connect({ workers: hosts.map(addressOf), secret: operator.secret });
  const { acknowledged, stop } = startWriters(client);
  // In the fourth round, the old host is itself a replacement.
  for (let round = 0; round < WAYS.length; round++) {
    const [old, ...staying] = hosts as [HostNumber, ...HostNumber[]];
    const fresh = hosts.at(-1)! + 1;
    const { isOldFirst, how } = WAYS[round % WAYS.length]!;
    const before = acknowledged.size;
    hosts = [...staying, fresh];
    if (isOldFirst) await operator.destroy(old, how);
    await operator.start(fresh, hosts);
    await operator.relist(staying, hosts);
    await operator.untilReady(hosts);
    if (!isOldFirst) await operator.destroy(old, how);
    await until('more writes', () => acknowledged.size > before || undefined, LONG_MILLIS);
  }
  await stop();

  await using reader = await Client.connect({ workers: hosts.map(addressOf), secret: operator.secret });
  const found = new Map<number, string>();
  for await (const { index, bytes } of new NamedLogs(reader, { deadlineMillis: LONG_MILLIS }).log('orders').read())
    found.set(index, Buffer.from(bytes).toString());
  assert.deepEqual(found, acknowledged);
  const cluster = ['--peers', hosts.map(addressOf).join(), '--secret-file', operator.secretFile];
  const { members } = JSON.parse((await runHere('members', 'list', '--json', ...cluster)).stdout);
  assert.deepEqual(
    members.map(({ address, part }: { address: string; part: string }) => `${part} ${address}`).sort(),
    hosts.map((host) => `voter ${addressOf(host)}`),
  );
}

if (!NEEDS_NAMESPACES.skip) await isolate(import.meta.filename);

for (const listing of rotation.shareOf<Listing>(['one DNS name', 'lists of addresses']))
  test(`with ${listing}, all hosts are replaced under load, and no acknowledged write is lost`, {
    ...NEEDS_NAMESPACES,
  }, async () => {
    const scratch = scratchDirectory();
    const network = new Network('IPv4');
    sh('ip addr add 10.0.0.100/24 dev switch'); // this process is the operator and the program
    const operator = new Operator(network, scratch.path, listing);
    try {
      await replaceAll(operator);
    } catch (error) {
      console.log(operator.output());
      throw error;
    } finally {
      await operator.end();
      network.remove();
      scratch.remove();
    }
  });
