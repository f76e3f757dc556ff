/** `bench`: measures writes, compared with the disk alone. Uses a running system or starts a temporary cluster. */

import { access, constants, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { dirname } from 'node:path';
import { allEnded } from '../../../base/concurrency.ts';
import { isScriptoriumError } from '../../../base/errors.ts';
import { randomHex } from '../../../base/random.ts';
import { MAX_ENTRY_BYTES, MAX_SCRIBES } from '../../../core/limits.ts';
import { splitAddress } from '../../../net/address.ts';
import { checkCommands } from '../../../node/client/commands.ts';
import { making } from '../../../storage/file-errors.ts';
import { fileSystemOf } from '../../../tools/bench/environment.ts';
import { isComplete } from '../../../tools/bench/findings.ts';
import { type HostProfile, hostProfiler } from '../../../tools/bench/hosts/profile.ts';
import { intervalLogOf } from '../../../tools/bench/interval-log.ts';
import { failedCalls, type WorkloadName } from '../../../tools/bench/report.ts';
import { type BenchRun, runSteps, type Step } from '../../../tools/bench/run.ts';
import { runPageOf } from '../../../tools/bench/run-page.ts';
import { appendSubject } from '../../../tools/bench/subjects/append.ts';
import { journalSubject } from '../../../tools/bench/subjects/journal.ts';
import { keyValueSubject, UNOBSERVED } from '../../../tools/bench/subjects/kv.ts';
import { OTHERS, type Other, openOther } from '../../../tools/bench/subjects/others.ts';
import { Unavailable } from '../../../tools/bench/subjects/store.ts';
import { syntheticSubject } from '../../../tools/bench/subjects/synthetic.ts';
import { COUNTER, joinCluster, startOwnCluster } from '../../../tools/bench/target-cluster.ts';
import type { Subject } from '../../../tools/load/subject.ts';
import { KEYS, keyValueWorkload } from '../../../tools/load/workload.ts';
import { describeRun } from '../../bench-table.ts';
import { defineCommand, EXIT } from '../../command.ts';
import { abortedWhenToldToStop } from '../../lifetime.ts';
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
  toggle,
} from '../../options/options.ts';
import { allowBuffered, tls, transport } from '../../options/shared.ts';
import { formatCount, formatMicros, print } from '../../output.ts';
import { allowLogGrowth, loadOn, measureWhereAsked, type RunContext } from './load-host.ts';

export const basePort = integer({
  description: 'Base port of an own cluster.',
  defaultValue: 7300,
  minimum: 1,
  maximum: 65_300,
  unit: 'port',
});

