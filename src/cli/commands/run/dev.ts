/**
 * `dev`: runs a whole cluster on this machine for development, with one child process per server. When the user saves
 * a state machine's module, the new code is deployed. When `dev` exits, all servers stop.
 */

import { existsSync } from 'node:fs';
import { join } from 'node:path';
import { pathToFileURL } from 'node:url';
import { systemClock } from '../../../base/clock.ts';
import { isScriptoriumError, ScriptoriumError } from '../../../base/errors.ts';
import { encodeSettings } from '../../../base/machine-settings.ts';
import { MAX_SCRIBES } from '../../../core/limits.ts';
import { labelOf, shardsOfMachine } from '../../../core/shards.ts';
import { awaitLeader, type Replay } from '../../../net/rpc/status-queries.ts';
import { bundleModule } from '../../../node/machine/bundle.ts';
import { runtimeOf } from '../../../node/machine/code.ts';
import { readArchiveOptions } from '../../../ops/archive/service/open.ts';
import { whyNotEmptyStart } from '../../../ops/bootstrap/earlier-clusters.ts';
import type { ChosenShard } from '../../../ops/operator/control/each-shard.ts';
import { createMachine } from '../../../ops/operator/control/machines.ts';
import { Reloader, type ReloadListener } from '../../../ops/operator/control/reload.ts';
import { contactsOfShards } from '../../../ops/operator/control/shard-contacts.ts';
import { clusterFileIn, MAX_LOCAL_WORKERS } from '../../../tools/cluster/layout.ts';
import { flag, type LocalCluster, openLocalCluster } from '../../../tools/cluster/local-cluster.ts';
import { startFailure } from '../../../tools/cluster/server-process.ts';
import { defineCommand, EXIT } from '../../command.ts';
import { waitForStopSignal } from '../../lifetime.ts';
import { engineOptions, loadEngine, pairsIn } from '../../options/engine.ts';
import { machineSettings, readSettings, settingsFileIn } from '../../options/machine-settings.ts';
import { badOption, directoryPath, integer, type Settings } from '../../options/options.ts';
import { formatServed, serveOption } from '../../options/serve.ts';
import { serverFlags, serverSettingsIn } from '../../options/server-options.ts';
import { json, logLevel, machineOption, readContacts } from '../../options/shared.ts';
import { formatCount, formatTable, note, print, printJson } from '../../output.ts';
import { archiveIn, archiveOptions, archiveReadOnly, startEmptyBeside } from '../../services/archive/options.ts';
import { httpOptions } from '../../services/streams/options.ts';

const REPLAY_PROGRESS_MILLIS = 2000;
/** How long a shard may show no progress at the start. Its thread may have to wait for those of other shards. */
const SHARD_START_MILLIS = 60_000;
/**
 * Gives slow readers as much old log as they get in an ordinary cluster. `dev` passes this value as `retainLogBytes`,
 * because that option's default shrinks with the snapshot interval, and `dev` takes snapshots often.
 */
const RETAIN_LOG_BYTES = 64 * 1024 * 1024;

const options = {
  dir: directoryPath({
    description: 'Directory of the cluster; it is created if it is missing.',
    defaultValue: './data',
  }),
  scribeCount: integer({
    description: 'Number of scribes; by default as many as the directory has, or 3.',
    minimum: 1,
    maximum: MAX_SCRIBES,
  }),
  workerCount: integer({ description: 'Number of workers.', defaultValue: 2, minimum: 1, maximum: MAX_LOCAL_WORKERS }),
  basePort: integer({
    description:
      'Scribes listen on the ports from this port + 1, and workers on those from this port + 20; by default the ' +
      'value that the directory was created with, or 7100.',
    minimum: 1,
    maximum: 65_535 - 200,
    unit: 'port',
  }),
  machine: machineOption,
  machineSettings,
  serve: { ...serveOption, description: serveOption.description.replace(' ,only=0-3', '') },
  httpMachine: httpOptions.httpMachine,
  httpTokens: httpOptions.httpTokens,
  ...engineOptions,
  snapshotLogMib: integer({
    description: 'Take a snapshot when the log has grown by this much, which limits what a restart replays; 0: never.',
    defaultValue: 32,
    minimum: 0,
    maximum: 1024 * 1024,
    unit: 'MiB',
  }),
  ...archiveOptions,
  startEmptyBeside,
  archiveReadOnly,
  ...serverFlags('electionTimeoutMillis', 'heartbeatMillis', 'transport', 'allowBuffered'),
  logLevel,
  json,
};

