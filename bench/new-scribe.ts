/**
 * `npm run bench -- new-scribe [MEBIBYTES]` measures how fast a blank scribe catches up, from its admission until it
 * votes. There are four cases: the cluster holds a log or data blobs, and is idle or has writers at full speed. Each
 * result is a ratio to the slower of the disk and the link, which are measured in the same run. Exits with 1 if a ratio
 * is below one half.
 *
 * All servers share this machine's disk and processors. So in the cases with writers, the disk and the link are
 * measured while the writers run. The ratio to the limit of the idle machine is printed too.
 */
import { encodeCommand } from '../src/apps/kv/format.ts';
import { NamedLogs } from '../src/apps/logs/client/named-logs.ts';
import { measureLinks } from '../src/net/rpc/probes.ts';
import type { ScribeStatus } from '../src/net/status/status.ts';
import { Client } from '../src/node/client/client.ts';
import { Cluster, type ClusterOptions } from '../src/tools/cluster/cluster.ts';
import { mustRun } from '../src/tools/cluster/command.ts';
import { until } from '../src/tools/cluster/until.ts';
import { localHardware } from '../src/tools/load/hardware.ts';

const MEBIBYTE = 2 ** 20;
const BACKLOG_BYTES = Number(process.argv[2] ?? 1024) * MEBIBYTE;
const MIN_RATIO = 0.5;
const CALLERS = 16;
const VALUE = Buffer.alloc(512 * 1024, 'x');
const COMMAND = encodeCommand([Buffer.from('set'), Buffer.from('key'), VALUE]);
const OPTIONS = { deadlineMillis: 60_000 };

interface Kind {
  readonly options: ClusterOptions;
  /** Returns a function that writes `VALUE` once. */
  writer(client: Client): () => Promise<unknown>;
  /** The bytes of this kind on a scribe. */
  held(status: ScribeStatus): number;
}

const KINDS: Record<string, Kind> = {
  log: {
    options: { workerFlags: ['--snapshot-log-mib', '0'] },
    writer: (client) => () => client.propose(COMMAND, OPTIONS),
    held: ({ logBytes }) => logBytes,
  },
  'data blobs': {
    options: { machine: 'scriptorium/logs' },
    writer(client) {
      const log = new NamedLogs(client, OPTIONS).log('bulk');
      return () => log.append(VALUE);
    },
    held: ({ dataBlobs }) => dataBlobs.bytes,
  },
};

const shown = (bytesPerSecond: number): string => `${(bytesPerSecond / MEBIBYTE).toFixed(0)} MiB/s`;

/** Writes at full speed while `goesOn` returns true, and counts the acknowledged bytes in `written`. */
async function writeWhile(write: () => Promise<unknown>, written: { bytes: number }, goesOn: () => boolean) {
  const caller = async (): Promise<void> => {
    for (; goesOn(); written.bytes += VALUE.length) await write();
  };
  await Promise.all(Array.from({ length: CALLERS }, caller));
}

/** Measures the disk and the link to a scribe, in bytes per second. */
async function measureLimits({ scribes, directory, clusterId }: Cluster): Promise<{ disk: number; link: number }> {
  const { address } = scribes[0]!;
  const disk = (await localHardware(directory)).scribes[0]!.disk!.bytesPerSecond;
  return { disk, link: (await measureLinks([address], { clusterId }))[address]!.bytesPerSecond };
}

/** Restarts the scribe `id` on a blank disk, and waits until it votes. Resolves with its rate and the writers' rate, in bytes per second. */
async function join(cluster: Cluster, id: string, kind: Kind, written: { readonly bytes: number }) {
  await cluster.process(id).killHard();
  cluster.eraseVolume(id);
  const statusWhen = (what: string, holds: (status: ScribeStatus) => boolean) =>
    until(`${id} ${what}`, () => cluster.scribeStatus(id).then((it) => (it && holds(it) ? it : undefined)));
  const measure = async () => {
    await statusWhen('to be admitted', ({ state }) => state !== 'not-member');
    const since = performance.now();
    const before = written.bytes;
    const status = await statusWhen('to vote', ({ state }) => state === 'ok');
    const seconds = (performance.now() - since) / 1000;
    return { seconds, rate: kind.held(status) / seconds, writersRate: (written.bytes - before) / seconds };
  };
  return (await Promise.all([measure(), cluster.startScribe(id)]))[0];
}

async function measureKind(name: string, kind: Kind, cluster: Cluster): Promise<void> {
  await using client = await Client.connect({ workers: [(await cluster.leader()).address] });
  const write = kind.writer(client);
  const written = { bytes: 0 };
  const since = performance.now();
  await writeWhile(write, written, () => written.bytes < BACKLOG_BYTES);
  console.log(
    `${name}: without a new scribe, writers reach ${shown((1000 * written.bytes) / (performance.now() - since))}`,
  );
  // A snapshot makes the voters drop their log, so that the new scribe must fetch the data blobs themselves.
  if (name !== 'log') await mustRun(['snapshot', 'take', '--compact', '--cluster', cluster.clusterFile]);
  let idleLimit = 0;
  for (const id of ['idle', 'loaded']) {
    let isWriting = id === 'loaded';
    const measure = async () => ({ ...(await measureLimits(cluster)), ...(await join(cluster, 'c', kind, written)) });
    const [{ disk, link, seconds, rate, writersRate }] = await Promise.all([
      measure().finally(() => (isWriting = false)),
      writeWhile(write, written, () => isWriting),
    ]);
    const ratio = rate / Math.min(disk, link);
    idleLimit ||= Math.min(disk, link);
    console.log(`  ${id}: ${ratio.toFixed(2)} × the limit (disk ${shown(disk)}, link ${shown(link)})`);
    const load = `, ${(rate / idleLimit).toFixed(2)} × the idle limit, with writers at ${shown(writersRate)}`;
    console.log(`    ${shown(rate)} for ${seconds.toFixed(1)} s${id === 'loaded' ? load : ''}`);
    if (ratio < MIN_RATIO) process.exitCode = 1;
  }
}

for (const [name, kind] of Object.entries(KINDS))
  await Cluster.with({ workers: 1, ...kind.options }, (cluster) => measureKind(name, kind, cluster));
console.log(`target: at least ${MIN_RATIO} × the limit`);
