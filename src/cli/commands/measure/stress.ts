/**
 * `stress`: runs clients against a cluster while it injects faults, and then checks that the cluster kept its
 * guarantees.
 *
 * The target is a temporary local cluster, a fleet (a cluster that `fleet up` has installed on other hosts), or any
 * other running cluster. Faults are injected only into the first two. This file checks the options, opens the target
 * and writes the report. The faults and the checks are in src/tools/stress.
 */
import { resolve } from 'node:path';
import { random } from '../../../base/random.ts';
import { MAX_SHARDS } from '../../../core/limits.ts';
import { compactLog } from '../../../net/rpc/snapshots.ts';
import { takeSnapshot } from '../../../ops/operator/control/snapshots.ts';
import { formatClock } from '../../../ops/web/browser/data.ts';
import { noLazyDisk } from '../../../tools/cluster/lazy-disk.ts';
import { Fleet } from '../../../tools/fleet/fleet.ts';
import { withOutcome } from '../../../tools/fleet/host.ts';
import { sh } from '../../../tools/fleet/shell.ts';
import type { UserMachine } from '../../../tools/machine/calls.ts';
import { describeCost } from '../../../tools/stress/fault-costs.ts';
import {
  FAULT_NAMES,
  type FaultName,
  faultsFor,
  MOUNTING_FAULTS,
  PRESETS,
  type Preset,
  whyUnsupported,
} from '../../../tools/stress/faults.ts';
import { FLEET_FAULTS } from '../../../tools/stress/fleet/faults.ts';
import { healFleet, smallestDiskOf, stressFleet } from '../../../tools/stress/fleet/fleet-target.ts';
import { openMachine } from '../../../tools/stress/machine/workload.ts';
import { startOwnCluster } from '../../../tools/stress/own-cluster.ts';
import type { RecordOptions } from '../../../tools/stress/records/plan.ts';
import { openRecords } from '../../../tools/stress/records/workload.ts';
import { stressPage } from '../../../tools/stress/report-page.ts';
import { runStress, type StressResult } from '../../../tools/stress/run.ts';
import { joinCluster } from '../../../tools/stress/running-cluster.ts';
import { openPacedStore, openStore } from '../../../tools/stress/store-workload.ts';
import type { Target } from '../../../tools/stress/target.ts';
import type { FaultRecord } from '../../../tools/stress/timeline.ts';
import type { OpenWorkload } from '../../../tools/stress/workload.ts';
import { defineCommand, EXIT } from '../../command.ts';
import { abortOnStopSignal, outliveTerminal } from '../../lifetime.ts';
import { reachCluster } from '../../options/cluster-contacts.ts';
import { badOption, choices, directoryPath, integer, type Settings, toggle } from '../../options/options.ts';
import { dashed } from '../../options/settings.ts';
import { clusterOptions, isClusterGiven } from '../../options/shared.ts';
import { note, print } from '../../output.ts';
import { machineOf, machineOptions } from './machine-options.ts';
import { Reporter } from './reporter.ts';
import { ownDiskOf, recordFlagsOf, recordOptions, recordOptionsOf } from './stress-load.ts';

const PRESET_NAMES = Object.keys(PRESETS) as Preset[];
const isPreset = (name: string): name is Preset => name in PRESETS;

