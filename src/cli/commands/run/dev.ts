/** `dev`: runs a whole cluster on this machine, with one process per server. When `dev` ends, all servers end. */

import { existsSync } from 'node:fs';
import { join } from 'node:path';
import { pathToFileURL } from 'node:url';
import { systemClock } from '../../../base/clock.ts';
import { isScriptoriumError, ScriptoriumError } from '../../../base/errors.ts';
import { encodeSettings } from '../../../base/machine-settings.ts';
import { MAX_SCRIBES } from '../../../core/limits.ts';
import { awaitLeader, type Replay } from '../../../net/rpc/status-queries.ts';
import { bundleModule } from '../../../node/machine/bundle.ts';
import { runtimeOf } from '../../../node/machine/code.ts';
import { readArchiveOptions } from '../../../ops/archive/service/open.ts';
import { whyNotEmptyStart } from '../../../ops/bootstrap/earlier-clusters.ts';
import { Reloader, type ReloadListener } from '../../../ops/operator/control/reload.ts';
import {
  clusterFileIn,
  type LocalCluster,
  MAX_LOCAL_WORKERS,
  openLocalCluster,
} from '../../../tools/cluster/local-cluster.ts';
import { startFailure } from '../../../tools/cluster/server-process.ts';
import { defineCommand, EXIT } from '../../command.ts';
import { waitForStopSignal } from '../../lifetime.ts';
import { machineSettings, readSettings, settingsFileIn } from '../../options/machine-settings.ts';
import { badOption, directoryPath, integer, type Settings } from '../../options/options.ts';
import { electionTimeoutMillis, heartbeatMillis } from '../../options/server-options.ts';
import { allowBuffered, json, logLevel, machineOption, readContacts, transport } from '../../options/shared.ts';
import { formatCount, formatTable, note, print, printJson } from '../../output.ts';
import { archiveIn, archiveOptions, archiveReadOnly, startEmptyBeside } from '../../services/archive/options.ts';
import { checkEngineOptions, engineFlags, engineOptions } from '../../services/redis/options.ts';
import { httpOptions } from '../../services/streams/options.ts';

const REPLAY_PROGRESS_MILLIS = 2000;
/** Snapshots come sooner here than by default, and this lets readers be just as far behind. */
const RETAIN_LOG_MIB = 64;

const options = {
  dir: directoryPath({ description: 'Directory of the cluster; made when it is not there.', defaultValue: './data' }),
  scribeCount: integer({
    description: 'Number of scribes; without it as many as the directory has, or 3.',
    minimum: 1,
    maximum: MAX_SCRIBES,
  }),
  workerCount: integer({ description: 'Number of workers.', defaultValue: 2, minimum: 1, maximum: MAX_LOCAL_WORKERS }),
  basePort: integer({
    description:
      'Scribes listen on the ports above it, workers from 20 above on; without it what the directory has, or 7100.',
    minimum: 1,
    maximum: 65_535 - 200,
    unit: 'port',
  }),
  machine: machineOption,
  machineSettings,
  httpTokens: httpOptions.httpTokens,
  ...engineOptions,
  snapshotLogMib: integer({
    description: 'Size of the log since the last snapshot at which the next is taken; a restart replays it; 0: never.',
    defaultValue: 32,
    minimum: 0,
    maximum: 1024 * 1024,
    unit: 'MiB',
  }),
  ...archiveOptions,
  startEmptyBeside,
  archiveReadOnly,
  electionTimeoutMillis,
  heartbeatMillis,
  transport,
  allowBuffered,
  logLevel,
  json,
};

function describe(cluster: LocalCluster, hasRedisPorts: boolean) {
  const named = (id: string) => ({ id, pid: cluster.process(id).pid });
  return {
    clusterId: cluster.clusterId,
    scribes: cluster.scribes.map(({ id, address, admin, directory: dir }) => ({ ...named(id), address, admin, dir })),
    workers: cluster.workers.map(({ id, address, redis, http, sentinel, admin }) => ({
      ...named(id),
      client: address,
      resp: hasRedisPorts ? redis : null,
      http: cluster.hasHttpPorts ? http : null,
      sentinel,
      admin,
    })),
  };
}