const options = {
  workload: choice({
    description:
      'append: commands that are only counted; synthetic: entries that no state machine sees; set: commands to the key-value store; kv: SET through the Redis protocol; journal: the log alone; auto: append, but synthetic load for a running cluster, and set with --against.',
    defaultValue: 'auto',
    choices: ['auto', 'append', 'synthetic', 'set', 'kv', 'journal'],
  }),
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
    description: 'Calls in flight at any time; several numbers are measured in turn, as for the next two options.',
    defaultValue: [1, 512],
    minimum: 1,
    maximum: 100_000,
  }),
  batch: integers({ description: 'Commands per call.', defaultValue: [1], minimum: 1, maximum: 10_000 }),
  valueBytes: integers({
    description: 'Size of each value written.',
    defaultValue: [256],
    minimum: 16,
    maximum: MAX_ENTRY_BYTES - 1024,
    unit: 'bytes',
  }),
  entropy: share({ description: 'Share of random bytes in each value.', defaultValue: 1 }),
  rate: integer({
    description: 'Writes due each second, however long the answers take; without it every caller waits for its answer.',
    minimum: 1,
    maximum: 10_000_000,
  }),
  seconds: integer({
    description: 'How long to measure each load.',
    defaultValue: 10,
    minimum: 1,
    maximum: 86_400,
    unit: 'seconds',
  }),
  warmupSeconds: integer({
    description: 'The longest load before measuring; it ends when the throughput is steady.',
    defaultValue: 3,
    minimum: 0,
    maximum: 3600,
    unit: 'seconds',
  }),
  reader: toggle({ description: 'Also measure how long a write takes to reach a reader that follows the log.' }),
  verify: choice({
    description:
      'Read everything back at the end; auto: what this command has started, after at most a minute of load.',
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
  html: filePath({ description: 'Write a page with charts and findings to this file.' }),
  out: outputPath({ description: 'Write the report to this file, as JSON for programs and `bench compare`.' }),
  hlog: filePath({ description: 'Write a HdrHistogram log to this file, with a histogram per second.' }),
};

type BenchSettings = Settings<typeof options>;

/** Directory for temporary clusters: `tmpdir()`, or the current directory if `tmpdir()` is in memory (tmpfs). */
export const defaultDiskDirectory = async (): Promise<string> =>
  (await fileSystemOf(tmpdir())) === 'tmpfs' ? process.cwd() : tmpdir();

const stepsOf = ({ outstanding, batch, valueBytes }: BenchSettings): Step[] =>
  valueBytes.flatMap((bytes) =>
    batch.flatMap((entries) => outstanding.map((calls) => ({ outstanding: calls, batch: entries, valueBytes: bytes }))),
  );

const namesCluster = ({ cluster, workers }: BenchSettings): boolean => cluster !== undefined || workers.length > 0;

/** A running cluster may have any state machine, and a comparison is fair only if all stores keep what they are sent. */
function workloadOf(settings: BenchSettings): WorkloadName {
  if (settings.workload !== 'auto') return settings.workload;
  if (settings.against.length > 0) return 'set';
  return namesCluster(settings) ? 'synthetic' : 'append';
}

/** Whether the load runs on a system of somebody else. */
const isJoined = (settings: BenchSettings): boolean => namesCluster(settings) || settings.redis !== undefined;

/** Reading back is cheap while the log is short. It is impossible for entries in the log of somebody else. */
function isVerified(settings: BenchSettings): boolean {
  const { verify, seconds, warmupSeconds, workload } = settings;
  if (verify !== 'auto') return verify === 'always';
  return workload === 'kv' || (!isJoined(settings) && stepsOf(settings).length * (seconds + warmupSeconds) <= 60);
}

type WithHosts = Subject & { readonly profileHosts?: () => Promise<HostProfile> };

async function openSubject(settings: BenchSettings, parentDirectory: string, context: RunContext): Promise<WithHosts> {
  const { note } = context;
  const { redis, scribeCount: scribes, transport: wanted } = settings;
  const workload = workloadOf(settings);
  const joined = isJoined(settings);
  const verify = isVerified(settings);
  const prefix = joined ? `bench:${randomHex(8)}:` : 'bench:';
  if (workload === 'journal') return journalSubject({ parentDirectory, allowBuffered: settings.allowBuffered, verify });
  if (redis !== undefined) {
    const subject = await keyValueSubject({ ...splitAddress(redis), system: UNOBSERVED, prefix, verify });
    note(`writing keys that begin with ${prefix}; they are removed afterwards`);
    return subject;
  }
  if (joined) {
    const { contacts, tls: certificates } = await reachCluster(settings);
    const cluster = await joinCluster(
      contacts,
      certificates,
      workload === 'synthetic' ? workload : 'set',
      settings.allowLogGrowth,
    );
    const profileHosts = hostProfiler(contacts, context);
    if (workload === 'synthetic') {
      note('writing synthetic entries: no state machine sees them, and they stay in the log until its next snapshot');
      return { ...syntheticSubject(cluster), profileHosts };
    }
    note(`writing keys that begin with ${prefix}; they are removed afterwards, but stay in the log`);
    return { ...appendSubject({ cluster, mode: 'running cluster', prefix, verify }), profileHosts };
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

/** Checks the options before the benchmark starts, so that an invalid option does not waste a long measurement. */
async function check(settings: BenchSettings): Promise<void> {
  const { redis, verify } = settings;
  const workload = workloadOf(settings);
  const isRunning = namesCluster(settings);
  const flag = settings.cluster === undefined ? '--workers' : '--cluster';
  if (redis !== undefined && workload !== 'kv') throw badOption('--redis goes with --workload kv');
  if (isRunning && workload !== 'set' && workload !== 'synthetic')
    throw badOption(`${flag} goes with --workload synthetic or set${workload === 'kv' ? '; for kv give --redis' : ''}`);
  if (workload === 'synthetic' && !isRunning) throw badOption('--workload synthetic goes with --cluster');
  if (settings.reader && (workload === 'kv' || isRunning))
    throw badOption('--reader needs a log of its own: it goes neither with --workload kv nor with a running cluster');
  if (verify === 'always' && isRunning)
    throw badOption('--verify always needs an own cluster: it reads the whole log of the scribes');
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
  for (const file of files) if (file !== undefined) await making(file, access(dirname(file), constants.W_OK));
}

export async function measureAll(settings: BenchSettings, context: RunContext): Promise<BenchRun> {
  const { signal, note, progress } = context;
  const parentDirectory = settings.dir ?? (await defaultDiskDirectory());
  const steps = stepsOf(settings);
  const subject = await openSubject(settings, parentDirectory, context);
  let others: Subject[] = [];
  try {
    others = await openOthers(settings.against, parentDirectory, context);
    return await runSteps(subject, {
      ...settings,
      workload: workloadOf(settings),
      others,
      profileHosts: subject.profileHosts,
      steps,
      rate: settings.rate ?? null,
      // The disk of a system that somebody else runs is known only if it is named.
      diskDirectory: isJoined(settings) ? (settings.dir ?? null) : parentDirectory,
      signal,
      onStep({ outstanding, batch, valueBytes }, number, mode) {
        note(
          `bench ${number}/${steps.length}: ${mode}, ${outstanding} outstanding, ${batch} per call, ${valueBytes} bytes each`,
        );
      },
      onProgress: ({ lastSecond, failed }, second) =>
        progress(
          `${second}/${settings.seconds} s  ${formatCount(lastSecond?.acknowledged ?? 0)}/s  p50 ${formatMicros(lastSecond?.p50Micros ?? 0)}  p99 ${formatMicros(lastSecond?.p99Micros ?? 0)}  errors ${failed}`,
        ),
    });
  } finally {
    await allEnded([subject, ...others].map((one) => one.close()));
  }
}

async function writeReports(run: BenchRun, { html, out, hlog }: BenchSettings): Promise<void> {
  if (html !== undefined) await making(html, writeFile(html, runPageOf(run)));
  if (out !== undefined) await making(out, writeFile(out, `${JSON.stringify(run, null, 2)}\n`));
  if (hlog !== undefined) await making(hlog, writeFile(hlog, intervalLogOf(run)));
}

export const bench = defineCommand({
  name: 'bench',
  examples: ['--outstanding 1,64,512 --html bench.html', '--cluster fleet/cluster.json --out before.json'],
  options,
  async run(settings) {
    await check(settings);
    const signal = abortedWhenToldToStop();
    const run = await measureWhereAsked('bench', settings, signal, measureAll);
    print(describeRun(run));
    await writeReports(run, settings);
    if (signal.aborted) return EXIT.failed;
    const isSound = run.steps.every(({ result }) => failedCalls(result) === 0 && result.acknowledged > 0);
    return isSound && (run.readBack === null || isComplete(run.readBack)) ? EXIT.done : EXIT.foundWrong;
  },
});