/** Pairs the options in which an engine expects its addresses with the addresses that a worker has for an engine. */
const enginePorts = (names: readonly string[], addresses: readonly string[] = []) =>
  addresses.slice(0, names.length).map((address, at) => [names[at]!, address] as const);

/** Returns the processes and addresses of the servers, as `--json` prints them. */
function describe(cluster: LocalCluster, addressOptions: readonly string[]) {
  const named = (id: string) => ({ id, pid: cluster.process(id).pid });
  return {
    clusterId: cluster.clusterId,
    scribes: cluster.scribes.map(({ id, address, admin, directory: dir }) => ({ ...named(id), address, admin, dir })),
    workers: cluster.workers.map(({ id, address, redis, http, engine, admin }) => ({
      ...named(id),
      client: address,
      resp: cluster.hasRedisPorts ? redis : null,
      http: cluster.hasHttpPorts ? http : null,
      ...(addressOptions.length > 0 && { engine: Object.fromEntries(enginePorts(addressOptions, engine)) }),
      admin,
    })),
  };
}

/** Prints the addresses of the servers, and some commands to try. */
function printReady(
  { clusterId, scribes, workers }: ReturnType<typeof describe>,
  clusterFile: string,
  { dir, machine, serve, httpMachine, httpTokens }: Settings<typeof options>,
): void {
  print(`cluster ${clusterId} is ready`);
  print(
    formatTable([
      ['scribe', 'pid', 'address', 'admin', 'directory'],
      ...scribes.map((scribe) => [scribe.id, scribe.pid, scribe.address, scribe.admin, scribe.dir]),
    ]),
  );
  const ofEngine = Object.keys(workers[0]?.engine ?? {});
  print(
    formatTable([
      ['worker', 'pid', 'clients', ...(ofEngine.length > 0 ? ofEngine : ['redis']), 'http', 'admin'],
      ...workers.map(({ id, pid, client, resp, engine, http, admin }) => [
        id,
        pid,
        client,
        ...(engine === undefined ? [resp ?? '-'] : Object.values(engine)),
        http ?? '-',
        admin,
      ]),
    ]),
  );
  const redisPort = workers[0]?.resp?.split(':').at(-1);
  if (redisPort !== undefined) print(`\n  redis-cli -p ${redisPort} set greeting hello`);
  const http = workers[0]?.http;
  const token = httpTokens === undefined ? '' : ' -H "authorization: Bearer $TOKEN"';
  const httpModule = serve.find(({ name }) => name === httpMachine)?.module ?? machine;
  if (http && httpModule !== 'scriptorium/logs') {
    print(`\n  npx scriptorium state ${['--cluster', clusterFile, ...flag('--shard', httpMachine)].join(' ')}`);
    print(`  events: http://${http}/v1/stream/LOG?offset=-1&live=sse`);
  } else if (http)
    print(`\n  curl -X PUT${token} -H 'content-type: text/plain' -d hello http://${http}/v1/stream/greetings`);
  for (const served of serve) print(`  npx scriptorium status --cluster ${clusterFile} --shard ${labelOf(served, 0)}`);
  print(`  npx scriptorium top --cluster ${clusterFile}`);
  print(`  server logs: ${join(dir, 'logs')}`);
  print(`  dashboard: http://${workers[0]?.admin}/`);
}

/** Returns a callback that prints how far a worker has replayed the log, at most once per `REPLAY_PROGRESS_MILLIS`. */
function replayProgress(): (replay: Replay) => void {
  let printedAt = systemClock.now();
  return ({ appliedIndex, tailIndex }) => {
    if (systemClock.now() - printedAt < REPLAY_PROGRESS_MILLIS) return;
    printedAt = systemClock.now();
    note(`replaying the log: ${formatCount(appliedIndex)} of ${formatCount(tailIndex)} entries applied`);
  };
}

