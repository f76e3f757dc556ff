/**
 * `worker`: runs a server that applies the log to the state machine and can be elected leader. The server stores
 * nothing on disk.
 *
 * The worker finds its cluster through `--peers`. `runWorker` then opens the ports for Redis, HTTP and the dashboard, and
 * closes everything in order at shutdown. The command `node` uses `runWorker` too.
 */

import type { RespServer } from '../../../apps/kv/server.ts';
import type { StreamsServer } from '../../../apps/streams/server.ts';
import { holdMemory } from '../../../base/addon/addon.ts';
import { untilHolds } from '../../../base/changes.ts';
import type { Logger } from '../../../base/log.ts';
import { newWorkerId, type WorkerPlace, type WorkerRole } from '../../../embed/by-peers.ts';
import type { ShardWorkerOptions } from '../../../embed/machines/messages.ts';
import type { ServedMachines } from '../../../embed/machines/served-machines.ts';
import { settingsFor } from '../../../embed/server-options.ts';
import { addressOf, hostAndPort, splitAddress } from '../../../net/address.ts';
import { reserveDescriptors } from '../../../net/descriptor-budget.ts';
import { waitForAddresses } from '../../../net/late-addresses.ts';
import { describeTransport } from '../../../net/links/links.ts';
import { advertisedBy } from '../../../net/rpc/server-options.ts';
import type { EnginePackage, OpenEngine } from '../../../node/worker/engine.ts';
import type { WorkerNode } from '../../../node/worker/node.ts';
import type { AdminServer } from '../../../ops/admin/admin-server.ts';
import type { ReportingPort } from '../../../ops/admin/nodes.ts';
import type { Answers } from '../../../ops/admin/pages.ts';
import { checkArchiveOptions, launchWorker } from '../../../start-worker.ts';
import { type AdminAdapters, type AdminPort, loadAdminPort } from '../../admin-port.ts';
import { requirePeers, startByPeers } from '../../by-peers.ts';
import { defineCommand, EXIT } from '../../command.ts';
import { announce, orStop, serve } from '../../lifetime.ts';
import { createLogger } from '../../logger.ts';
import { engineOptions, loadEngine, pairsIn } from '../../options/engine.ts';
import { machineSettings, readSettings } from '../../options/machine-settings.ts';
import { address, badOption, identifier, type Settings, toggle } from '../../options/options.ts';
import { serverPeerOptions } from '../../options/peer-options.ts';
import { loadServed, serveOption } from '../../options/serve.ts';
import { flagsOfRoles, serverSettingsIn } from '../../options/server-options.ts';
import {
  admin,
  advertise,
  json,
  logLevel,
  machineAt,
  machineOption,
  reservedDescriptors,
} from '../../options/shared.ts';
import { archiveIn, archiveOptions, archiveReadOnly, startEmptyBeside } from '../../services/archive/options.ts';
import { checkHttpOptions, httpOptions } from '../../services/streams/options.ts';

/** The options that the commands `worker` and `node` share. */
export const workerOptions = {
  resp: address({ description: 'Address at which Redis clients reach the key-value store; off by default.' }),
  admin,
  machine: machineOption,
  machineSettings,
  serve: serveOption,
  keyValueStore: toggle({ description: 'With --serve: also run the key-value store in shard 0.' }),
  ...httpOptions,
  ...engineOptions,
  ...archiveOptions,
  startEmptyBeside,
  archiveReadOnly,
  ...flagsOfRoles('worker'),
  reservedDescriptors,
  logLevel,
  json,
};

const options = {
  id: identifier({
    description: 'Name of this worker in logs and status output; by default that in its certificate, or a new one.',
  }),
  ...serverPeerOptions,
  listen: address({
    description: 'Address for clients and other workers; without certificates it must be a loopback address.',
  }),
  advertise,
  ...workerOptions,
};

