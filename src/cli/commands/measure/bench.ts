/**
 * `bench`: measures how fast a log or a cluster is, and finds what limits it. It measures either a running cluster, or
 * something temporary that it starts and removes.
 *
 * Without options that choose a system or a load, it measures the disk alone, the journal and the replicated log. Any
 * other run measures one system, and follows one of three plans:
 * - A search raises the rate of writes to find the highest rate that meets the `--p99` latency.
 * - Fixed loads are measured exactly as the user specifies them, with options such as `--queue-depth` or `--rate`.
 * - `--sustain` keeps one heavy load running for many minutes.
 *
 * This file turns the options into a plan and a subject (the system under test). src/tools/bench does the measuring.
 */

import { writeFile } from 'node:fs/promises';
import { isDeepStrictEqual } from 'node:util';
import { allEnded } from '../../../base/concurrency.ts';
import { isScriptoriumError } from '../../../base/errors.ts';
import { randomHex } from '../../../base/random.ts';
import { MAX_ENTRY_BYTES, MAX_SCRIBES } from '../../../core/limits.ts';
import { splitAddress } from '../../../net/address.ts';
import { checkCommands } from '../../../node/client/commands.ts';
import { making } from '../../../storage/file-errors.ts';
import { intervalLogOf } from '../../../tools/bench/interval-log.ts';
import { measureLayers } from '../../../tools/bench/layers.ts';
import { boundedCalls, curves, LARGE, takesLarge } from '../../../tools/bench/plans/curves.ts';
import { sustain } from '../../../tools/bench/plans/sustain.ts';
import type { WorkloadName } from '../../../tools/bench/report.ts';
import { type BenchRun, fixedLoads, type Plan, runPlan, type Step } from '../../../tools/bench/run.ts';
import { runPage } from '../../../tools/bench/run-page.ts';
import { appendSubject } from '../../../tools/bench/subjects/append.ts';
import { journalReadSubject, journalSubject } from '../../../tools/bench/subjects/journal.ts';
import { keyValueSubject, UNOBSERVED } from '../../../tools/bench/subjects/kv.ts';
import type { Reads } from '../../../tools/bench/subjects/reads.ts';
import { replicatedLogSubject } from '../../../tools/bench/subjects/replicated-log.ts';
import { syntheticSubject } from '../../../tools/bench/subjects/synthetic.ts';
import { failureOf } from '../../../tools/bench/summary.ts';
import {
  COUNTER,
  ENGINE_SETTINGS,
  type EngineSettings,
  joinCluster,
  startOwnCluster,
} from '../../../tools/bench/target-cluster.ts';
import { defaultScratchParent } from '../../../tools/cluster/scratch.ts';
import { doubtsAboutPlace, localHardware } from '../../../tools/load/hardware.ts';
import { checkSpace } from '../../../tools/load/space.ts';
import type { Subject } from '../../../tools/load/subject.ts';
import { appendWorkload, KEYS, keyValueWorkload } from '../../../tools/load/workload.ts';
import type { UserMachine } from '../../../tools/machine/calls.ts';
import { measureCommands } from '../../../tools/machine/costs.ts';
import { machineSubject, watchTimers } from '../../../tools/machine/target.ts';
import { parseGoal } from '../../../tools/tune/goal.ts';
import { defineCommand, EXIT } from '../../command.ts';
import { stopSignalOfMeasurement } from '../../lifetime.ts';
import { clusterContacts, reachCluster } from '../../options/cluster-contacts.ts';
import {
  address,
  badOption,
  choice,
  filePath,
  integer,
  integers,
  type Options,
  outputPath,
  type Settings,
  text,
} from '../../options/options.ts';
import { allowBuffered, serverFlags, serverSettingsIn, transport } from '../../options/server-options.ts';
import { dashed } from '../../options/settings.ts';
import { isClusterGiven } from '../../options/shared.ts';
import { allowLogGrowth, loadOn, measureWhereAsked, type RunContext } from './load-host.ts';
import { BLOCK_SIZE, loadOptions, QUEUE_DEPTH, RATE } from './load-options.ts';
import { machineOf, machineOptions } from './machine-options.ts';
import { checkWritable, PAGE_OPTIONS, showPage } from './reporter.ts';