/** A shard, and the code that `dev` keeps deployed in it. */
interface DevelopedShard extends ChosenShard {
  /** Undefined if the shard runs no module. */
  readonly module: string | undefined;
  /** The path of the settings file, or the settings as JSON. */
  readonly settings: string | undefined;
}

/** Resolves with shard 0 and all shards in `--serve`, once each has a leader. */
async function awaitShards(
  { clusterFile, processes, workers }: LocalCluster,
  given: Settings<typeof options>,
  signal: AbortSignal,
): Promise<readonly DevelopedShard[]> {
  const started = workers.filter(({ id }) => processes.has(id)).map(({ address }) => address);
  const waiting = { signal, onReplay: replayProgress() };
  await awaitLeader(started, waiting);
  const addresses = workers.map(({ address }) => address);
  const first = await readContacts({ cluster: clusterFile, tls: undefined }, addresses);
  const all: DevelopedShard[] = [
    { label: null, contacts: first, module: given.machine, settings: given.machineSettings },
  ];
  for (const { module, settings, ...wanted } of given.serve) {
    // The workers create the machine too. Repeating the request waits for the creation, and reports a refusal.
    const shards = contactsOfShards(first, shardsOfMachine(await createMachine(first, wanted)));
    for (const { label, contacts } of shards) {
      await awaitLeader(started, { ...waiting, access: contacts, timeoutMillis: SHARD_START_MILLIS }).catch(
        (cause: unknown) => {
          if (!isScriptoriumError(cause)) throw cause;
          const logs = cause.code === 'NO_LEADER' ? `; the workers' logs in ${join(given.dir, 'logs')} say why` : '';
          throw new ScriptoriumError(cause.code, `${label}: ${cause.message}${logs}`, { cause });
        },
      );
      all.push({ label, contacts, module, settings });
    }
  }
  return all;
}

/** Rejects when a server exits. For example, a worker exits if it finds a snapshot of a different state machine. */
const firstExit = ({ processes }: LocalCluster): Promise<never> =>
  Promise.race(
    [...processes].map(async ([id, server]) => {
      throw startFailure(id, await server.exited, server.output);
    }),
  );

/** Deploys a shard's module again whenever the module or its settings file is saved. Returns null for built-in code. */
function reloadOnSave({ label, contacts, module, settings }: DevelopedShard): Reloader | null {
  if (module === undefined || module === 'scriptorium/logs') return null;
  const say = (text: string): void => note(label === null ? text : `${label}: ${text}`);
  const listener: ReloadListener = {
    taken: () => say(`${module} is deployed as saved`),
    failed(error) {
      const isRefused = isScriptoriumError(error) && error.outcome === 'not-executed';
      const reason = error instanceof Error ? error.message : String(error);
      say(isRefused ? `the old code goes on serving: ${reason}` : reason);
    },
  };
  return new Reloader(contacts, module, listener, {
    file: settingsFileIn(settings),
    read: () => readSettings(settings),
  });
}

/**
 * True if the module at `path` is a typed machine. The module is only bundled, not run. If bundling fails the result is
 * false, and the worker reports the error when it loads the module.
 */
const isTypedModule = (path: string): Promise<boolean> =>
  bundleModule(pathToFileURL(path))
    .then(runtimeOf)
    .then(Boolean, () => false);