/** A worker that has started. For the command `node`, the fields also cover the scribe in the same process. */
interface Running {
  readonly node: WorkerNode;
  /** Resolves when the process must exit, with the error if a server has failed. Pass it to `serve` (lifetime.ts). */
  readonly ended: Promise<unknown>;
  /** Returns the pages for the admin port. */
  admin(adapters: AdminAdapters, ports: Readonly<Record<string, ReportingPort>>): Answers;
  stop(): Promise<void>;
}

/** Starts a worker that finds its cluster through `--peers`. Resolves with null if a stop signal comes first. */
async function byPeers(settings: Settings<typeof options>, role: WorkerRole, log: Logger): Promise<Running | null> {
  requirePeers(settings);
  const running = await startByPeers(settings, { scribe: null, worker: role }, log);
  if (running === null) return null;
  const { servers, ended } = running;
  const node = servers.worker!;
  return {
    node,
    ended,
    admin: ({ adminOfWorker, withMachines }, ports) =>
      withMachines(adminOfWorker(node, servers.security, ports), role.machines),
    stop: () => servers.stop(),
  };
}

export const worker = defineCommand({
  name: 'worker',
  examples: [
    '--peers s-0.s:7101,s-1.s:7101,s-2.s:7101 --secret-file /secret/token',
    '--peers a:7101,b:7101,c:7101 --secret-file token --serve billing=./billing.js --serve seats=./seats.js,shards=8',
    '--peers 127.0.0.1:7101 --id w1 --listen 127.0.0.1:7120 --resp 127.0.0.1:7121',
  ],
  options,
  isServer: true,
  async run(settings) {
    const id = settings.id ?? (settings.tls === undefined ? newWorkerId() : undefined);
    if (settings.listen !== undefined && splitAddress(settings.listen).port === 0)
      throw badOption('--listen must have a fixed port, not 0, because others connect to this worker there');
    const log = createLogger(id === undefined ? 'worker' : `worker ${id}`, settings.logLevel);
    return await runWorker('worker', settings, log, (role) => byPeers(settings, { ...role, id }, log));
  },
});

/**
 * Returns the state machine of shard 0, or null if the process serves only named machines. Throws BAD_OPTION if other
 * options conflict with it.
 */
async function machineIn(settings: Settings<typeof workerOptions>) {
  const { resp, machine, keyValueStore } = settings;
  if (resp !== undefined && machine !== undefined)
    throw badOption('--resp serves the key-value store; it cannot be combined with --machine');
  if (keyValueStore && (machine ?? settings.engine) !== undefined)
    throw badOption('--key-value-store cannot be combined with --machine or --engine: shard 0 has one state machine');
  checkHttpOptions(settings);
  if (resp !== undefined && settings.engine !== undefined)
    throw badOption('--resp serves the key-value store; an engine takes its address from --engine-option');
  if (settings.machineSettings !== undefined && machine === undefined)
    throw badOption('--machine-settings requires --machine');
  if (settings.serve.length > 0 && machine === undefined && resp === undefined && !keyValueStore) return null;
  return machine === undefined
    ? (await import('../../../apps/kv/machine.ts')).KEY_VALUE_STORE
    : { ...(await machineAt('--machine', machine)), settings: readSettings(settings.machineSettings) };
}

type WorkerSettings = Settings<typeof workerOptions>;

/** Returns the options that the workers of all shards in this process have in common. */
const commonOptionsIn = (settings: WorkerSettings): ShardWorkerOptions => ({
  ...settingsFor('worker', serverSettingsIn(settings)),
  archive: { ...archiveIn(settings), ...(settings.archiveReadOnly && { readOnly: true }) },
});

/** Prepares the named machines in `--serve`. Without that flag, resolves with undefined and loads none of their code. */
async function servedMachinesIn(settings: WorkerSettings, log: Logger): Promise<ServedMachines | undefined> {
  if (settings.serve.length === 0 && settings.httpMachine === undefined) return undefined;
  const machines = await loadServed(settings.serve);
  if (settings.httpMachine !== undefined) {
    const { checkHttpMachine } = await import('../../services/streams/machine-port.ts');
    checkHttpMachine(settings.httpMachine, machines);
  }
  const { ServedMachines } = await import('../../../embed/machines/served-machines.ts');
  return new ServedMachines({ machines, options: commonOptionsIn(settings), log });
}