export const basePort = integer({
  description: 'Base port of the temporary cluster.',
  defaultValue: 7300,
  minimum: 1,
  maximum: 65_300,
  unit: 'port',
});

/** Converts a value of `--p99`, such as `5ms`, to microseconds. Returns undefined if the value is invalid. */
const p99Of = (time = '50ms'): number | undefined => parseGoal(`p99<${time}`)?.belowMicros;

const MAX_BATCH = 10_000;

const options = {
  p99: text({ placeholder: 'time', rule: 'a time like 5ms or 800us', test: (time) => p99Of(time) !== undefined })({
    description: 'Find the highest rate at which 99 % of the calls are answered within this time; by default 50ms.',
  }),
  sustain: text({
    placeholder: 'minutes',
    rule: 'from 0.1 to 1440 minutes',
    test: (minutes) => +minutes >= 0.1 && +minutes <= 1440,
  })({
    description:
      "Instead of searching, keep one heavy load running for this long, to see when a disk's burst credit or cache " +
      'runs out.',
  }),
  workload: choice({
    description:
      'journal: a DurableLog; get and scan: reads of 256 MiB in it, at random or in order; log: a ReplicatedLog on ' +
      'three nodes; append: commands that a state machine only counts; synthetic: entries that no state machine sees; ' +
      'set: commands to the key-value store; kv: SET through the Redis protocol; auto: the disk alone, journal and log, ' +
      'or if a load is given `append`, or for a running cluster `synthetic`.',
    defaultValue: 'auto',
    choices: ['auto', 'journal', 'get', 'scan', 'log', 'append', 'synthetic', 'set', 'kv'],
  }),
  writePercent: integer({
    description: 'For --workload get or scan: how many of 100 calls append instead of reading.',
    defaultValue: 0,
    minimum: 0,
    maximum: 99,
  }),
  ...machineOptions,
  ...clusterContacts,
  loadOn,
  allowLogGrowth,
  redis: address({ description: 'For --workload kv: the address of a running worker or Redis server to measure.' }),
  mode: choice({
    description:
      'nodes: applications that call startNode, with TLS; embedded: scribes, and a worker in this process; client: the ' +
      'worker has a process of its own; auto: nodes for --workload log, and otherwise embedded.',
    defaultValue: 'auto',
    choices: ['auto', 'nodes', 'embedded', 'client'],
  }),
  queueDepth: integers({
    ...QUEUE_DEPTH,
    description:
      `${QUEUE_DEPTH.description} Replaces the search. If this option, --batch or --block-size has ` +
      'several numbers, each is measured in turn.',
  }),
  batch: integers({
    description: 'Commands per call; by default 1, and the search also tries 32. A scan reads 10,000 entries per call.',
    minimum: 1,
    maximum: MAX_BATCH,
  }),
  blockSize: integers({
    ...BLOCK_SIZE,
    maximum: MAX_ENTRY_BYTES,
    description: `${BLOCK_SIZE.description} By default 256, or 65536 with --sustain.`,
  }),
  ...loadOptions,
  rate: integer({ ...RATE, description: `${RATE.description} Replaces the search.` }),
  seconds: integer({
    description:
      'Approximate duration: of a run without a given load (60), of a search (120), or of each fixed load (10).',
    minimum: 1,
    maximum: 86_400,
    unit: 'seconds',
  }),
  warmupSeconds: integer({
    description: 'Longest warm-up before a fixed load; the warm-up ends sooner if the throughput is steady.',
    defaultValue: 3,
    minimum: 0,
    maximum: 3600,
    unit: 'seconds',
  }),
  verify: choice({
    description:
      'Read all writes back at the end. auto: only after fixed loads; workloads other than kv also require a ' +
      'temporary cluster and at most a minute of load.',
    defaultValue: 'auto',
    choices: ['auto', 'always', 'never'],
  }),
  scribeCount: integer({
    description: 'Number of scribes in the temporary cluster.',
    defaultValue: 3,
    minimum: 1,
    maximum: MAX_SCRIBES,
  }),
  basePort,
  ...serverFlags(...ENGINE_SETTINGS),
  transport,
  allowBuffered,
  ...PAGE_OPTIONS,
  out: outputPath({ description: 'Write the report to this file, as JSON for programs and `bench compare`.' }),
  hlog: filePath({ description: 'Write a HdrHistogram log to this file, with a histogram per second.' }),
};