const flag = (name: string, value: number | string | undefined): readonly string[] =>
  value === undefined ? [] : [name, `${value}`];

function printReady(
  { clusterId, scribes, workers }: ReturnType<typeof describe>,
  clusterFile: string,
  { dir, machine, sentinelName, httpTokens }: Settings<typeof options>,
): void {
  print(`cluster ${clusterId} is ready`);
  print(
    formatTable([
      ['scribe', 'pid', 'address', 'admin', 'directory'],
      ...scribes.map((it) => [it.id, it.pid, it.address, it.admin, it.dir]),
    ]),
  );
  print(
    formatTable([
      ['worker', 'pid', 'clients', 'redis', 'http', 'admin'],
      ...workers.map((it) => [it.id, it.pid, it.client, it.resp ?? '-', it.http ?? '-', it.admin]),
    ]),
  );
  const redisPort = workers[0]?.resp?.split(':').at(-1);
  if (redisPort !== undefined) print(`\n  redis-cli -p ${redisPort} set greeting hello`);
  const http = workers[0]?.http;
  const token = httpTokens === undefined ? '' : ' -H "authorization: Bearer $TOKEN"';
  if (http && machine !== 'scriptorium/logs') {
    print(`\n  npx scriptorium state --cluster ${clusterFile}`);
    print(`  events: http://${http}/v1/stream/LOG?offset=-1&live=sse`);
  } else if (http)
    print(`\n  curl -X PUT${token} -H 'content-type: text/plain' -d hello http://${http}/v1/stream/greetings`);
  const sentinels = workers.flatMap(({ sentinel }) => sentinel ?? []);
  if (sentinels.length > 0) print(`  Sentinels for the name ${sentinelName}: ${sentinels.join(' ')}`);
  print(`  npx scriptorium top --cluster ${clusterFile}`);
  print(`  what the servers log: ${join(dir, 'logs')}`);
  print(`  dashboard: http://${workers[0]?.admin}/`);
}

function tellReplay(): (replay: Replay) => void {
  let told = systemClock.now();
  return ({ appliedIndex, tailIndex }) => {
    if (systemClock.now() - told < REPLAY_PROGRESS_MILLIS) return;
    told = systemClock.now();
    note(`replaying the log: ${formatCount(appliedIndex)} of ${formatCount(tailIndex)} entries applied`);
  };
}

/** Resolves when a worker leads. Rejects if a server ends before, as a worker does whose snapshot is of another state machine. */
function serving({ processes, workers }: LocalCluster, signal: AbortSignal): Promise<object> {
  const failures = [...processes].map(async ([id, server]) => {
    throw startFailure(id, await server.exited, server.output);
  });
  const started = workers.filter(({ id }) => processes.has(id)).map(({ address }) => address);
  return Promise.race([awaitLeader(started, { signal, onReplay: tellReplay() }), ...failures]);
}

/** Takes the code of `machine` whenever it is saved, or the file with its settings. */
async function reloadOnSave(
  { clusterFile, workers }: LocalCluster,
  machine: string,
  given: string | undefined,
): Promise<Reloader> {
  const addresses = workers.map(({ address }) => address);
  const contacts = await readContacts({ cluster: clusterFile, tls: undefined }, addresses);
  const listener: ReloadListener = {
    taken: () => note(`${machine} serves as it is saved`),
    failed(error) {
      const isRefused = isScriptoriumError(error) && error.outcome === 'not-executed';
      const reason = error instanceof Error ? error.message : String(error);
      note(isRefused ? `the old code goes on serving: ${reason}` : reason);
    },
  };
  return new Reloader(contacts, machine, listener, { file: settingsFileIn(given), read: () => readSettings(given) });
}