/**
 * Resolves as `ended` does, or with the error if the cluster has one of the machines with another number of shards. Such
 * a process would never become ready, so it exits.
 */
function endedOrRefused(ended: Promise<unknown>, machines: ServedMachines, isStopped: () => boolean): Promise<unknown> {
  const settled = untilHolds(() => machines.refusal !== null || machines.whyNotReady() === null, isStopped);
  return Promise.race([ended, settled.then(() => machines.refusal ?? ended)]);
}

/**
 * Starts the worker once its cluster has been found. An engine needs the cluster's certificates, so it is opened only then.
 * This class holds on to the engine, because the command must close the engine even if the worker then fails to start.
 */
class WorkerStarter {
  readonly #settings: WorkerSettings;
  readonly #machine: Awaited<ReturnType<typeof machineIn>>;
  readonly #enginePackage: EnginePackage | null;
  readonly #log: Logger;
  #engine: OpenEngine | null = null;

  constructor(
    settings: WorkerSettings,
    machine: Awaited<ReturnType<typeof machineIn>>,
    enginePackage: EnginePackage | null,
    log: Logger,
  ) {
    this.#enginePackage = enginePackage;
    this.#settings = settings;
    this.#machine = machine;
    this.#log = log;
  }

  /** The engine. Null without `--engine`, or until `start` has opened it. */
  get engine(): OpenEngine | null {
    return this.#engine;
  }

  async start(place: WorkerPlace): Promise<WorkerNode> {
    const settings = this.#settings;
    const log = this.#log;
    const { resp, http, admin, engineOption } = settings;
    const ofEngine = pairsIn(engineOption).flatMap(([name, value]) =>
      this.#enginePackage?.addressOptions.includes(name) ? value : [],
    );
    // If this process is killed, its connections must close immediately, so that the other servers notice (R9). Linux
    // normally frees a dead process's memory, which is slow, before it closes the sockets. holdMemory() starts a helper
    // process that shares the memory. While the helper lives, Linux cannot free the memory, so the sockets close first.
    holdMemory();
    await waitForAddresses([addressOf(place.host, place.port), resp, http, admin, ...ofEngine], log);
    this.#engine = this.#enginePackage && (await openEngine(this.#enginePackage, settings, place, log));
    return await launchWorker({
      ...place,
      machine: this.#engine ?? this.#machine,
      ...commonOptionsIn(settings),
      logger: log,
    });
  }
}

async function openEngine(
  engine: EnginePackage,
  { engineOption }: WorkerSettings,
  place: WorkerPlace,
  log: Logger,
): Promise<OpenEngine> {
  const { engineNetworkOf } = await import('../../../net/rpc/engine-network.ts');
  const network = engineNetworkOf({
    clusterId: place.clusterId,
    workerAddress: advertisedBy(place),
    security: place.tls,
  });
  return await engine.open({ options: pairsIn(engineOption), network, log });
}

/** A running worker, with the servers for its other ports. A field is undefined while its port is not open. */
interface Serving {
  readonly running: Running;
  readonly engine: OpenEngine | null;
  readonly machines: ServedMachines | undefined;
  readonly resp?: RespServer | undefined;
  readonly http?: StreamsServer | undefined;
  readonly admin?: AdminServer | undefined;
}

/** Opens the ports that the flags ask for. If a port cannot be opened, stops the worker and closes the other ports. */
async function openPorts(
  settings: WorkerSettings,
  adminPort: AdminPort | null,
  worker: Serving,
  log: Logger,
): Promise<Serving> {
  const resp = await orStop(openRespPort(settings, worker), () => stopServing(worker));
  const http = await orStop(openHttpPort(settings, worker, log), () => stopServing({ ...worker, resp }));
  const admin = await orStop(openAdminPort(adminPort, worker, http), () => stopServing({ ...worker, resp, http }));
  return { ...worker, resp, http, admin };
}