export type BenchSettings = Settings<typeof options>;

const GROUPS = {
  'What to measure:': ['dir', 'workload', ...Object.keys(machineOptions), 'shards'],
  'The load:': ['p99', 'sustain', 'rate', 'queueDepth', 'batch', 'blockSize', 'compressibility', 'writePercent'],
  'Duration and checks:': ['seconds', 'warmupSeconds', 'verify'],
  'Settings of the engine:': [...ENGINE_SETTINGS, 'allowBuffered', 'transport'],
  'A running cluster:': [...Object.keys(clusterContacts), 'loadOn', 'allowLogGrowth', 'redis'],
  'A temporary cluster:': ['mode', 'scribeCount', 'basePort'],
  'Reports:': ['details', 'html', 'out', 'hlog'],
};

/** True if no option chooses a system or a load. The run then measures each layer. */
const isOverview = (settings: BenchSettings): boolean =>
  !isJoined(settings) &&
  [...GROUPS['What to measure:'], ...GROUPS['The load:']].every(
    (name) => name === 'dir' || name === 'compressibility' || isDefault(settings, name),
  ) &&
  (['mode', 'scribeCount', 'verify'] as const).every((name) => isDefault(settings, name));

const isDefault = (settings: BenchSettings, name: string): boolean =>
  isDeepStrictEqual(Reflect.get(settings, name), (options as Options)[name]!.defaultValue);

/** Returns the settings of the engine that the user has changed. */
const engineOf = (settings: BenchSettings): EngineSettings =>
  serverSettingsIn(
    Object.fromEntries(
      ENGINE_SETTINGS.flatMap((name) => (isDefault(settings, name) ? [] : [[name, Reflect.get(settings, name)]])),
    ),
  ) as EngineSettings;

/** True if the run measures fixed loads: the user has chosen them, or the workload reads. */
const isFixed = ({ queueDepth, rate, workload, sustain: minutes }: BenchSettings): boolean =>
  minutes === undefined && (queueDepth.length > 0 || rate !== undefined || isRead(workload));

const isRead = (workload: string): workload is Reads['workload'] => workload === 'get' || workload === 'scan';

/** Returns what a read load does, or undefined if the load writes. */
function readsOf(settings: BenchSettings): Reads | undefined {
  const { workload, compressibility, writePercent } = settings;
  if (!isRead(workload)) return undefined;
  return { workload, compressibility, writePercent, blockSize: stepsOf(settings)[0]!.blockSize };
}

/**
 * Translates `--allow-log-growth` for `joinCluster`. On a running cluster, the benchmark's writes can take up space
 * permanently in two places: in the archive, if there is one, and in the log, if the cluster takes no snapshots. The
 * result says which of these the user accepts:
 *
 * - false: neither, because the option was not given.
 * - true: both. This is the result for fixed loads.
 * - 'of the archive': only the archive. This is the result for a search or a sustained load. Both write so much that a
 *   log without snapshots could fill the scribes' disks.
 */
const allowedGrowth = (settings: BenchSettings) => settings.allowLogGrowth && (isFixed(settings) || 'of the archive');