/** Tells without running the module. False also if it cannot be bundled; the worker that loads it says why. */
const isTypedModule = (path: string): Promise<boolean> =>
  bundleModule(pathToFileURL(path))
    .then(runtimeOf)
    .then(Boolean, () => false);

export const dev = defineCommand({
  name: 'dev',
  examples: ['', '--dir counter-data --machine counter.js --worker-count 3'],
  options,
  isServer: true,
  async run(settings) {
    checkEngineOptions(settings);
    const { httpTokens } = settings;
    const { machine } = settings;
    if (settings.machineSettings !== undefined && machine === undefined)
      throw badOption('--machine-settings needs --machine');
    const ofMachine = encodeSettings(readSettings(settings.machineSettings));
    const hasLogs = machine === 'scriptorium/logs' || (machine !== undefined && (await isTypedModule(machine)));
    if (httpTokens !== undefined && !hasLogs)
      throw badOption(
        '--http-tokens is for the HTTP port of named logs; it needs --machine scriptorium/logs, or a typed machine',
      );
    const { wanted } = await readArchiveOptions(archiveIn(settings));
    const isNew = !existsSync(clusterFileIn(settings.dir));
    const why = isNew && wanted !== null ? await whyNotEmptyStart(wanted.url, settings.startEmptyBeside) : null;
    if (why !== null) throw new ScriptoriumError('CHANGE_REFUSED', `nothing was made in ${settings.dir}: ${why}`);
    const stopped = waitForStopSignal();
    const { dir, scribeCount: scribes, workerCount: workers, basePort, allowBuffered: buffered } = settings;
    const timeout = flag('--election-timeout-millis', settings.electionTimeoutMillis);
    const snapshots = ['--snapshot-log-mib', `${settings.snapshotLogMib}`, '--retain-log-mib', `${RETAIN_LOG_MIB}`];
    // One worker replays a log sooner than several that share the processors.
    const atOnce = isNew ? workers : 1;
    const cluster = await openLocalCluster({
      directory: dir,
      basePort,
      scribes,
      workers,
      machine,
      hasLogs,
      engineFlags: engineFlags(settings),
      allowBuffered: buffered,
      flags: ['--transport', settings.transport, '--log-level', settings.logLevel, ...timeout],
      workerFlags: [
        ...flag('--heartbeat-millis', settings.heartbeatMillis),
        ...flag('--machine-settings', ofMachine),
        ...flag('--http-tokens', httpTokens),
        ...flag('--archive', wanted?.url),
        ...flag('--archive-key', settings.archiveKey),
        ...(settings.archiveReadOnly ? ['--archive-read-only'] : []),
        ...flag('--archive-days', settings.archiveDays),
        ...flag('--archive-tiering', settings.archiveTiering),
        ...snapshots,
      ],
    });
    const giveUp = new AbortController();
    let reloader: Reloader | undefined;
    try {
      await cluster.startAll(cluster.workers.slice(0, atOnce));
      if ((await Promise.race([serving(cluster, giveUp.signal), stopped])) !== undefined) {
        await cluster.startWorkers(cluster.workers.slice(atOnce));
        const described = describe(cluster, settings.machine === undefined);
        if (settings.json) printJson({ ready: true, ...described });
        else printReady(described, cluster.clusterFile, settings);
        for (const [id, { pid, exited }] of cluster.processes)
          void exited.then(({ code, signal }) => note(`${id} (pid ${pid}) ended: ${signal ?? code}`));
        if (settings.machine !== undefined && settings.machine !== 'scriptorium/logs')
          reloader = await reloadOnSave(cluster, settings.machine, settings.machineSettings);
        await stopped;
      }
    } catch (error) {
      if (!isScriptoriumError(error) || !['HALTED', 'CODE_MISSING'].includes(error.code)) throw error;
      throw badOption(`--dir ${dir}: ${error.message}, or name another --dir for a new cluster`);
    } finally {
      reloader?.stop();
      giveUp.abort();
      await cluster.stop();
    }
    return EXIT.done;
  },
});
