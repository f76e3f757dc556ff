/**
 * `tune`: finds the batch size and the queue depth that give the highest rate within a latency, and confirms that answer.
 * It measures a `DurableLog`, a temporary cluster or a running cluster. The search itself is in src/tools/tune.
 */

import { writeFile } from 'node:fs/promises';
import { type ErrorCode, isScriptoriumError, ScriptoriumError } from '../../../base/errors.ts';
import { MAX_ENTRY_BYTES } from '../../../core/limits.ts';
import { making } from '../../../storage/file-errors.ts';
import { journalSubject } from '../../../tools/bench/subjects/journal.ts';
import { replicatedLogSubject } from '../../../tools/bench/subjects/replicated-log.ts';
import { syntheticSubject } from '../../../tools/bench/subjects/synthetic.ts';
import { joinCluster, startOwnCluster } from '../../../tools/bench/target-cluster.ts';
import { defaultScratchParent } from '../../../tools/cluster/scratch.ts';
import { doubtsAboutPlace } from '../../../tools/load/hardware.ts';
import { checkSpace } from '../../../tools/load/space.ts';
import type { UserMachine } from '../../../tools/machine/calls.ts';
import { machineSubject } from '../../../tools/machine/target.ts';
import { type Goal, MAX_THROUGHPUT, parseGoal } from '../../../tools/tune/goal.ts';
import { tunePage } from '../../../tools/tune/page.ts';
import { type Tunable, type TuneReport, Tuning, verdictOf } from '../../../tools/tune/tune.ts';
import { defineCommand, EXIT } from '../../command.ts';
import { stopSignalOfMeasurement } from '../../lifetime.ts';
import { reachCluster } from '../../options/cluster-contacts.ts';
import { badOption, integer, type Option, outputPath, refuse, type Settings, toggle } from '../../options/options.ts';
import { allowBuffered } from '../../options/server-options.ts';
import { clusterOptions, isClusterGiven } from '../../options/shared.ts';
import { basePort } from './bench.ts';
import { allowLogGrowth, loadOn, measureWhereAsked, type RunContext } from './load-host.ts';
import { BLOCK_SIZE, loadOptions } from './load-options.ts';
import { machineOf, machineOptions } from './machine-options.ts';
import { checkWritable, PAGE_OPTIONS, showPage } from './reporter.ts';

const target: Option<Goal> = {
  kind: 'single',
  placeholder: 'goal',
  description:
    "What to tune for: the highest throughput within a latency limit, such as 'p99<2ms', " +
    `or ${MAX_THROUGHPUT} (default).`,
  defaultValue: null,
  parse: (given) => {
    const goal = typeof given === 'string' ? parseGoal(given) : undefined;
    return goal === undefined
      ? refuse(given, `${MAX_THROUGHPUT}, or p50, p90, p99 or p99.9 with a time, like p99<2ms`)
      : goal;
  },
};

const options = {
  dir: loadOptions.dir,
  journal: toggle({ description: 'Tune a DurableLog, instead of a ReplicatedLog on three nodes.' }),
  target,
  blockSize: integer({ ...BLOCK_SIZE, defaultValue: 256, maximum: MAX_ENTRY_BYTES }),
  batch: integer({
    description: 'Try only this number of records per call. Give 1 if your records arrive one by one.',
    minimum: 1,
    maximum: 10_000,
  }),
  compressibility: loadOptions.compressibility,
  seconds: integer({
    description: 'Approximate duration. If the first answer is not confirmed, the run takes longer.',
    defaultValue: 120,
    minimum: 3,
    maximum: 86_400,
    unit: 'seconds',
  }),
  ...machineOptions,
  ...clusterOptions,
  loadOn,
  allowLogGrowth,
  basePort,
  allowBuffered,
  ...PAGE_OPTIONS,
  out: outputPath({ description: 'Write the report to this file, as JSON.' }),
};

const EXIT_CODES = {
  confirmed: EXIT.done,
  missed: EXIT.foundWrong,
  'machine errors': EXIT.foundWrong,
  'cannot tell': EXIT.inconclusive,
};

type TuneSettings = Settings<typeof options>;