/**
 * Returns one load for each combination of value size, batch size and queue depth. Options that the user has not
 * given get the plan's defaults. A search uses only the value size and batch size of each load.
 */
function stepsOf(settings: BenchSettings): Step[] {
  const { rate = null, warmupSeconds, sustain: minutes } = settings;
  const defaults = { queueDepth: [rate === null ? 512 : 16_384], batch: [1], blockSize: [256] };
  if (minutes !== undefined && takesLarge(workloadOf(settings)) && settings.blockSize.length === 0)
    Object.assign(defaults, { queueDepth: [LARGE.queueDepth], blockSize: [LARGE.blockSize] });
  else if (settings.workload === 'scan') Object.assign(defaults, { queueDepth: [1], batch: [MAX_BATCH] });
  else if (settings.workload === 'get' && rate === null) defaults.queueDepth = [1, 32];
  else if (minutes === undefined && !isFixed(settings) && Math.max(...settings.blockSize) <= 4096)
    defaults.batch.push(32);
  const all = (name: keyof typeof defaults): number[] => [
    ...new Set(settings[name].length > 0 ? settings[name] : defaults[name]),
  ];
  const seconds = minutes === undefined ? (settings.seconds ?? 10) : Math.round(60 * Number(minutes));
  return all('blockSize').flatMap((blockSize) =>
    all('batch').flatMap((batch) =>
      all('queueDepth').map((wanted) => {
        // Each call in flight has its own buffers, so with large calls the default number is lowered to fit in memory.
        const queueDepth = settings.queueDepth.length > 0 ? wanted : boundedCalls({ batch, blockSize }, wanted);
        return { queueDepth, batch, blockSize, rate, seconds, warmupSeconds };
      }),
    ),
  );
}

function planOf(settings: BenchSettings): Plan {
  const steps = stepsOf(settings);
  if (settings.sustain !== undefined) return sustain(steps[0]!);
  if (isFixed(settings)) return fixedLoads(steps);
  return curves({ p99Micros: p99Of(settings.p99)!, seconds: settings.seconds ?? 120, calls: steps });
}

const namesCluster = (settings: BenchSettings): boolean => isClusterGiven(settings) || settings.workers.length > 0;

/** Resolves `--workload auto`. A running cluster gets `synthetic`, which works with any state machine. */
function workloadOf(settings: BenchSettings): WorkloadName {
  if (settings.machine !== undefined) return 'machine';
  if (settings.workload !== 'auto') return settings.workload;
  return namesCluster(settings) ? 'synthetic' : 'append';
}

/** True if the load goes to a system that is already running, rather than to one that this command starts. */
export const isJoined = (settings: BenchSettings): boolean => namesCluster(settings) || settings.redis !== undefined;

/**
 * True if the writes are read back at the end. With `--verify auto`, that happens only after fixed loads. The `kv`
 * workload is then always verified, because it only has to read its keys. The other workloads must read the whole log,
 * so they are verified only on a temporary cluster and after a short run.
 */
function isVerified(settings: BenchSettings): boolean {
  const { verify, seconds = 10, warmupSeconds, workload } = settings;
  if (verify !== 'auto') return verify === 'always';
  if (!isFixed(settings)) return false;
  return workload === 'kv' || (!isJoined(settings) && stepsOf(settings).length * (seconds + warmupSeconds) <= 60);
}

const modeOf = ({ mode }: BenchSettings) => (mode === 'auto' ? 'embedded' : mode);