const options = {
  seconds: integer({
    description:
      'How long the load and the faults go on; by default until each fault has come once, or 60 without faults.',
    minimum: 1,
    maximum: 86_400,
    unit: 'seconds',
  }),
  seed: integer({
    description: 'Decides which faults occur in which order; random by default.',
    minimum: 0,
    maximum: 2 ** 32,
  }),
  faults: choices({
    description:
      'Faults to inject, or a preset: crash, disk or all; by default crash, or on a fleet all that its hosts support',
    choices: [...PRESET_NAMES, ...FAULT_NAMES, 'none'],
  }),
  workloads: choices({
    description:
      'What the clients do; by default records,store: a heavy load of verified records, beside a check of the ' +
      'key-value store',
    choices: ['records', 'store'],
  }),
  ...recordOptions,
  ...machineOptions,
  shards: integer({
    description: 'Run the state machine in this many shards, each with its own clients and checks.',
    defaultValue: 1,
    minimum: 1,
    maximum: MAX_SHARDS,
  }),
  embedded: toggle({ description: 'Run three applications that call startNode, instead of scribes and workers.' }),
  allowReboot: toggle({
    description:
      'Allow the power-loss fault to force a reboot of all hosts of a fleet, which affects everything that runs there.',
  }),
  ...clusterOptions,
  outDir: directoryPath({ description: 'Directory for the histories, logs and report; by default `stress-SEED`.' }),
};

const EXIT_CODES: Readonly<Record<StressResult['verdict'], number>> = {
  valid: EXIT.done,
  invalid: EXIT.foundWrong,
  unknown: EXIT.failed,
};

const WITHOUT_RECORDS =
  'The load of records does not run on this cluster, since its workers would have to be restarted. So this run checks ' +
  'answers, but does not stress the disks. Run `bench` beside it for that.';

const describeFault = (fault: FaultRecord): string =>
  `${formatClock(fault.startSeconds)}  ${fault.name}: ${fault.description}\n       ${describeCost(fault)}`;

/**
 * Returns the faults that `--faults` names, an empty list if the flag is absent, or null for `--faults none`. A preset stands
 * for those of its faults that the kind of cluster has.
 */
function namedFaults(settings: Settings<typeof options>, machine: UserMachine | null): FaultName[] | null {
  const { faults, allowReboot, embedded } = settings;
  const isOnFleet = (name: FaultName): boolean => name in FLEET_FAULTS && (allowReboot || name !== 'power-loss');
  const possible = faultsFor(embedded, machine).filter((name) => !isClusterGiven(settings) || isOnFleet(name));
  const given = faults.filter((name) => name !== 'none');
  const named = given.flatMap((name) => {
    if (isPreset(name)) return PRESETS[name].filter((fault) => possible.includes(fault));
    const why = whyUnsupported(name, embedded, machine);
    if (why !== null) throw badOption(`--faults ${name}: ${why}`);
    return name;
  });
  if (given.length === faults.length) return [...new Set(named)];
  if (!isClusterGiven(settings) || named.length > 0 || allowReboot)
    throw badOption(
      '--faults none requires --peers or --cluster, and cannot be combined with other faults or --allow-reboot',
    );
  return null;
}

/**
 * Returns the fleet into which to inject faults, or null if the target is not a fleet or gets no faults. Throws
 * BAD_OPTION if the options ask for faults that the target does not support.
 */
async function fleetToStress(settings: Settings<typeof options>, machine: UserMachine | null): Promise<Fleet | null> {
  const { cluster, allowReboot } = settings;
  const faults = namedFaults(settings, machine);
  if (faults === null) return null;
  const fleet = cluster === undefined ? null : await Fleet.beside(cluster);
  if (fleet !== null) return fleet;
  if (allowReboot) throw badOption('--allow-reboot requires --cluster to name a fleet made by `scriptorium fleet up`');
  if (isClusterGiven(settings) && faults.length > 0)
    throw badOption(
      `--faults: ${cluster ?? 'the cluster'} does not belong to a fleet made by \`scriptorium fleet up\`, so its hosts are unknown; ` +
        'leave out --faults, and inject the faults yourself',
    );
  const mounting = faults.find((name) => MOUNTING_FAULTS.includes(name));
  const obstacle = mounting === undefined ? null : noLazyDisk();
  if (obstacle !== null) throw badOption(`--faults ${mounting}: ${obstacle}`);
  return null;
}

