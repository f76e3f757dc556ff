/**
 * `scribe`: runs a server that stores one copy of the log, until it is stopped or its journal fails.
 *
 * A scribe learns its identity in one of two ways: from a directory that `init` or `--join` has formatted (`byFiles`),
 * or by forming or joining a cluster with `--peers` (`byPeers`).
 */

import { existsSync } from 'node:fs';
import { basename, dirname, join, resolve } from 'node:path';
import { isScriptoriumError } from '../../../base/errors.ts';
import type { Logger } from '../../../base/log.ts';
import type { ScribeRole } from '../../../embed/by-peers.ts';
import { isAnyHost, splitAddress } from '../../../net/address.ts';
import { reserveDescriptors } from '../../../net/descriptor-budget.ts';
import { waitForAddresses } from '../../../net/late-addresses.ts';
import { describeTransport } from '../../../net/links/links.ts';
import { ScribeNode } from '../../../node/scribe/node.ts';
import { startAdminServer } from '../../../ops/admin/admin-server.ts';
import { adminOfScribe } from '../../../ops/admin/nodes.ts';
import { type ClusterFile, formatNonVoter, readClusterFile } from '../../../ops/operator/files/cluster-file.ts';
import type { WriteOptions } from '../../../storage/journal-types.ts';
import { defineCommand, EXIT } from '../../command.ts';
import { announce, orStop, serve } from '../../lifetime.ts';
import { createLogger } from '../../logger.ts';
import {
  address,
  badOption,
  choice,
  directoryPath,
  filePath,
  identifier,
  integer,
  type Settings,
} from '../../options/options.ts';
import { peerCount, peerOptions, peersIn } from '../../options/peer-options.ts';
import { electionTimeoutMillis, lease, securityOf, securityOptions, zone } from '../../options/server-options.ts';
import {
  admin,
  advertise,
  allowBuffered,
  json,
  logLevel,
  reservedDescriptors,
  transport,
} from '../../options/shared.ts';

/** Options for how a scribe writes its journal to disk. The command `probe-disk` helps to choose their values. */
const writeOptions = {
  writeMode: choice({
    description: 'How writes are made durable. `auto` picks the first mode that works on this disk.',
    defaultValue: 'auto',
    choices: ['auto', 'io_uring', 'dsync', 'fdatasync'],
  }),
  blocksInFlight: integer({
    description: 'With io_uring: how many group commits may be in flight to the disk at a time.',
    defaultValue: 4,
    minimum: 1,
    maximum: 64,
  }),
  maxBlockBytes: integer({
    description: 'Maximum size of a group commit. A single larger batch is written alone.',
    defaultValue: 1 << 20,
    minimum: 64 << 10,
    maximum: 4 << 20,
    unit: 'bytes',
  }),
  lingerMicros: integer({
    description: 'How long a group commit that is not full waits for more writes.',
    defaultValue: 0,
    minimum: 0,
    maximum: 1_000_000,
    unit: 'microseconds',
  }),
};

function writing(settings: Required<Omit<WriteOptions, 'lingerBytes' | 'windowBytes'>>): WriteOptions {
  const { writeMode, blocksInFlight, maxBlockBytes, lingerMicros } = settings;
  return { writeMode, blocksInFlight, maxBlockBytes, lingerMicros };
}

/** The options for a scribe's storage. The command `scriptorium node` uses them too. */
export const storageOptions = {
  allowBuffered,
  ...writeOptions,
  maxUnarchivedMib: integer({
    description:
      'Maximum size of the log that is kept only because it is not archived yet. The same limit applies to data ' +
      'blobs that are kept only for that reason. Less is kept if the disk is nearly full.',
    defaultValue: 16 * 1024,
    minimum: 0,
    maximum: 1024 ** 3,
    unit: 'MiB',
  }),
  maxLocalMib: integer({
    description:
      'With tiering: when the data blobs on this disk exceed this size, the oldest are kept only in the archive. ' +
      'They never use more than half of the disk.',
    minimum: 1,
    maximum: 1024 ** 3,
    unit: 'MiB',
  }),
};