async function openRespPort({ resp }: WorkerSettings, { running }: Serving): Promise<RespServer | undefined> {
  if (resp === undefined) return undefined;
  const { startRespServer } = await import('../../../apps/kv/server.ts');
  return await startRespServer({ ...splitAddress(resp), security: running.node.security, worker: running.node });
}

async function openHttpPort(
  settings: WorkerSettings,
  { running, machines }: Serving,
  log: Logger,
): Promise<StreamsServer | undefined> {
  if (settings.http === undefined) return undefined;
  const { node } = running;
  const port = {
    ...splitAddress(settings.http),
    security: node.security,
    tokens: settings.httpTokens,
    certificate: settings.httpCertificate,
    transport: serverSettingsIn(settings).transport ?? 'auto',
    alarms: node.alarms,
    log,
  };
  if (settings.httpMachine !== undefined) {
    const { openMachinePort } = await import('../../services/streams/machine-port.ts');
    return await openMachinePort(port, settings.httpMachine, node, machines!);
  }
  const { startStreamsServer } = await import('../../../apps/streams/server.ts');
  return await startStreamsServer({ ...port, service: node });
}

/**
 * Serves the dashboard and metrics at `--admin`. If the HTTP port is open, `http` is its server, whose statistics are
 * then shown too.
 */
async function openAdminPort(
  port: AdminPort | null,
  { running }: Serving,
  http: StreamsServer | undefined,
): Promise<AdminServer | undefined> {
  return await port?.open(running.node.security, running.admin(port.adapters, http === undefined ? {} : { http }));
}

async function stopServing({ running, engine, resp, http, admin }: Serving): Promise<void> {
  await admin?.close();
  await engine?.finish();
  await resp?.close();
  await http?.close();
  await running.stop();
  // Close the engine only after the worker has stopped. Closing waits for clients to read their replies, and that wait
  // must not delay the next leader's election.
  await engine?.close();
}

/**
 * Runs a worker and its other ports until a stop signal or a failure, and resolves with the exit code.
 * @param what - The name of the command, for its output.
 * @param launch - Finds the cluster and starts the worker. Resolves with null if a stop signal comes first.
 */
export async function runWorker(
  what: 'worker' | 'node',
  settings: WorkerSettings,
  log: Logger,
  launch: (role: WorkerRole) => Promise<Running | null>,
) {
  reserveDescriptors(settings.reservedDescriptors ?? null);
  const { archive, startEmptyBeside } = settings;
  await checkArchiveOptions(archiveIn(settings));
  const starter = new WorkerStarter(settings, await machineIn(settings), await loadEngine(settings), log);
  const machines = await servedMachinesIn(settings, log);
  const adminPort = await loadAdminPort(settings.admin);
  const closeEngine = async (): Promise<void> => await starter.engine?.close();
  const running = await orStop(
    launch({ archive, startEmptyBeside, machines, start: (place) => starter.start(place) }),
    closeEngine,
  );
  if (running === null) {
    await closeEngine();
    return EXIT.done;
  }
  const { node } = running;
  const id = node.status().workerId;
  const serving = await openPorts(settings, adminPort, { running, engine: starter.engine, machines }, log);
  announce(
    {
      id,
      pid: process.pid,
      client: node.address,
      resp: serving.resp?.address ?? null,
      ...(serving.engine !== null && { engine: serving.engine.status() }),
      http: serving.http?.address ?? null,
      admin: serving.admin?.address ?? null,
    },
    settings.json,
    `${what} ${id} listens on ${hostAndPort(node.address)}`,
  );
  log.info({ address: node.address, transport: describeTransport(node.status().links) }, `${what} ready`);
  let isStopped = false;
  const ended = machines === undefined ? running.ended : endedOrRefused(running.ended, machines, () => isStopped);
  await serve(ended, () => {
    isStopped = true;
    return stopServing(serving);
  });
  return EXIT.done;
}