/** Returns whether the run has the load of records. Throws BAD_OPTION if it has none, and an option asks for it. */
function hasRecords(settings: Settings<typeof options>, fleet: Fleet | null): boolean {
  const { workloads, machine } = settings;
  const isNamed = workloads.includes('records');
  const obstacle = [
    machine !== undefined && 'with --machine, the load consists of your commands',
    isClusterGiven(settings) &&
      fleet === null &&
      'a running cluster gets no such load, unless it is a fleet under faults',
    workloads.length > 0 && !isNamed && '--workloads does not name records',
  ].find((reason) => reason !== false);
  const [flag] = [...recordFlagsOf(settings), ...(isNamed ? ['--workloads records'] : [])];
  if (obstacle !== undefined && flag !== undefined)
    throw badOption(`${flag} is for the load of records, but ${obstacle}`);
  return obstacle === undefined;
}

/** Returns the workloads that run in each shard, which are all but the load of records. */
function workloadsOf(
  settings: Settings<typeof options>,
  machine: UserMachine | null,
  isLoaded: boolean,
): OpenWorkload[] {
  if (machine !== null) return [(context) => openMachine(machine, context)];
  if (settings.workloads.length > 0 && !settings.workloads.includes('store')) return [];
  return [isLoaded || settings.shards > 1 ? openPacedStore : openStore];
}

/** Returns the faults of a temporary cluster. */
const ownFaults = (settings: Settings<typeof options>, machine: UserMachine | null): FaultName[] =>
  namedFaults(settings.faults.length > 0 ? settings : { ...settings, faults: ['crash'] }, machine) ?? [];

/** Starts a temporary cluster, or connects to the running cluster that the options name and prepares it for the run. */
async function openTarget(
  settings: Settings<typeof options>,
  { fleet, seed, directory }: { readonly fleet: Fleet | null; readonly seed: number; readonly directory: string },
  machine: UserMachine | null,
  records: RecordOptions | null,
): Promise<Target> {
  const { cluster, allowReboot, allowRandomCommands, embedded: isEmbedded } = settings;
  const faults = namedFaults(settings, machine) ?? [];
  if (!isClusterGiven(settings))
    return await startOwnCluster({
      seed,
      faults: ownFaults(settings, machine),
      parentDirectory: settings.dir && resolve(settings.dir),
      hasRecords: records !== null,
      isEmbedded,
      shards: settings.shards,
      machine,
      directory,
    });
  const { contacts, tls: certificates } = await reachCluster({ ...settings, workers: [] });
  const joined = await joinCluster(cluster, contacts, certificates, machine);
  const onLeftOut = (fault: FaultName, reason: string): void => note(`skipping the fault ${fault}: ${reason}`);
  const compact = async (): Promise<void> => {
    if (!(machine?.canSnapshot ?? fleet !== null)) return;
    note('taking a snapshot, so that restarts and replays can skip the entries written before this run');
    const compacted = takeSnapshot(contacts).then((snapshot) => compactLog(contacts, snapshot));
    await compacted.catch((error) => {
      if (machine === null) return; // without a snapshot, restarts just take longer
      throw withOutcome(error, 'No call was sent: without a snapshot, the replay could include commands of older code');
    });
  };
  if (machine === null && records === null)
    note(`the run's keys contain ${joined.prefix}; a valid run removes them, but they stay in the log`);
  if (fleet !== null) {
    const chosen = { seed, faults, records, allowReboot, allowRandomCommands };
    return await stressFleet(fleet, contacts, joined, { ...chosen, compact, onLeftOut, onWaiting: note });
  }
  note('this run injects no faults; inject them yourself while it runs');
  await compact();
  return { ...joined, doubts: machine === null && settings.workloads.length === 0 ? [WITHOUT_RECORDS] : [] };
}