const options = {
  dir: directoryPath({ description: "The scribe's directory, formatted by `scriptorium init`, --join or --peers." }),
  join: filePath({
    description:
      'Cluster file of the cluster to join. A blank --dir is formatted for a non-voter with the id --id, which then ' +
      'waits for `scriptorium members add` or `scriptorium members replace`.',
  }),
  id: identifier({ description: 'With --join: the id of the new scribe.' }),
  listen: address({
    description:
      'Address to listen on. Without certificates, it must be a loopback address. The default is the address in ' +
      'the cluster file next to --dir.',
  }),
  advertise,
  admin,
  zone,
  ...peerOptions,
  peerCount,
  ...securityOptions,
  reservedDescriptors,
  transport,
  ...storageOptions,
  electionTimeoutMillis,
  maxLeaseMillis: lease('Longest lease that this scribe grants to a leader'),
  logLevel,
  json,
};

/** The identity that a cluster file gives a scribe. `address` is undefined if the file does not list the scribe yet. */
interface Expected {
  readonly clusterId: string;
  readonly scribeId: string;
  readonly address: string | undefined;
}

/** Looks up a scribe in the `cluster.json` next to its directory. The name of the directory is the scribe's id. */
async function listed(directory: string): Promise<Expected | undefined> {
  const full = resolve(directory);
  const file = join(dirname(full), 'cluster.json');
  if (!existsSync(file)) return undefined;
  const { clusterId, scribes } = await readClusterFile(file);
  const member = scribes.find(({ scribeId }) => scribeId === basename(full));
  return member === undefined ? undefined : { clusterId, scribeId: member.scribeId, address: member.address };
}

const named = ({ clusterId, scribes }: ClusterFile, scribeId: string): Expected => ({
  clusterId,
  scribeId,
  address: scribes.find((member) => member.scribeId === scribeId)?.address,
});

type OwnSettings = Pick<
  Settings<typeof options>,
  keyof typeof storageOptions | 'zone' | 'transport' | 'electionTimeoutMillis' | 'maxLeaseMillis'
>;

/** Returns the directory of a scribe, and a function that starts the scribe once its address and identity are known. */
export const scribeRole = (settings: OwnSettings, directory: string, logger: Logger): ScribeRole => ({
  directory,
  allowBuffered: settings.allowBuffered,
  start: (place) =>
    ScribeNode.start({
      directory,
      ...place,
      zone: settings.zone,
      transport: settings.transport,
      allowBuffered: settings.allowBuffered,
      writing: writing(settings),
      electionTimeoutMillis: settings.electionTimeoutMillis,
      maxLeaseMillis: settings.maxLeaseMillis,
      maxUnarchivedBytes: settings.maxUnarchivedMib * 1024 * 1024,
      maxLocalBytes: settings.maxLocalMib && settings.maxLocalMib * 1024 * 1024,
      logger,
    }),
});