/** Starts the system that is to be tuned, or connects to it. */
async function openSubject(settings: TuneSettings, machine: UserMachine | null, context: RunContext): Promise<Tunable> {
  const workload = machine?.isTyped ? 'typed' : 'bytes';
  if (isClusterGiven(settings)) {
    const { contacts, tls } = await reachCluster({ ...settings, workers: [] });
    const cluster = await joinCluster(contacts, tls, machine ?? 'synthetic', settings.allowLogGrowth, context.names);
    if (machine === null) return { ...syntheticSubject(cluster), workload: 'synthetic' };
    return { ...machineSubject(machine, cluster, 'running cluster', context.note), workload };
  }
  if (machine?.canSnapshot === false && !settings.allowLogGrowth)
    throw badOption(
      '--machine takes no snapshots, so its log may fill the disk: pass --allow-log-growth to accept that',
    );
  const parentDirectory = settings.dir ?? defaultScratchParent();
  await checkSpace(parentDirectory);
  for (const doubt of doubtsAboutPlace(parentDirectory)) context.note(`tune: ${doubt}`);
  if (settings.journal)
    return { ...(await journalSubject({ ...settings, parentDirectory, verify: false })), workload: 'journal' };
  const own = { ...settings, parentDirectory, scribes: 3, transport: 'auto' } as const;
  if (machine === null) return { ...(await replicatedLogSubject(own)), workload: 'log' };
  const cluster = await startOwnCluster({
    ...own,
    mode: 'nodes',
    machine: machine.module,
    settingsOfMachine: machine.settings,
  });
  return { ...machineSubject(machine, cluster, 'nodes', context.note), workload };
}

interface Tuned {
  readonly report: TuneReport;
  /** The error that ended the measurement early, or null. It is a plain object because it may travel as JSON. */
  readonly failure: { readonly code: ErrorCode; readonly message: string } | null;
}

/** Runs the search in this process, and returns its report. On a fleet, measure-job.ts calls this on a host. */
export async function measureTuning(settings: TuneSettings, context: RunContext): Promise<Tuned> {
  const { target: goal, seconds } = settings;
  const machine = await machineOf(settings);
  const blockSize = machine?.meanBytes ?? settings.blockSize;
  const { signal, note, progress: onProgress } = context;
  const subject = await openSubject(settings, machine, context);
  const failures: unknown[] = [];
  try {
    const what = isClusterGiven(settings) ? 'the cluster' : 'the disk and the processors';
    note(`tune: keeps ${what} busy for about ${seconds} s; press Ctrl-C for the results so far`);
    const onDoubt = (text: string): void => note(`tune: ${text}`);
    const onFailure = (error: unknown): number => failures.push(error);
    const report = await new Tuning({
      subject,
      goal,
      blockSize,
      batches: settings.batch === undefined ? undefined : [settings.batch],
      compressibility: settings.compressibility,
      seconds,
      signal,
      onProgress,
      onDoubt,
      onFailure,
    }).run();
    const [failure] = failures;
    if (failure === undefined) return { report, failure: null };
    if (!isScriptoriumError(failure)) throw failure;
    return { report, failure: { code: failure.code, message: failure.message } };
  } finally {
    await subject.close();
  }
}

export const tune = defineCommand({
  name: 'tune',
  examples: ["--dir /mnt/nvme --target 'p99<10ms'", "--journal --target 'p99<2ms' --html tune.html"],
  options,
  async run(settings) {
    const { out, html, journal, dir } = settings;
    if (isClusterGiven(settings) && (journal || dir !== undefined))
      throw badOption(
        '--journal and --dir cannot be combined with --peers or --cluster: a running cluster uses its own disks',
      );
    if (journal && settings.machine !== undefined)
      throw badOption('--journal has no state machine: leave out --machine');
    if (settings.machine !== undefined && (settings.batch ?? 1) > 1)
      throw badOption('--machine has one command per call: leave out --batch');
    await checkWritable([out, html]);
    const signal = stopSignalOfMeasurement([out, html]);
    const { report, failure } = await measureWhereAsked('tune', settings, signal, measureTuning);
    await showPage(tunePage(report), settings);
    if (out !== undefined) await making(out, writeFile(out, `${JSON.stringify(report, null, 2)}\n`));
    if (failure !== null) throw new ScriptoriumError(failure.code, failure.message);
    return signal.aborted ? EXIT.failed : EXIT_CODES[verdictOf(report)];
  },
});
