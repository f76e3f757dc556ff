/**
 * `tune`: searches for the queue depth, the commands per call and the server settings that give the best
 * throughput or latency. It measures a temporary cluster, a running cluster, or an embedded log.
 *
 * A server setting can be applied in three ways:
 * - `use`: temporarily, while the search measures it.
 * - `keep`: until the servers restart. `--apply` does this with the best setting.
 * - `store`: permanently, in the settings.toml of a fleet. `--apply` does this too if the cluster is a fleet.
 *
 * The search itself is in src/tools/tune.
 */

import { writeFile } from 'node:fs/promises';
import { type ErrorCode, isScriptoriumError, ScriptoriumError } from '../../../base/errors.ts';
import { making } from '../../../storage/file-errors.ts';
import { DEFAULT_BLOCK_LIMITS } from '../../../storage/journal-types.ts';
import { appendSubject } from '../../../tools/bench/subjects/append.ts';
import { journalSubject } from '../../../tools/bench/subjects/journal.ts';
import { syntheticSubject } from '../../../tools/bench/subjects/synthetic.ts';
import { COUNTER, joinCluster, startOwnCluster } from '../../../tools/bench/target-cluster.ts';
import { defaultScratchParent } from '../../../tools/cluster/scratch.ts';
import { Fleet } from '../../../tools/fleet/fleet.ts';
import { withOutcome } from '../../../tools/fleet/host.ts';
import type { UserMachine } from '../../../tools/machine/calls.ts';
import { machineSubject } from '../../../tools/machine/target.ts';
import { caveatsOf, codeOf, headlineOf, reasonsOf, settingsFileOf } from '../../../tools/tune/describe.ts';
import { type Goal, MAX_THROUGHPUT, parseGoal } from '../../../tools/tune/goal.ts';
import { pageOfTuning } from '../../../tools/tune/page.ts';
import { asOptions, type Setting, serversOf } from '../../../tools/tune/settings.ts';
import { loadsTableOf, settingsTableOf } from '../../../tools/tune/tables.ts';
import { hasFailed, type Tunable, type TuneReport, Tuning } from '../../../tools/tune/tune.ts';
import { describeHeadline, describeScreen, describeSentences, describeTable, paragraphs } from '../../bench-table.ts';
import { defineCommand, EXIT } from '../../command.ts';
import { stopSignalOfMeasurement } from '../../lifetime.ts';
import { reachCluster } from '../../options/cluster-contacts.ts';
import {
  badOption,
  filePath,
  integer,
  type Option,
  outputPath,
  refuse,
  type Settings,
  toggle,
} from '../../options/options.ts';
import { allowBuffered, transport } from '../../options/server-options.ts';
import { clusterOptions, isClusterGiven } from '../../options/shared.ts';
import { note, print } from '../../output.ts';
import { basePort, checkSpace, checkWritable } from './bench.ts';
import { allowLogGrowth, loadOn, measureWhereAsked, type RunContext } from './load-host.ts';
import { BLOCK_SIZE, loadOptions } from './load-options.ts';
import { machineOf, machineOptions } from './machine-options.ts';
import { checkStorable, failWith, removeStored, store } from './tune-fleet.ts';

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
  ...clusterOptions,
  apply: toggle({
    description:
      'Apply the best setting to the running cluster, measure again, and keep the setting unless it is worse.',
  }),
  undo: toggle({
    description: 'Undo everything that --apply has set, without measuring. In a fleet, servers restart one by one.',
  }),
  ...machineOptions,
  loadOn,
  allowLogGrowth,
  dir: loadOptions.dir,
  seconds: integer({
    description: 'Approximate duration.',
    defaultValue: 300,
    minimum: 3,
    maximum: 86_400,
    unit: 'seconds',
  }),
  journal: toggle({ description: 'Tune a program that embeds DurableLog, instead of a cluster.' }),
  target,
  blockSize: integer({ ...BLOCK_SIZE, defaultValue: 256, maximum: 64 * 1024 }),
  compressibility: loadOptions.compressibility,
  basePort,
  transport,
  allowBuffered,
  details: toggle({ description: 'Also print the other good loads, and code and settings to paste.' }),
  out: outputPath({ description: 'Write the report to this file, as JSON.' }),
  html: filePath({ description: 'Write the report to this file, as an HTML page with charts.' }),
};

const MORE = '--html draws the chart; --details adds other loads and code to paste.';

/** Formats the report for a terminal. Without `details`, it fits one screen. */
export function describeTuning(report: TuneReport, details = false): string {
  const table = settingsTableOf(report);
  const settings = table.rows.length === 0 ? '' : describeTable(table);
  if (!details) return describeScreen(headlineOf(report), [settings, MORE], '--details');
  return paragraphs([
    describeHeadline(headlineOf(report)),
    settings,
    describeTable(loadsTableOf(report)),
    describeSentences([...reasonsOf(report), ...caveatsOf(report)]),
    codeOf(report),
    settingsFileOf(report) ?? '',
  ]);
}

type TuneSettings = Settings<typeof options>;

async function diskFor({ dir }: TuneSettings): Promise<string> {
  const directory = dir ?? defaultScratchParent();
  await checkSpace(directory);
  return directory;
}

/**
 * Starts the system that is to be tuned, or connects to it. The returned object's `use` function applies a setting
 * temporarily, for one measurement.
 */
