/** The option `--serve` of `worker` and `node`, which names the machines that the process runs beside shard 0. */

import { readFile } from 'node:fs/promises';
import type { Receive } from '../../apps/typed/deliveries/options.ts';
import { isScriptoriumError, ScriptoriumError } from '../../base/errors.ts';
import { MAX_SHARDS } from '../../core/limits.ts';
import { MACHINE_NAME_PATTERN } from '../../core/shards.ts';
import type { ServedMachine } from '../../embed/machines/messages.ts';
import { readSettings } from './machine-settings.ts';
import { badOption, bytesIn, type Option, refuse, repeatedIn } from './options.ts';
import { machineAt } from './shared.ts';

/** One value of `--serve`. `module`, `settings` and `receives` are paths that have not been opened yet. */
export interface Served extends Omit<ServedMachine, 'source' | 'receives' | 'commandMemories'> {
  readonly module: string;
  readonly settings: string | undefined;
  readonly receives?: string;
}

const KEYS = ['shards', 'only', 'settings', 'receives', 'quota', 'memory'];
/** A smaller heap could not even load a state machine. The option `memoryBytes` of `startNode` has the same bound. */
const MIN_MEMORY_BYTES = 32 * 2 ** 20;

/** Splits `key=value` at its first equals sign. */
const pairIn = (text: string): readonly [string, string] => {
  const [, key = '', value = ''] = /^([^=]+)=(.+)$/s.exec(text) ?? [];
  return [key, value];
};

/** Parses positions like `0-3+6` of a machine with `shards` shards. */
function positionsIn(text: string, shards: number): readonly number[] {
  const positions = text.split('+').flatMap((range) => {
    const [, first, last = first] = /^(\d+)(?:-(\d+))?$/.exec(range) ?? [];
    const count = Number(last) - Number(first) + 1;
    if (!(count > 0 && Number(last) < shards)) refuse(text, `positions from 0 to ${shards - 1}, like only=0-3+6`);
    return Array.from({ length: count }, (_, at) => Number(first) + at);
  });
  return [...new Set(positions)].toSorted((one, other) => one - other);
}

function sizeIn(text: string | undefined, minimumBytes: number, rule: string): number | undefined {
  if (text === undefined) return undefined;
  const bytes = bytesIn(text) ?? 0;
  return bytes >= minimumBytes ? bytes : refuse(text, rule);
}

function parseServed(given: unknown): Served {
  const [first = '', ...rest] = typeof given === 'string' ? given.split(',') : [];
  const [name, module] = pairIn(first);
  if (!MACHINE_NAME_PATTERN.test(name)) refuse(given, 'a name and a module, like seats=./seats.js');
  const values = new Map<string, string>();
  for (const text of rest) {
    const [key, value] = pairIn(text);
    if (!KEYS.includes(key) || values.has(key))
      refuse(text, `one of ${KEYS.join('=, ')}=, each at most once; repeat --serve for another machine`);
    values.set(key, value);
  }
  const count = values.get('shards') ?? '1';
  const shards = /^[1-9]\d*$/.test(count) ? Number(count) : Number.NaN;
  if (!(shards <= MAX_SHARDS)) refuse(count, `a number of shards from 1 to ${MAX_SHARDS}`);
  const only = values.get('only');
  const receives = values.get('receives');
  return {
    name,
    module,
    shards,
    only: only === undefined ? undefined : positionsIn(only, shards),
    settings: values.get('settings'),
    ...(receives !== undefined && { receives }),
    quotaBytes: sizeIn(values.get('quota'), 1, 'a size like 20GiB'),
    memoryBytes: sizeIn(values.get('memory'), MIN_MEMORY_BYTES, 'a size of at least 32MiB'),
  };
}

/** Returns the value of `--serve` that passes a machine on to another process. */
export function formatServed({ name, module, shards, only, settings, receives, ...sizes }: Served): string {
  const size = (bytes: number | undefined) => bytes && `${bytes / 1024}KiB`;
  const quota = size(sizes.quotaBytes);
  const memory = size(sizes.memoryBytes);
  const pairs = Object.entries({ shards, only: only?.join('+'), settings, receives, quota, memory });
  return [[name, module], ...pairs].flatMap(([key, value]) => (value === undefined ? [] : `${key}=${value}`)).join();
}

export const serveOption: Option<readonly Served[]> = {
  kind: 'list',
  placeholder: 'name=module',
  description:
    'Run a named machine, and create it if the cluster lacks it; repeat for each machine. After the module may follow ' +
    ',shards=8 ,only=0-3 ,settings=FILE ,receives=FILE ,quota=20GiB ,memory=512MiB.',
  defaultValue: [],
  parse(given) {
    const all = repeatedIn(given).map(parseServed);
    const twice = all.find(({ name }, at) => all.findIndex((other) => other.name === name) !== at);
    if (twice !== undefined) refuse(twice.name, 'allowed twice; join its positions, like only=0-3+6');
    return all;
  },
};

/** Reads a JSON file that holds the option `receives` of a machine with this number of shards. */
async function readReceives(option: string, path: string, shards: number): Promise<readonly Receive[]> {
  const receives = await readFile(path, 'utf8')
    .then(JSON.parse)
    .catch((error: Error) => Promise.reject(badOption(`${option}: ${path} cannot be read as JSON: ${error.message}`)));
  (await import('../../apps/typed/deliveries/options.ts')).checkReceives(option, receives, { shards });
  return receives;
}

/** Bundles each machine's module. Rejects with BAD_OPTION or STATE_MACHINE_FAILED, and names the machine. */
export async function loadServed(all: readonly Served[]): Promise<readonly ServedMachine[]> {
  const total = all.reduce((sum, { shards }) => sum + shards, 0);
  if (total > MAX_SHARDS) throw badOption(`--serve: a cluster can have ${MAX_SHARDS} shards in all, not ${total}`);
  const { portable, sourceOf } = await import('../../embed/machine-source.ts');
  const loaded: ServedMachine[] = [];
  for (const { module, settings, receives, ...rest } of all) {
    const option = `--serve ${rest.name}`;
    const machine = await machineAt(option, module);
    const source = await sourceOf(machine, undefined, readSettings(settings, `${option}: settings`)).catch(
      (cause: unknown) => {
        throw isScriptoriumError(cause)
          ? new ScriptoriumError(cause.code, `${option}: ${cause.message}`, { cause })
          : cause;
      },
    );
    const received =
      receives === undefined ? undefined : await readReceives(`${option}: receives`, receives, rest.shards);
    loaded.push({ ...rest, source: portable(source), receives: received });
  }
  return loaded;
}
