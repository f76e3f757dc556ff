/**
 * Decides where `bench` or `tune` generates its load, and runs the measurement there.
 *
 * A fleet is a cluster that `fleet up` has installed on other hosts. Load from the user's machine would mostly measure
 * the network path to those hosts. So the measurement runs on a host of the fleet: this file starts the hidden command
 * `measure-job` there over ssh, and reads the progress and the report from its output. Any other cluster is measured
 * from the user's machine.
 */

import { parse } from 'node:path';
import { type ErrorCode, ScriptoriumError } from '../../../base/errors.ts';
import { encodeSettings } from '../../../base/machine-settings.ts';
import { VERSION } from '../../../base/version.ts';
import { portableModule } from '../../../node/machine/bundle.ts';
import { Fleet } from '../../../tools/fleet/fleet.ts';
import { type Host, lastLines } from '../../../tools/fleet/host.ts';
import { sh } from '../../../tools/fleet/shell.ts';
import type { HostNames } from '../../../tools/load/host-observer.ts';
import { readSettings } from '../../options/machine-settings.ts';
import { badOption, type Option, refuse, toggle } from '../../options/options.ts';
import { machineAt } from '../../options/shared.ts';
import { printable, runProgress } from '../../output.ts';

/** The value of `--load-on` that means the user's own machine. */
const HERE = 'here';
/** How long to wait for an interrupted job to save its report on the host. */
const SAVE_SECONDS = 20;

export const loadOn: Option<string | undefined> = {
  kind: 'single',
  placeholder: 'host',
  description: `For a fleet: the host that runs the load, or "${HERE}" for this machine; by default the leader's host.`,
  defaultValue: undefined,
  parse: (given) => (typeof given === 'string' && given !== '' ? given : refuse(given, `a host, or ${HERE}`)),
};

export const allowLogGrowth = toggle({
  description:
    "Allow a load that stays permanently in the cluster's archive, or in its log if the cluster takes no snapshots.",
});

/** Connects a measurement to its user, whether it runs locally or over ssh: the stop signal, and the output. */
export interface RunContext {
  readonly signal: AbortSignal;
  /** Maps the address of each host to its name, for the report. Empty unless the cluster is a fleet. */
  readonly names: HostNames;
  /** Shows a message that stays visible. */
  note(text: string): void;
  /** Shows the current progress, in place of the previous progress. */
  progress(text: string): void;
}

/** A measurement for another host. It is passed as JSON in the argument of `measure-job`. */
export interface Job {
  /** The version of this program; the host refuses the job if it runs another version. */
  readonly version: string;
  readonly command: 'bench' | 'tune';
  readonly settings: object;
  /** The file on the host to which the report is also saved, in case the ssh connection breaks. */
  readonly file: string;
  readonly names: HostNames;
}

/** One line of JSON in the output of `measure-job`. Exactly one field is set. */
export interface JobLine {
  readonly note?: string;
  readonly progress?: string;
  readonly result?: unknown;
  readonly error?: { readonly code: ErrorCode; readonly message: string };
}

export const JOB_COMMAND = 'measure-job';

/** The settings of `bench` and `tune` that choose the load's host, or refer to something on the user's computer. */
interface Placed {
  readonly cluster: string | undefined;
  readonly dir: string | undefined;
  readonly tls: string | undefined;
  readonly machine?: string | undefined;
  readonly machineSettings?: string | undefined;
  readonly calls?: string | undefined;
  readonly loadOn: string | undefined;
}

function parsed<T = JobLine>(text: string): T | null {
  try {
    return JSON.parse(text) as T | null;
  } catch {
    return null; // other output, for example from a login script
  }
}

const parsedLastLine = <T>(text: string): T | null => parsed<T>(text.trim().split('\n').at(-1)!);

/**
 * Returns the host of the leader, or null if no host knows of a leader. Runs `status` on the hosts, because their ports
 * may not be reachable from here.
 */
async function findLead(fleet: Fleet): Promise<Host | null> {
  for (const asked of fleet.hosts) {
    const { stdout } = await asked.scriptorium(['status', '--cluster', 'cluster.json', '--json']);
    const status = parsedLastLine<{ leader: string | null }>(stdout);
    const host = fleet.workers.find(({ id }) => id === status?.leader)?.host;
    if (host !== undefined) return host;
  }
  return null;
}

/** Returns the host that `--load-on` names, or null without that flag. Refuses options that only work locally. */
function namedHost({ hosts }: Fleet, { dir, loadOn: wanted }: Placed): Host | null {
  if (dir !== undefined)
    throw badOption(`--dir applies to this machine, so with a fleet it requires --load-on ${HERE}`);
  const named = hosts.find(({ name }) => name === wanted) ?? null;
  if (named !== null || wanted === undefined) return named;
  throw badOption(`--load-on: the fleet has no host ${wanted}; use one of ${hosts.map(({ name }) => name).join(', ')}`);
}