/** Starts the system under test, or connects to it. The caller must close the result. */
export async function openSubject(
  settings: BenchSettings,
  parentDirectory: string,
  context: RunContext,
): Promise<Subject> {
  const { note } = context;
  const { redis, scribeCount: scribes, transport: wanted } = settings;
  const workload = workloadOf(settings);
  const joined = isJoined(settings);
  const verify = isVerified(settings);
  const prefix = joined ? `bench:${randomHex(8)}:` : 'bench:';
  const engine = engineOf(settings);
  const { maxBatchBytes, maxBatchesInFlight, ...writing } = engine;
  const journal = { parentDirectory, allowBuffered: settings.allowBuffered, writing, verify };
  const reads = readsOf(settings);
  if (reads !== undefined) {
    note('bench: filling the log that will be read');
    return journalReadSubject(journal, reads);
  }
  if (workload === 'journal') return journalSubject(journal);
  if (workload === 'log') return replicatedLogSubject({ ...settings, parentDirectory, scribes, engine }, verify);
  if (redis !== undefined) {
    // Measure a disk only if --dir is given, because we cannot tell which disk a running server uses.
    const system = { ...UNOBSERVED, hardware: () => localHardware(settings.dir ?? null) };
    const subject = await keyValueSubject({ ...splitAddress(redis), system, prefix, verify });
    note(`writing keys that begin with ${prefix}; they are removed afterwards`);
    return subject;
  }
  if (joined) {
    const { contacts, tls: certificates } = await reachCluster(settings);
    const cluster = await joinCluster(
      contacts,
      certificates,
      workload === 'synthetic' ? workload : 'set',
      allowedGrowth(settings),
      context.names,
    );
    if (workload === 'synthetic') {
      note('writing synthetic entries: no state machine sees them, and they stay in the log until its next snapshot');
      return syntheticSubject(cluster);
    }
    note(`writing keys that begin with ${prefix}; they are removed afterwards, but stay in the log`);
    return appendSubject({ cluster, mode: 'running cluster', prefix, verify });
  }
  const { shards } = settings;
  if (shards > 1)
    note(`the calls go to ${shards} shards; what the report says of the leader's threads is about the first`);
  if (workload === 'kv' && settings.mode === 'nodes')
    throw badOption('--mode nodes has no Redis port; use --workload set');
  const mode = modeOf(settings) === 'embedded' && (workload === 'kv' || shards > 1) ? 'client' : modeOf(settings);
  const cluster = await startOwnCluster({
    mode,
    machine: workload === 'append' ? COUNTER : undefined,
    parentDirectory,
    scribes,
    shards,
    basePort: settings.basePort,
    allowBuffered: settings.allowBuffered,
    transport: wanted,
    engine,
  });
  if (workload !== 'kv')
    return appendSubject({
      cluster,
      mode: shards > 1 ? `${mode}, ${shards} shards` : mode,
      prefix: workload === 'set' ? prefix : null,
      verify,
    });
  try {
    const { host, port } = splitAddress(cluster.local!.workers[0]!.redis);
    return await keyValueSubject({ host, port, system: cluster, prefix, verify, onClose: () => cluster.close() });
  } catch (error) {
    await cluster.close();
    throw error;
  }
}

/** Throws BAD_OPTION if options of different plans are mixed. */
function checkPlan(settings: BenchSettings): void {
  const { p99, sustain: minutes, seconds, verify } = settings;
  if (p99 !== undefined && (minutes !== undefined || isFixed(settings)))
    throw badOption('--p99 is for a search; it cannot be combined with --queue-depth, --rate or --sustain');
  if (minutes !== undefined && (stepsOf(settings).length > 1 || seconds !== undefined))
    throw badOption('--sustain runs a single load; it cannot be combined with a list of loads or --seconds');
  if (settings.rate !== undefined && settings.queueDepth.length > 1)
    throw badOption('with --rate, --queue-depth must be a single number: the most calls that may be unanswered');
  if (!isFixed(settings) && verify === 'always')
    throw badOption('--verify always requires --queue-depth or --rate: a search or --sustain writes too much data');
}

