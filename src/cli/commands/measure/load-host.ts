/** Runs `bench` or `tune` on a host of a fleet, so that the user's own link is not measured, and brings back the report. */

import { parse } from 'node:path';
import { type ErrorCode, ScriptoriumError } from '../../../base/errors.ts';
import { encodeSettings } from '../../../base/machine-settings.ts';
import { VERSION } from '../../../base/version.ts';
import { portableModule } from '../../../node/machine/bundle.ts';
import type { HostNames } from '../../../tools/bench/host-observer.ts';
import { Fleet } from '../../../tools/fleet/fleet.ts';
import { type Host, lastLines } from '../../../tools/fleet/host.ts';
import { sh } from '../../../tools/fleet/shell.ts';
import { readSettings } from '../../options/machine-settings.ts';
import { badOption, type Option, refuse, toggle } from '../../options/options.ts';
import { machineAt } from '../../options/shared.ts';
import { note, printable, progressLine } from '../../output.ts';

const HERE = 'here';
const SAVE_SECONDS = 20;

export const loadOn: Option<string | undefined> = {
  kind: 'single',
  placeholder: 'host',
  description: `For a fleet: the host that makes the load, or ${HERE} for this machine; without it the leader's host.`,
  defaultValue: undefined,
  parse: (given) => (typeof given === 'string' && given !== '' ? given : refuse(given, `a host, or ${HERE}`)),
};

export const allowLogGrowth = toggle({
  description:
    'Load a running cluster even if the load stays: in its archive, or in its log because it takes no snapshots.',
});

/** What a measurement needs from the place where it runs. */
export interface RunContext {
  readonly signal: AbortSignal;
  /** Empty unless the cluster is a fleet. */
  readonly names: HostNames;
  note(text: string): void;
  /** Replaces the last progress. */
  progress(text: string): void;
}

export interface Job {
  readonly version: string;
  readonly command: 'bench' | 'tune';
  readonly settings: object;
  /** Where the result is saved too, in case that the connection does not last. */
  readonly file: string;
  readonly names: HostNames;
}

/** What the job prints, one in each line. */
export interface JobLine {
  readonly note?: string;
  readonly progress?: string;
  readonly result?: unknown;
  readonly error?: { readonly code: ErrorCode; readonly message: string };
}

export const JOB_COMMAND = 'measure-job';

interface Placed {
  readonly cluster: string | undefined;
  readonly dir: string | undefined;
  readonly against?: readonly string[];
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
    return null; // such as what a login script prints
  }
}

const parsedLastLine = <T>(text: string): T | null => parsed<T>(text.trim().split('\n').at(-1)!);

/** Asks on the hosts, because only ssh may get through to them. Null if none knows of a leader. */
async function findLead(fleet: Fleet): Promise<Host | null> {
  for (const asked of fleet.hosts) {
    const { stdout } = await asked.scriptorium(['status', '--cluster', 'cluster.json', '--json']);
    const status = parsedLastLine<{ leader: string | null }>(stdout);
    const host = fleet.workers.find(({ id }) => id === status?.leader)?.host;
    if (host !== undefined) return host;
  }
  return null;
}

/** Null: the leader's. */
function namedHost({ hosts }: Fleet, { dir, against = [], loadOn: wanted }: Placed): Host | null {
  if (dir !== undefined || against.length > 0)
    throw badOption(`--dir and --against are about this machine: on a fleet they need --load-on ${HERE}`);
  const named = hosts.find(({ name }) => name === wanted) ?? null;
  if (named !== null || wanted === undefined) return named;
  throw badOption(`--load-on: the fleet has ${hosts.map(({ name }) => name).join(', ')}, not ${wanted}`);
}

/** Copies a module of the user's to the host, and returns what names it there. */
async function bring(host: Host, option: 'machine' | 'calls', given: string | undefined): Promise<string | undefined> {
  if (given === undefined) return undefined;
  const { name } = await machineAt(`--${option}`, given);
  if (name !== undefined) return given;
  const path = host.path('package', option, `${parse(given).name}.mjs`);
  const script = sh`mkdir -p ${host.path('package', option)}; cat > ${path}`;
  await host.must(`copy ${given} to ${host.name}`, script, { input: await portableModule(given) });
  return path;
}

/** The job stops when its connection ends, as by Ctrl-C, which `ssh` gets too. It then needs a moment to save what it has. */
async function savedResult(host: Host, file: string): Promise<unknown> {
  const script = sh`for _ in $(seq ${SAVE_SECONDS}); do [ -e ${file} ] && break; sleep 1; done; cat ${file}`;
  return parsedLastLine((await host.run(script)).stdout);
}

async function runJob(host: Host, job: Job, context: RunContext): Promise<unknown> {
  const { signal } = context;
  let last: JobLine = {};
  let hasBegun = false;
  const onLine = (line: string): void => {
    const told = parsed(line) ?? {};
    if (typeof told.note === 'string') context.note(printable(told.note));
    if (typeof told.progress === 'string') context.progress(printable(told.progress));
    hasBegun ||= told.progress !== undefined;
    if (told.result !== undefined || told.error !== undefined) last = told;
  };
  const { stderr } = await host.scriptorium([JOB_COMMAND, JSON.stringify(job)], { onLine, signal });
  if (last.result !== undefined) return last.result;
  if (last.error !== undefined)
    throw new ScriptoriumError(last.error.code, printable(`on ${host.name}: ${last.error.message}`));
  // Until the job has begun, the file may be that of an earlier one.
  if (hasBegun) context.note(`${job.command}: the connection to ${host.name} has ended; fetching what was measured`);
  const saved = hasBegun ? await savedResult(host, job.file) : null;
  if (saved !== null) return saved;
  const remedy = hasBegun ? `if it still runs, it leaves one there in ${job.file}` : 'or give --load-on';
  if (signal.aborted)
    throw new ScriptoriumError('ABORTED', `told to stop: the load on ${host.name} ends, and there is no report`);
  throw new ScriptoriumError(
    'UNREACHABLE',
    `the load on ${host.name} has sent no report (${lastLines(stderr)}): see fleet status; ${remedy}`,
  );
}

/** Runs `measure` here, or the same command on a host if the cluster is a fleet. Its result must survive JSON. */
export async function measureWhereAsked<Settings extends Placed, Result>(
  command: Job['command'],
  settings: Settings,
  signal: AbortSignal,
  measure: (settings: Settings, context: RunContext) => Promise<Result>,
): Promise<Result> {
  const fleet = settings.cluster === undefined ? null : await Fleet.beside(settings.cluster);
  if (fleet === null && (settings.loadOn ?? HERE) !== HERE)
    throw badOption('--load-on needs --cluster with the cluster file of a fleet; elsewhere, run this on that host');
  const line = progressLine();
  let isOpen = false;
  const endLine = (): void => {
    if (isOpen) line.end();
    isOpen = false;
  };
  const names = Object.fromEntries((fleet?.hosts ?? []).map(({ address, name }) => [address, name]));
  const context: RunContext = {
    signal,
    names,
    note(text) {
      endLine();
      note(text);
    },
    progress(text) {
      isOpen = true;
      line.update(text);
    },
  };
  try {
    if (fleet === null || settings.loadOn === HERE) return await measure(settings, context);
    const named = namedHost(fleet, settings);
    const lead = await findLead(fleet);
    const host = named ?? lead;
    if (host === null)
      throw new ScriptoriumError(
        'NO_LEADER',
        'no host is found to lead, so nothing was measured: see `fleet status`, or give --load-on',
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
    endLine();
  }
}