/** Starts a scribe on a formatted directory. With `--join`, a blank directory is formatted first. */
async function byFiles(settings: Settings<typeof options>, dir: string, log: Logger) {
  const { listen, join: clusterFile, id } = settings;
  if ((clusterFile === undefined) !== (id === undefined)) throw badOption('--join and --id must be given together');
  const cluster = clusterFile === undefined ? null : await readClusterFile(clusterFile);
  if (cluster === null && existsSync(join(dir, 'cluster.json')))
    throw badOption(
      `--dir: ${dir} is the directory of a whole cluster; give the directory of one scribe, such as ${join(dir, 'a')}`,
    );
  if (cluster === null && !existsSync(dir)) throw badOption(`--dir: the directory ${dir} does not exist`);
  const expected = cluster === null || id === undefined ? await listed(dir) : named(cluster, id);
  const formatToJoin =
    cluster === null || id === undefined
      ? null
      : () => formatNonVoter(cluster, id, dir, { allowBuffered: settings.allowBuffered });
  const listenAddress = listen ?? expected?.address;
  if (listenAddress === undefined)
    throw badOption(`--listen is needed: no cluster.json next to ${dir} lists the scribe ${basename(resolve(dir))}`);
  const security = await securityOf(settings, resolve(dir), {
    log,
    command: `scriptorium certificate scribe ${basename(resolve(dir))}`,
  });
  await waitForAddresses([listenAddress, settings.admin], log);
  const place = {
    // Makes the start fail if the directory belongs to another scribe, as after copying the wrong directory (R26).
    ...(expected === undefined ? {} : { identity: { clusterId: expected.clusterId, scribeId: expected.scribeId } }),
    ...splitAddress(listenAddress),
    advertise: settings.advertise ?? (isAnyHost(splitAddress(listenAddress).host) ? expected?.address : undefined),
    tls: security,
  };
  const { start } = scribeRole(settings, dir, log);
  const node = await start(place).catch(async (error: unknown) => {
    if (formatToJoin === null || !isScriptoriumError(error) || error.code !== 'NOT_FORMATTED') throw error;
    await formatToJoin();
    return await start(place);
  });
  return { node, security, ended: node.failed, whyNotReady: () => node.status().notReady, stop: () => node.stop() };
}

/**
 * Starts a scribe that forms or joins its cluster through `--peers`. Resolves with null if a stop signal comes first.
 */
async function byPeers(settings: Settings<typeof options>, dir: string, log: Logger) {
  const { startByPeers } = await import('../../by-peers.ts');
  const running = await startByPeers(settings, { scribe: scribeRole(settings, dir, log), worker: null }, log);
  if (running === null) return null;
  const { servers, ended } = running;
  return {
    node: servers.scribe!,
    security: servers.security,
    ended,
    whyNotReady: () => servers.whyNotReady(),
    stop: () => servers.stop(),
  };
}

export const scribe = defineCommand({
  name: 'scribe',
  examples: [
    '--dir data/a',
    '--dir data/d --join data/cluster.json --id d --listen 127.0.0.1:7104',
    '--dir /data --peers s-0.s:7101,s-1.s:7101,s-2.s:7101 --secret-file /secret/token',
  ],
  options,
  isServer: true,
  async run(settings) {
    reserveDescriptors(settings.reservedDescriptors ?? null);
    const { dir, admin } = settings;
    if (dir === undefined) throw badOption('--dir is needed');
    const log = createLogger('scribe', settings.logLevel);
    if (settings.peerCount !== undefined && settings.peers.length === 0)
      throw badOption('--peer-count requires --peers');
    const peers = peersIn(settings, ['join', 'id', 'tls', 'insecure']);
    const running = await (peers === null ? byFiles : byPeers)(settings, dir, log);
    if (running === null) return EXIT.done;
    const { node, security, ended, whyNotReady, stop } = running;
    const answers = adminOfScribe(node, security);
    const starting =
      admin === undefined ? null : startAdminServer({ ...splitAddress(admin), security, ...answers, whyNotReady });
    const adminServer = starting === null ? null : await orStop(starting, stop);
    const { scribeId, state, links } = node.status();
    const waits = state === 'not-member' ? ', and is not a member yet' : '';
    announce(
      { id: scribeId, pid: process.pid, address: node.address, dir, admin: adminServer?.address ?? null },
      settings.json,
      `scribe ${scribeId} listens on ${node.address}${waits}`,
    );
    const transport = describeTransport(links);
    log.info({ scribeId, address: node.address, transport, recovery: node.report }, 'scribe ready');
    await serve(ended, async () => {
      await adminServer?.close();
      await stop();
    });
    return EXIT.done;
  },
});