/** Checks the options before the benchmark starts, so that an invalid option does not waste a long measurement. */
async function check(settings: BenchSettings): Promise<void> {
  const { redis, verify } = settings;
  const workload = workloadOf(settings);
  const isRunning = namesCluster(settings);
  const flag = settings.cluster !== undefined ? '--cluster' : settings.peers.length > 0 ? '--peers' : '--workers';
  const { batch, blockSize } = settings;
  const shapesLoad = settings.workload !== 'auto' || [batch, blockSize].flat().length > 0;
  if (workload === 'machine' && (shapesLoad || verify === 'always'))
    throw badOption('--machine cannot be combined with --workload, --batch, --block-size or --verify always');
  if (redis !== undefined && workload !== 'kv') throw badOption('--redis requires --workload kv');
  if (isRunning && workload !== 'machine' && workload !== 'set' && workload !== 'synthetic')
    throw badOption(`${flag} requires --workload synthetic or set${workload === 'kv' ? '; for kv, use --redis' : ''}`);
  if (workload === 'synthetic' && !isRunning) throw badOption('--workload synthetic requires --peers or --cluster');
  if (verify === 'always' && isRunning)
    throw badOption('--verify always needs a temporary cluster: it reads the whole log of the scribes');
  if (settings.shards > 1 && (isRunning || (workload !== 'append' && workload !== 'set')))
    throw badOption('--shards needs a temporary cluster and --workload append or set');
  if (isRead(workload) && (blockSize.length > 1 || settings.sustain !== undefined || verify === 'always'))
    throw badOption(`--workload ${workload} takes one --block-size, and not --sustain or --verify always`);
  if (!isRead(workload) && settings.writePercent > 0)
    throw badOption('--write-percent requires --workload get or scan');
  if (workload === 'log' && !['auto', 'nodes'].includes(settings.mode))
    throw badOption('--workload log runs on nodes; leave out --mode');
  const [changed] = Object.keys(engineOf(settings)).filter(
    (name) => isJoined(settings) || isRead(workload) || (workload === 'journal' && name.startsWith('maxBatch')),
  );
  if (changed !== undefined)
    throw badOption(
      `--${dashed(changed)} has no effect on ${isJoined(settings) ? 'a running server' : `--workload ${workload}`}`,
    );
  checkPlan(settings);
  // Calls that only read have no size limit.
  if (!isRead(workload) || settings.writePercent > 0) checkCalls(settings);
  await checkWritable([settings.html, settings.out, settings.hlog]);
}

function checkCalls(settings: BenchSettings): void {
  const { verify } = settings;
  const workload = workloadOf(settings);
  for (const { batch, blockSize, queueDepth } of stepsOf(settings)) {
    if (verify === 'always' && workload === 'kv' && batch * queueDepth > KEYS)
      throw badOption(`--verify always with --workload kv requires --queue-depth times --batch to be at most ${KEYS}`);
    try {
      checkCommands(
        new Array<Uint8Array>(batch).fill(
          (['set', 'kv'].includes(workload) ? keyValueWorkload : appendWorkload)(blockSize)(0),
        ),
      );
    } catch (error) {
      throw isScriptoriumError(error) ? badOption(`--batch with --block-size: ${error.message}`) : error;
    }
  }
}

/** Runs the benchmark with the commands of the user's state machine (`--machine`) as the load. */
async function measureMachine(
  machine: UserMachine,
  settings: BenchSettings,
  parentDirectory: string,
  context: RunContext,
): Promise<BenchRun> {
  if (settings.sustain !== undefined && !machine.canSnapshot)
    throw badOption('--sustain needs a state machine with `snapshot`: without snapshots, its log would fill the disk');
  const running = namesCluster(settings) ? await reachCluster(settings) : null;
  const cluster = running
    ? await joinCluster(running.contacts, running.tls, machine, allowedGrowth(settings), context.names)
    : await startOwnCluster({
        ...settings,
        mode: modeOf(settings),
        engine: engineOf(settings),
        machine: machine.module,
        settingsOfMachine: machine.settings,
        parentDirectory,
        scribes: settings.scribeCount,
      });
  const subject = machineSubject(machine, cluster, running ? 'running cluster' : modeOf(settings), context.note);
  try {
    context.note('bench: what each command costs');
    const commands = await measureCommands(machine);
    const { errors } = subject;
    const countTimers = machine.isTyped ? await watchTimers(cluster.service, errors) : null;
    const plan = planOf({ ...settings, batch: [1], blockSize: [machine.meanBytes] });
    const run = await runPlan(subject, plan, { ...settings, ...context, workload: 'machine', others: [] });
    await countTimers?.().catch(({ message }: Error) => {
      context.note(`bench: the timers that threw could not be counted: ${message}`);
      run.isComplete = false;
    });
    return { ...run, machine: { commands, errors, refusedShare: subject.refusedShare() } };
  } finally {
    await subject.close();
  }
}