async function openSubject(settings: TuneSettings, machine: UserMachine | null, context: RunContext): Promise<Tunable> {
  if (settings.journal) {
    const log = await journalSubject({ ...settings, parentDirectory: await diskFor(settings), verify: false });
    return {
      ...log,
      workload: 'journal',
      isRunning: false,
      defaults: DEFAULT_BLOCK_LIMITS,
      use: (setting) => log.reopen(asOptions(setting)),
    };
  }
  const workload = machine && (machine.isTyped ? 'typed' : 'bytes');
  if (isClusterGiven(settings)) {
    const { contacts, tls: certificates } = await reachCluster({ ...settings, workers: [] });
    const { use, defaults } = await serversOf(contacts, settings.apply);
    await use(null); // applies no setting, but fails before any load if the user is not allowed to change settings
    const cluster = await joinCluster(
      contacts,
      certificates,
      machine ?? 'synthetic',
      settings.allowLogGrowth,
      context.names,
    );
    return {
      ...(machine === null
        ? syntheticSubject(cluster)
        : machineSubject(machine, cluster, 'running cluster', context.note)),
      workload: workload ?? 'synthetic',
      isRunning: true,
      defaults,
      use,
      // Close even if removing the temporary setting fails. A server that did not answer drops the setting by itself
      // after a while.
      close: () => use(null).then(cluster.close, cluster.close),
    };
  }
  if (machine?.canSnapshot === false && !settings.allowLogGrowth)
    throw badOption(
      '--machine takes no snapshots, so its log may fill the disk: pass --allow-log-growth to accept that',
    );
  const mode = 'embedded';
  const parentDirectory = await diskFor(settings);
  const module = machine?.module ?? COUNTER;
  const cluster = await startOwnCluster({
    ...settings,
    mode,
    machine: module,
    settingsOfMachine: machine?.settings,
    parentDirectory,
    scribes: 3,
  });
  try {
    const { clusterId, scribes } = cluster.local!;
    const { use, defaults } = await serversOf(
      { clusterId, scribes: scribes.map(({ address }) => address), workers: [] },
      false,
    );
    const subject =
      machine === null
        ? appendSubject({ cluster, mode, prefix: null, verify: false })
        : machineSubject(machine, cluster, mode, context.note);
    return { ...subject, workload: workload ?? 'append', isRunning: false, defaults, use };
  } catch (error) {
    await cluster.close();
    throw error;
  }
}

/**
 * Tells the scribes or the workers, whichever `setting` is for, to keep it until they restart. Null drops every kept
 * setting on all servers. The servers are looked up again, because some may have joined during the measurement.
 */
async function keepOnServers(settings: TuneSettings, setting: Setting | null): Promise<void> {
  const { contacts } = await reachCluster({ ...settings, workers: [] });
  const servers = await serversOf(contacts, true);
  await servers
    .keep(setting)
    .catch(failWith('Other servers may have changed their settings: check `status`, or run `tune --undo`'));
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
    note(
      !isClusterGiven(settings)
        ? `tune: keeps the disk and the processors busy for about ${seconds} s; press Ctrl-C for the results so far`
        : `tune: keeps the cluster busy for about ${seconds} s; its settings are restored ` +
            (settings.apply ? 'afterwards, unless a better setting is confirmed' : 'afterwards, even on a failure'),
    );
    const onDoubt = (text: string): void => note(`tune: ${text}`);
    const onFailure = (error: unknown): number => failures.push(error);
    const keep = settings.apply ? (setting: Setting) => keepOnServers(settings, setting) : undefined;
    const report = await new Tuning({
      subject,
      keep,
      goal,
      blockSize,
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
  examples: ["--target 'p99<2ms' --seconds 120 --html tune.html", '--cluster fleet/cluster.json --apply'],
  options,
  async run(settings) {
    const { out, html, cluster, journal, dir, apply, undo } = settings;
    if (isClusterGiven(settings) && (journal || dir !== undefined))
      throw badOption(
        '--journal and --dir cannot be combined with --peers or --cluster: a running cluster uses its own disks',
      );
    if (journal && settings.machine !== undefined)
      throw badOption('--journal has no state machine: leave out --machine');
    if (apply && undo) throw badOption('--apply cannot be combined with --undo');
    if ((apply || undo) && !isClusterGiven(settings)) throw badOption('--apply and --undo need --peers or --cluster');
    const fleet = (apply || undo) && cluster !== undefined ? await Fleet.beside(cluster) : null;
    if (undo) {
      if (fleet !== null) await removeStored(fleet);
      await keepOnServers(settings, null);
      print('the servers no longer have any setting from `tune --apply`');
      return EXIT.done;
    }
    await checkWritable([out, html]);
    if (fleet !== null) await checkStorable(fleet).catch(failWith('Nothing was measured or changed'));
    const signal = stopSignalOfMeasurement([out, html]);
    let { report, failure } = await measureWhereAsked('tune', settings, signal, measureTuning).catch((error) => {
      const isLost = fleet !== null && ['UNREACHABLE', 'ABORTED'].includes(error?.code);
      throw isLost
        ? withOutcome(error, 'A setting may already have been applied: check `status`. settings.toml is unchanged')
        : error;
    });
    try {
      if (fleet !== null && report.applied?.kind === 'kept') {
        await store(fleet, report.abRun!.setting);
        report = { ...report, applied: { ...report.applied, kind: 'stored' } };
        // Send the setting to the servers again. A server that restarted before `store` had updated its settings.toml
        // is now running without the setting.
        await keepOnServers(settings, report.abRun!.setting).catch(() =>
          note(
            'not every server has confirmed the stored setting: a server that does not use it yet will load it at ' +
              'its next start',
          ),
        );
      }
    } finally {
      print(describeTuning(report, settings.details));
      if (out !== undefined) await making(out, writeFile(out, `${JSON.stringify(report, null, 2)}\n`));
      if (html !== undefined) await making(html, writeFile(html, pageOfTuning(report)));
    }
    if (failure !== null) throw new ScriptoriumError(failure.code, failure.message);
    if (signal.aborted) return EXIT.failed;
    return hasFailed(report) ? EXIT.foundWrong : EXIT.done;
  },
});
