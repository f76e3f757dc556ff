/** `bench`: finds how fast a system is, and what limits it. Uses a running system or starts a temporary cluster. */

import { access, constants, stat, statfs, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { dirname } from 'node:path';
import { allEnded } from '../../../base/concurrency.ts';
import { isScriptoriumError, ScriptoriumError } from '../../../base/errors.ts';
import { randomHex } from '../../../base/random.ts';
import { MAX_ENTRY_BYTES, MAX_SCRIBES } from '../../../core/limits.ts';
import { splitAddress } from '../../../net/address.ts';
import { checkCommands } from '../../../node/client/commands.ts';
import { freeBytes } from '../../../storage/device.ts';
import { making } from '../../../storage/file-errors.ts';
import { intervalLogOf } from '../../../tools/bench/interval-log.ts';
import { boundedCalls, curves, LARGE, takesLarge } from '../../../tools/bench/plans/curves.ts';
import { sustain } from '../../../tools/bench/plans/sustain.ts';
import type { WorkloadName } from '../../../tools/bench/report.ts';
import { type BenchRun, fixedLoads, type Plan, runPlan, type Step } from '../../../tools/bench/run.ts';
import { runPageOf } from '../../../tools/bench/run-page.ts';
import { appendSubject } from '../../../tools/bench/subjects/append.ts';
import { journalSubject } from '../../../tools/bench/subjects/journal.ts';
import { keyValueSubject, UNOBSERVED } from '../../../tools/bench/subjects/kv.ts';
import { OTHERS, type Other, openOther } from '../../../tools/bench/subjects/others.ts';
import { Unavailable } from '../../../tools/bench/subjects/store.ts';
import { syntheticSubject } from '../../../tools/bench/subjects/synthetic.ts';
import { verdictOf } from '../../../tools/bench/summary.ts';
import { COUNTER, joinCluster, startOwnCluster } from '../../../tools/bench/target-cluster.ts';
import { localHardware } from '../../../tools/load/hardware.ts';
import type { Subject } from '../../../tools/load/subject.ts';
import { KEYS, keyValueWorkload } from '../../../tools/load/workload.ts';
import type { UserMachine } from '../../../tools/machine/calls.ts';
import { measureCommands } from '../../../tools/machine/costs.ts';
import { machineSubject } from '../../../tools/machine/target.ts';
import { parseGoal } from '../../../tools/tune/goal.ts';
import { describeRun } from '../../bench-table.ts';
import { defineCommand, EXIT } from '../../command.ts';
import { abortOnStopSignal } from '../../lifetime.ts';
import { reachCluster } from '../../options/cluster-contacts.ts';
import {
  address,
  addresses,
  badOption,
  choice,
  directoryPath,
  filePath,
  integer,
  integers,
  list,
  outputPath,
  type Settings,
  share,
  text,
  toggle,
} from '../../options/options.ts';
import { allowBuffered, tls, transport } from '../../options/shared.ts';
import { print } from '../../output.ts';
import { allowLogGrowth, loadOn, measureWhereAsked, type RunContext } from './load-host.ts';
import { machineOf, machineOptions } from './machine-options.ts';

export const basePort = integer({
  description: 'Base port of an own cluster.',
  defaultValue: 7300,
  minimum: 1,
  maximum: 65_300,
  unit: 'port',
});

const p99Of = (time = '50ms'): number | undefined => parseGoal(`p99<${time}`)?.belowMicros;

const options = {
  p99: text({ placeholder: 'time', rule: 'a time like 5ms or 800us', test: (time) => p99Of(time) !== undefined })({
    description: 'Find the highest rate at which 99 % of the calls are answered within this time; without it 50ms.',
  }),
  sustain: text({ placeholder: 'minutes', rule: 'from 0.1 to 1440 minutes', test: (it) => +it >= 0.1 && +it <= 1440 })({
    description: "Instead, keep one heavy load up for so long, and find where a disk's burst credit or cache is spent.",
  }),
  workload: choice({
    description:
      'append: commands that are only counted; synthetic: entries that no state machine sees; set: commands to the key-value store; kv: SET through the Redis protocol; journal: the log alone; auto: append, but synthetic load for a running cluster, and set with --against.',
    defaultValue: 'auto',
    choices: ['auto', 'append', 'synthetic', 'set', 'kv', 'journal'],
  }),
  ...machineOptions,
  cluster: filePath({
    description: 'Cluster file: measure this running cluster; without it a cluster is made and removed.',
  }),
  workers: addresses({ description: 'Workers of a running cluster, where there is no cluster file.' }),
  tls,
  loadOn,
  allowLogGrowth,
  redis: address({ description: 'For kv: a running worker or Redis to measure.' }),
  against: list({
    placeholder: 'store',
    rule: `one of ${OTHERS.join(', ')}`,
    test: (name) => OTHERS.some((other) => other === name),
  })({ description: `Measure other stores in turn with this one: ${OTHERS.join(', ')}.` }),
  mode: choice({
    description: 'Where the worker of an own cluster runs: in this process, or apart with this process its client.',
    defaultValue: 'embedded',
    choices: ['embedded', 'client'],
  }),
  outstanding: integers({
    description:
      'Instead, measure so many calls in flight; several numbers are measured in turn, as for the next two options.',
    minimum: 1,
    maximum: 100_000,
  }),
  batch: integers({
    description: 'Commands per call; without it 1, and for the highest rate also 32.',
    minimum: 1,
    maximum: 10_000,
  }),
  valueBytes: integers({
    description: 'Size of each value written; without it 256, and with --sustain 65536.',
    minimum: 16,
    maximum: MAX_ENTRY_BYTES - 1024,
    unit: 'bytes',
  }),
  entropy: share({ description: 'Share of random bytes in each value.', defaultValue: 1 }),
  rate: integer({
    description: 'Instead, measure so many writes due each second, however long the answers take.',
    minimum: 1,
    maximum: 10_000_000,
  }),
  seconds: integer({
    description:
      'About how long the whole search takes, without it 120; or how long each given load does, without it 10.',
    minimum: 1,
    maximum: 86_400,
    unit: 'seconds',
  }),
  warmupSeconds: integer({
    description: 'The longest warm-up of a given load; it ends when the throughput is steady.',
    defaultValue: 3,
    minimum: 0,
    maximum: 3600,
    unit: 'seconds',
  }),
  reader: toggle({ description: 'Also measure how long a write takes to reach a reader that follows the log.' }),
  verify: choice({
    description:
      'Read everything back at the end; auto: what this command has started, after at most a minute of given loads.',
    defaultValue: 'auto',
    choices: ['auto', 'always', 'never'],
  }),
  dir: directoryPath({
    description:
      'The disk that is measured, and where an own cluster is put; without it the temporary directory, if that is a disk.',
  }),
  scribeCount: integer({
    description: 'Number of scribes of an own cluster.',
    defaultValue: 3,
    minimum: 1,
    maximum: MAX_SCRIBES,
  }),
  basePort,
  transport,
  allowBuffered,
  html: filePath({ description: 'Write a page with charts and results to this file.' }),
  out: outputPath({ description: 'Write the report to this file, as JSON for programs and `bench compare`.' }),
  hlog: filePath({ description: 'Write a HdrHistogram log to this file, with a histogram per second.' }),
};

type BenchSettings = Settings<typeof options>;

const TMPFS = 0x01021994;

/** Directory for temporary clusters: `tmpdir()`, or the current directory if `tmpdir()` is in memory (tmpfs). */
export const defaultDiskDirectory = async (): Promise<string> =>
  (await statfs(tmpdir())).type === TMPFS ? process.cwd() : tmpdir();

/** The logs and snapshots of three scribes take two thirds of this. Other programs may need the last of a disk. */
const NEEDED_GIB = 3;

export async function checkSpace(directory: string): Promise<void> {
  const free = await freeBytes(directory); // if it is unknown, whoever makes the files says best what is wrong
  if (free === null || free >= NEEDED_GIB * 2 ** 30) return;
  throw new ScriptoriumError(
    'NO_SPACE',
    `${directory} has less than ${NEEDED_GIB} GiB free: nothing was measured; give another --dir`,
  );
}

/** Whether the user has chosen the loads, or asks for what only goes with a few fixed ones. */
const isFixed = ({ outstanding, rate, against, reader, sustain: minutes }: BenchSettings): boolean =>
  minutes === undefined && (outstanding.length > 0 || rate !== undefined || against.length > 0 || reader);

/** A search or a sustained load would fill the disks of a cluster that takes no snapshots. */
const allowedGrowth = (settings: BenchSettings) => settings.allowLogGrowth && (isFixed(settings) || 'of the archive');

/** Of a search, only the sizes of its calls count. */
function stepsOf(settings: BenchSettings): Step[] {
  const { rate = null, warmupSeconds, sustain: minutes } = settings;
  const defaults = { outstanding: [rate === null ? 512 : 16_384], batch: [1], valueBytes: [256] };
  if (minutes !== undefined && takesLarge(workloadOf(settings)) && settings.valueBytes.length === 0)
    Object.assign(defaults, { outstanding: [LARGE.outstanding], valueBytes: [LARGE.valueBytes] });
  else if (isFixed(settings) && rate === null) defaults.outstanding.unshift(1);
  else if (minutes === undefined && rate === null && Math.max(...settings.valueBytes) <= 4096) defaults.batch.push(32);
  const all = (name: keyof typeof defaults): number[] => [
    ...new Set(settings[name].length > 0 ? settings[name] : defaults[name]),
  ];
  const seconds = minutes === undefined ? (settings.seconds ?? 10) : Math.round(60 * Number(minutes));
  return all('valueBytes').flatMap((valueBytes) =>
    all('batch').flatMap((batch) =>
      all('outstanding').map((wanted) => {
        // Each caller has memory of its own, so the default number of them could take all there is.
        const outstanding = settings.outstanding.length > 0 ? wanted : boundedCalls({ batch, valueBytes }, wanted);
        return { outstanding, batch, valueBytes, rate, seconds, warmupSeconds };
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

const namesCluster = ({ cluster, workers }: BenchSettings): boolean => cluster !== undefined || workers.length > 0;

/** A running cluster may have any state machine, and a comparison is fair only if all stores keep what they are sent. */
function workloadOf(settings: BenchSettings): WorkloadName {
  if (settings.machine !== undefined) return 'machine';
  if (settings.workload !== 'auto') return settings.workload;
  if (settings.against.length > 0) return 'set';
  return namesCluster(settings) ? 'synthetic' : 'append';
}

/** Whether the load runs on a system of somebody else. */
const isJoined = (settings: BenchSettings): boolean => namesCluster(settings) || settings.redis !== undefined;

/** Reading back is cheap while the log is short. It is impossible for entries in the log of somebody else. */
function isVerified(settings: BenchSettings): boolean {
  const { verify, seconds = 10, warmupSeconds, workload } = settings;
  if (verify !== 'auto') return verify === 'always';
  if (!isFixed(settings)) return false;
  return workload === 'kv' || (!isJoined(settings) && stepsOf(settings).length * (seconds + warmupSeconds) <= 60);
}

async function openSubject(settings: BenchSettings, parentDirectory: string, context: RunContext): Promise<Subject> {
  const { note } = context;
  const { redis, scribeCount: scribes, transport: wanted } = settings;
  const workload = workloadOf(settings);
  const joined = isJoined(settings);
  const verify = isVerified(settings);
  const prefix = joined ? `bench:${randomHex(8)}:` : 'bench:';
  if (workload === 'journal') return journalSubject({ parentDirectory, allowBuffered: settings.allowBuffered, verify });
  if (redis !== undefined) {
    // The disk of a Redis that somebody else runs is known only if it is named.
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
  const mode = workload === 'kv' ? 'client' : settings.mode;
  const cluster = await startOwnCluster({
    mode,
    machine: workload === 'append' ? COUNTER : undefined,
    parentDirectory,
    scribes,
    basePort: settings.basePort,
    allowBuffered: settings.allowBuffered,
    transport: wanted,
  });
  if (workload !== 'kv') return appendSubject({ cluster, mode, prefix: workload === 'set' ? prefix : null, verify });
  try {
    const { host, port } = splitAddress(cluster.local!.workers[0]!.redis);
    return await keyValueSubject({ host, port, system: cluster, prefix, verify, onClose: () => cluster.close() });
  } catch (error) {
    await cluster.close();
    throw error;
  }
}

/** Opens the other stores. One that is not installed is named and left out. */
async function openOthers(names: readonly string[], parentDirectory: string, { note }: RunContext): Promise<Subject[]> {
  const others: Subject[] = [];
  for (const name of new Set(names)) {
    try {
      others.push(await openOther(name as Other, parentDirectory));
    } catch (error) {
      if (!(error instanceof Unavailable) && !isScriptoriumError(error)) {
        await Promise.allSettled(others.map((other) => other.close()));
        throw error;
      }
      note(`${name} is not measured: ${error.message}`);
    }
  }
  return others;
}

function checkPlan(settings: BenchSettings): void {
  const { p99, sustain: minutes, seconds, against, reader, verify } = settings;
  if (p99 !== undefined && (minutes !== undefined || isFixed(settings)))
    throw badOption(
      '--p99 is for the search: it goes with none of --outstanding, --rate, --against, --reader, --sustain',
    );
  if (minutes !== undefined && (stepsOf(settings).length > 1 || seconds !== undefined || against.length > 0 || reader))
    throw badOption('--sustain keeps one load up: it goes with no list of loads, --seconds, --against or --reader');
  if (settings.rate !== undefined && settings.outstanding.length > 1)
    throw badOption('--rate takes one --outstanding: the most calls that may be in flight');
  if (!isFixed(settings) && verify === 'always')
    throw badOption('--verify always needs --outstanding or --rate: a search or --sustain writes too much');
}

/** Checks the options before the benchmark starts, so that an invalid option does not waste a long measurement. */
async function check(settings: BenchSettings): Promise<void> {
  const { redis, verify } = settings;
  const workload = workloadOf(settings);
  const isRunning = namesCluster(settings);
  const flag = settings.cluster === undefined ? '--workers' : '--cluster';
  const { against, batch, valueBytes, reader } = settings;
  const shapesLoad = settings.workload !== 'auto' || [against, batch, valueBytes].flat().length > 0;
  if (workload === 'machine' && (shapesLoad || reader || verify === 'always'))
    throw badOption(
      '--machine goes with none of --workload, --against, --batch, --value-bytes, --reader, --verify always',
    );
  if (redis !== undefined && workload !== 'kv') throw badOption('--redis goes with --workload kv');
  if (isRunning && workload !== 'machine' && workload !== 'set' && workload !== 'synthetic')
    throw badOption(`${flag} goes with --workload synthetic or set${workload === 'kv' ? '; for kv give --redis' : ''}`);
  if (workload === 'synthetic' && !isRunning) throw badOption('--workload synthetic goes with --cluster');
  if (settings.reader && (workload === 'kv' || isRunning))
    throw badOption('--reader needs a log of its own: it goes neither with --workload kv nor with a running cluster');
  if (verify === 'always' && isRunning)
    throw badOption('--verify always needs an own cluster: it reads the whole log of the scribes');
  checkPlan(settings);
  for (const { batch, valueBytes, outstanding } of stepsOf(settings)) {
    if (verify === 'always' && workload === 'kv' && batch * outstanding > KEYS)
      throw badOption(`--verify always with --workload kv needs at most ${KEYS} commands in flight`);
    try {
      checkCommands(new Array<Uint8Array>(batch).fill(keyValueWorkload(valueBytes)(0)));
    } catch (error) {
      throw isScriptoriumError(error) ? badOption(`--batch with --value-bytes: ${error.message}`) : error;
    }
  }
  await checkWritable([settings.html, settings.out, settings.hlog]);
}

/** Rejects if one of the files that are named could not be written after a measurement. */
export async function checkWritable(files: readonly (string | undefined)[]): Promise<void> {
  for (const file of files.filter((it) => it !== undefined)) {
    const found = await stat(file).catch(() => null);
    if (found?.isDirectory()) throw badOption(`${file} is a directory: name a file for the report`);
    await making(file, access(found === null ? dirname(file) : file, constants.W_OK));
  }
}

async function measureMachine(
  machine: UserMachine,
  settings: BenchSettings,
  parentDirectory: string,
  context: RunContext,
): Promise<BenchRun> {
  if (settings.sustain !== undefined && !machine.canSnapshot)
    throw badOption('--sustain needs a state machine with `snapshot`: without, its log would fill the disk');
  const running = namesCluster(settings) ? await reachCluster(settings) : null;
  const cluster = running
    ? await joinCluster(running.contacts, running.tls, machine, allowedGrowth(settings), context.names)
    : await startOwnCluster({
        ...settings,
        machine: machine.module,
        settingsOfMachine: machine.settings,
        parentDirectory,
        scribes: settings.scribeCount,
      });
  const subject = machineSubject(machine, cluster, running ? 'running cluster' : settings.mode);
  try {
    context.note('bench: what each command costs');
    const commands = await measureCommands(machine);
    const plan = planOf({ ...settings, batch: [1], valueBytes: [machine.meanBytes] });
    const run = await runPlan(subject, plan, { ...settings, ...context, workload: 'machine', others: [] });
    const { refused, answered } = subject.target().counts;
    return { ...run, machine: { commands, refusedShare: refused / Math.max(1, answered) } };
  } finally {
    await subject.close();
  }
}

export async function measureAll(settings: BenchSettings, context: RunContext): Promise<BenchRun> {
  const parentDirectory = settings.dir ?? (await defaultDiskDirectory());
  if (!isFixed(settings) && !isJoined(settings)) await checkSpace(parentDirectory);
  const machine = await machineOf(settings);
  if (machine !== null) return await measureMachine(machine, settings, parentDirectory, context);
  const subject = await openSubject(settings, parentDirectory, context);
  let others: Subject[] = [];
  try {
    others = await openOthers(settings.against, parentDirectory, context);
    return await runPlan(subject, planOf(settings), {
      ...settings,
      ...context,
      workload: workloadOf(settings),
      others,
    });
  } finally {
    // A system that has failed under the load cannot remove it either, and that is when its report matters.
    await allEnded([subject, ...others].map((one) => one.close())).catch((error: Error) =>
      context.note(`what was written may not have been removed: ${error.message}`),
    );
  }
}

async function writeReports(run: BenchRun, { html, out, hlog }: BenchSettings): Promise<void> {
  if (html !== undefined) await making(html, writeFile(html, runPageOf(run)));
  if (out !== undefined) await making(out, writeFile(out, `${JSON.stringify(run, null, 2)}\n`));
  if (hlog !== undefined) await making(hlog, writeFile(hlog, intervalLogOf(run)));
}

export const bench = defineCommand({
  name: 'bench',
  examples: [
    '--p99 10ms --html bench.html',
    '--cluster fleet/cluster.json --out vms.json',
    '--machine ledger.ts',
    '--sustain 30',
    '--outstanding 1,64,512',
  ],
  options,
  async run(settings) {
    await check(settings);
    const signal = abortOnStopSignal();
    const run = await measureWhereAsked('bench', settings, signal, measureAll);
    print(describeRun(run));
    await writeReports(run, settings);
    if (signal.aborted) return EXIT.failed;
    return verdictOf(run).health === 'good' ? EXIT.done : EXIT.foundWrong;
  },
});