/** Opens other stores below `directory`, on which each load is repeated. */
type OpenOthers = (directory: string, context: RunContext) => AsyncIterable<Subject>;

/**
 * Runs the whole benchmark in this process, and returns its report. If the load runs on a host of a fleet,
 * measure-job.ts calls this function there.
 */
export async function measureAll(
  settings: BenchSettings,
  context: RunContext,
  openOthers?: OpenOthers,
): Promise<BenchRun> {
  const parentDirectory = settings.dir ?? defaultScratchParent();
  if (!isJoined(settings)) {
    await checkSpace(parentDirectory);
    for (const doubt of doubtsAboutPlace(parentDirectory)) context.note(`bench: ${doubt}`);
  }
  if (isOverview(settings))
    return await measureLayers({
      ...context,
      directory: parentDirectory,
      seconds: settings.seconds ?? 60,
      compressibility: settings.compressibility,
      open: (workload) => openSubject({ ...settings, workload }, parentDirectory, context),
    });
  const machine = await machineOf(settings);
  if (machine !== null) return await measureMachine(machine, settings, parentDirectory, context);
  const subject = await openSubject(settings, parentDirectory, context);
  const others: Subject[] = [];
  try {
    for await (const other of openOthers?.(parentDirectory, context) ?? []) others.push(other);
    return await runPlan(subject, planOf(settings), {
      ...settings,
      ...context,
      workload: workloadOf(settings),
      others,
    });
  } finally {
    // If the system has failed under load, the cleanup fails too. Catch that error, so that the report is not lost.
    await allEnded([subject, ...others].map((opened) => opened.close())).catch((error: Error) =>
      context.note(`the cleanup failed, so some of the benchmark's data may remain: ${error.message}`),
    );
  }
}

async function writeReports(run: BenchRun, { details, html, out, hlog }: BenchSettings): Promise<void> {
  await showPage(runPage(run), { details, html });
  if (out !== undefined) await making(out, writeFile(out, `${JSON.stringify(run, null, 2)}\n`));
  if (hlog !== undefined) await making(hlog, writeFile(hlog, intervalLogOf(run)));
}

/** Checks the options, measures, writes the reports, and returns the exit code. */
export async function runBench(settings: BenchSettings, openOthers?: OpenOthers): Promise<number> {
  await check(settings);
  const signal = stopSignalOfMeasurement([settings.html, settings.out, settings.hlog]);
  const run = await measureWhereAsked('bench', settings, signal, (given, context) =>
    measureAll(given, context, openOthers),
  );
  await writeReports(run, settings);
  if (signal.aborted) return EXIT.failed;
  return failureOf(run) === null ? EXIT.done : EXIT.foundWrong;
}

export const bench = defineCommand({
  name: 'bench',
  examples: [
    '--dir /mnt/nvme --html bench.html',
    '--workload log --p99 10ms',
    '--cluster fleet/cluster.json --out vms.json',
    '--machine ledger.ts',
    '--sustain 30',
    '--queue-depth 1,64,512',
  ],
  options,
  groups: GROUPS,
  run: (settings) => runBench(settings),
});