/**
 * Copies the module that `--machine` or `--calls` names to the host, as a bundle, and returns its path there. If
 * `given` names a built-in state machine, nothing is copied and `given` is returned.
 */
async function bring(host: Host, option: 'machine' | 'calls', given: string | undefined): Promise<string | undefined> {
  if (given === undefined) return undefined;
  const { name } = await machineAt(`--${option}`, given);
  if (name !== undefined) return given;
  const path = host.path('package', option, `${parse(given).name}.mjs`);
  const script = sh`mkdir -p ${host.path('package', option)}; cat > ${path}`;
  await host.must(`copy ${given} to ${host.name}`, script, { input: await portableModule(given) });
  return path;
}

/**
 * Fetches the report that an interrupted job has saved on the host; null if there is none. A job stops when its ssh
 * connection ends, for example on Ctrl-C, and then needs a moment to write the file.
 */
async function savedResult(host: Host, file: string): Promise<unknown> {
  const script = sh`for _ in $(seq ${SAVE_SECONDS}); do [ -e ${file} ] && break; sleep 1; done; cat ${file}`;
  return parsedLastLine((await host.run(script)).stdout);
}

/** Runs `job` on `host`, passes on its notes and progress, and returns its report. */
async function runJob(host: Host, job: Job, context: RunContext): Promise<unknown> {
  const { signal } = context;
  let last: JobLine = {};
  let hasBegun = false;
  const onLine = (line: string): void => {
    const message = parsed(line) ?? {};
    if (typeof message.note === 'string') context.note(printable(message.note));
    if (typeof message.progress === 'string') context.progress(printable(message.progress));
    hasBegun ||= message.progress !== undefined;
    if (message.result !== undefined || message.error !== undefined) last = message;
  };
  const { stderr } = await host.scriptorium([JOB_COMMAND, JSON.stringify(job)], { onLine, signal });
  if (last.result !== undefined) return last.result;
  if (last.error !== undefined)
    throw new ScriptoriumError(last.error.code, printable(`on ${host.name}: ${last.error.message}`));
  // If the job never began, `job.file` may hold the report of an earlier job, and so must not be read.
  if (hasBegun) context.note(`${job.command}: the connection to ${host.name} was closed; fetching the saved report`);
  const saved = hasBegun ? await savedResult(host, job.file) : null;
  if (saved !== null) return saved;
  const remedy = hasBegun
    ? `if the load is still running, it will save its report in ${job.file} on that host`
    : 'to use another host, pass --load-on';
  if (signal.aborted)
    throw new ScriptoriumError('ABORTED', `interrupted: the load on ${host.name} is stopping, and there is no report`);
  throw new ScriptoriumError(
    'UNREACHABLE',
    `the load on ${host.name} has sent no report (${lastLines(stderr)}); check \`fleet status\`; ${remedy}`,
  );
}

/**
 * Runs a measurement, and returns its result. If the cluster is a fleet, `command` runs on one of its hosts, unless
 * `--load-on here` is given. Otherwise `measure` is called in this process. The result must be serializable as JSON.
 */
export async function measureWhereAsked<Settings extends Placed, Result>(
  command: Job['command'],
  settings: Settings,
  signal: AbortSignal,
  measure: (settings: Settings, context: RunContext) => Promise<Result>,
): Promise<Result> {
  const fleet = settings.cluster === undefined ? null : await Fleet.beside(settings.cluster);
  if (fleet === null && (settings.loadOn ?? HERE) !== HERE)
    throw badOption("--load-on requires --cluster with a fleet's cluster file; otherwise run the command on that host");
  const line = runProgress();
  const names = Object.fromEntries((fleet?.hosts ?? []).map(({ address, name }) => [address, name]));
  const context: RunContext = { signal, names, note: line.note, progress: line.update };
  try {
    if (fleet === null || settings.loadOn === HERE) return await measure(settings, context);
    const named = namedHost(fleet, settings);
    const lead = await findLead(fleet);
    const host = named ?? lead;
    if (host === null)
      throw new ScriptoriumError(
        'NO_LEADER',
        'no host reports a leader, so nothing was measured; check `fleet status`, or choose a host with --load-on',
      );
    context.note(`${command}: the load is made on ${host.name}${host === lead ? ', which leads' : ''}`);
    const there = {
      ...settings,
      cluster: host.path('cluster.json'),
      tls: undefined,
      machine: await bring(host, 'machine', settings.machine),
      machineSettings: encodeSettings(readSettings(settings.machineSettings)),
      calls: await bring(host, 'calls', settings.calls),
    };
    const file = host.path('logs', `${command}.json`);
    return (await runJob(host, { version: VERSION, command, settings: there, file, names }, context)) as Result;
  } finally {
    line.end();
  }
}