export const dev = defineCommand({
  name: 'dev',
  examples: ['', '--dir counter-data --machine counter.js --worker-count 3', '--serve seats=./seats.js,shards=2'],
  options,
  isServer: true,
  async run(settings) {
    const addressOptions = (await loadEngine(settings))?.addressOptions ?? [];
    const [taken] = pairsIn(settings.engineOption).find(([name]) => addressOptions.includes(name)) ?? [];
    if (taken !== undefined)
      throw badOption(
        `--engine-option ${taken}: \`dev\` chooses this address for each worker; use --base-port to move it`,
      );
    const { httpTokens } = settings;
    const { machine, serve, httpMachine } = settings;
    if (serve.some(({ only }) => only !== undefined))
      throw badOption('--serve: each worker of `dev` serves all shards; leave out only=');
    if (settings.machineSettings !== undefined && machine === undefined)
      throw badOption('--machine-settings needs --machine');
    const ofMachine = encodeSettings(readSettings(settings.machineSettings));
    const hasLogs =
      httpMachine !== undefined ||
      machine === 'scriptorium/logs' ||
      (machine !== undefined && (await isTypedModule(machine)));
    if (httpTokens !== undefined && !hasLogs)
      throw badOption(
        '--http-tokens is for the HTTP port of named logs; it needs --machine scriptorium/logs, or a typed machine',
      );
    const { wanted } = await readArchiveOptions(archiveIn(settings));
    const isNew = !existsSync(clusterFileIn(settings.dir));
    const why = isNew && wanted !== null ? await whyNotEmptyStart(wanted.url, settings.startEmptyBeside) : null;
    if (why !== null) throw new ScriptoriumError('CHANGE_REFUSED', `nothing was created in ${settings.dir}: ${why}`);
    let isStopped = false;
    const stopped = waitForStopSignal().then(() => {
      isStopped = true;
    });
    const { dir, scribeCount: scribes, workerCount: workers, basePort, startEmptyBeside } = settings;
    const archive = { ...archiveIn(settings), url: wanted?.url, readOnly: settings.archiveReadOnly };
    // In an existing cluster, start only one worker at first. It replays the log faster with the processors to itself.
    const atOnce = isNew ? workers : 1;
    const cluster = await openLocalCluster({
      hasAdminPorts: true,
      directory: dir,
      basePort,
      scribes,
      workers,
      machine,
      hasLogs,
      flagsOf: (_id, { engine }) =>
        enginePorts(addressOptions, engine).flatMap((pair) => flag('--engine-option', pair.join('='))),
      settings: { ...serverSettingsIn(settings), retainLogBytes: RETAIN_LOG_BYTES, archive, startEmptyBeside },
      flags: ['--log-level', settings.logLevel],
      workerFlags: [
        ...flag('--machine-settings', ofMachine),
        ...flag('--engine', settings.engine),
        ...settings.engineOption.flatMap((option) => flag('--engine-option', option)),
        ...serve.flatMap((served) => flag('--serve', formatServed(served))),
        ...flag('--http-machine', httpMachine),
        ...flag('--http-tokens', httpTokens),
      ],
    });
    const giveUp = new AbortController();
    let reloaders: readonly Reloader[] = [];
    try {
      await cluster.startAll(cluster.workers.slice(0, atOnce));
      const shards = await Promise.race([awaitShards(cluster, settings, giveUp.signal), firstExit(cluster), stopped]);
      // `stopped` resolves with undefined, so this block is skipped if a stop signal arrives before a worker leads.
      if (shards !== undefined) {
        await cluster.startWorkers(cluster.workers.slice(atOnce));
        const described = describe(cluster, addressOptions);
        if (settings.json) printJson({ ready: true, ...described });
        else printReady(described, cluster.clusterFile, settings);
        for (const [id, { pid, exited }] of cluster.processes)
          void exited.then(({ code, signal }) => note(`${id} (pid ${pid}) exited: ${signal ?? code}`));
        reloaders = shards.flatMap((shard) => reloadOnSave(shard) ?? []);
        await stopped;
      }
    } catch (error) {
      if (isStopped) return EXIT.done; // Ctrl+C also ends a server that is too young to ignore it.
      if (!isScriptoriumError(error) || !['HALTED', 'CODE_MISSING'].includes(error.code)) throw error;
      throw badOption(`--dir ${dir}: ${error.message}, or name another --dir for a new cluster`);
    } finally {
      for (const reloader of reloaders) reloader.stop();
      giveUp.abort();
      await cluster.stop();
    }
    return EXIT.done;
  },
});