export const stress = defineCommand({
  name: 'stress',
  examples: [
    '--seconds 600 --faults all',
    '--faults kill-all,partition',
    '--dir /mnt/nvme --block-size 4096 --rate 20000',
    '--machine ledger.ts --calls calls.ts',
    '--cluster fleet/cluster.json --allow-reboot',
  ],
  options,
  async run(settings) {
    const { seconds, seed: chosen, faults, outDir } = settings;
    const ofOwnCluster = [
      settings.embedded && '--embedded',
      settings.shards > 1 && '--shards',
      settings.dir && '--dir',
    ].find(Boolean);
    if (ofOwnCluster && isClusterGiven(settings))
      throw badOption(`${ofOwnCluster} cannot be combined with --peers or --cluster`);
    const seed = chosen ?? Math.floor(random() * 2 ** 32);
    if (settings.machine !== undefined && settings.workloads.length > 0)
      throw badOption('--machine cannot be combined with --workloads');
    const machine = await machineOf(settings, seed);
    if (machine?.invariants.length === 0)
      note('only the replay is checked; to check more, export `invariants` from the module given as --calls');
    const fleet = await fleetToStress(settings, machine);
    const isLoaded = hasRecords(settings, fleet);
    const workloads = workloadsOf(settings, machine, isLoaded);
    if (fleet !== null) await healFleet(fleet);
    const disk = isClusterGiven(settings) ? null : await ownDiskOf(settings);
    const records = isLoaded ? recordOptionsOf(settings, seed, disk ?? (await smallestDiskOf(fleet!))) : null;
    // The command line that repeats this run, for the report.
    const again = [
      `scriptorium stress --seed ${seed}`,
      ...(seconds === undefined ? [] : [`--seconds ${seconds}`]),
      ...(faults.length === 0 ? [] : [`--faults ${faults.join()}`]),
      ...(settings.workloads.length === 0 ? [] : [`--workloads ${settings.workloads.join()}`]),
      ...recordFlagsOf(settings),
      ...(settings.dir === undefined ? [] : [sh`--dir ${settings.dir}`]),
      ...(['cluster', 'peers', 'secretFile', 'tls'] as const).flatMap((name) =>
        String(settings[name] ?? '') === '' ? [] : `--${dashed(name)} ${settings[name]}`,
      ),
      ...(['machine', 'calls'] as const).flatMap((name) => (settings[name] ? `--${name} ${settings[name]}` : [])),
      ...(settings.machineSettings ? [sh`--machine-settings ${settings.machineSettings}`] : []),
      ...(settings.allowRandomCommands ? ['--allow-random-commands'] : []),
      ...(settings.shards > 1 ? [`--shards ${settings.shards}`] : []),
      ...(settings.embedded ? ['--embedded'] : []),
      ...(settings.allowReboot ? ['--allow-reboot'] : []),
    ].join(' ');
    const toPage = (result: StressResult) => stressPage(result, seed, again);
    const reporter = new Reporter(outDir ?? `stress-${seed}`, toPage, 'timeline.json');
    const { directory, progress, saver } = reporter;
    await reporter.makeDirectory();
    note(`seed ${seed}; results in ${directory}${disk === null ? '' : `; the cluster's data is in ${disk.path}`}`);
    const signal = abortOnStopSignal();
    outliveTerminal();
    const result = await runStress(await openTarget(settings, { fleet, seed, directory }, machine, records), {
      seconds,
      seed,
      directory,
      signal,
      workloads,
      ...(records && { load: (context) => openRecords(records, { ...context, note: progress.note }) }),
      onDoubt: (doubt) => progress.note(`stress: ${doubt}`),
      onProgress: progress.update,
      onFault(fault) {
        progress.end();
        print(describeFault(fault));
      },
      saver,
    }).finally(progress.end);
    const isSaved = await reporter.finish(result);
    print(result.verdict);
    // The exit code of a broken guarantee matters more than that of a full disk.
    return isSaved || result.verdict === 'invalid' ? EXIT_CODES[result.verdict] : EXIT.failed;
  },
});
