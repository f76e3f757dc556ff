/** Checks the option `machines` of `startNode`, and bundles each machine once. This runs in the application's thread. */

import type { MachineType } from '../../apps/typed/client/machine-client.ts';
import type { Routes } from '../../apps/typed/client/routing.ts';
import { checkReceives } from '../../apps/typed/deliveries/options.ts';
import type { CheckedDefinition, Machine } from '../../apps/typed/format/definition.ts';
import { checkMachineEntry } from '../../apps/typed/shard-options.ts';
import { isScriptoriumError, ScriptoriumError } from '../../base/errors.ts';
import { checkArgument, integer, OBJECT } from '../../base/options.ts';
import { MAX_SHARDS } from '../../core/limits.ts';
import { whyNotMachine } from '../../core/shards.ts';
import { COMMAND_MEMORY_BYTES } from '../channel/command-memory.ts';
import { portable, sourceOf } from '../machine-source.ts';
import type { ServedMachine } from './messages.ts';
import type { NamedMachineOptions } from './types.ts';

const MEBIBYTE = 1024 * 1024;
/** The shards of a machine divide the memory for commands among them, down to this size. */
const MIN_COMMAND_MEMORY_BYTES = 8 * MEBIBYTE;

type Entry = NamedMachineOptions & { readonly name: string; readonly shards: number };

const bad = (message: string): ScriptoriumError => new ScriptoriumError('BAD_OPTION', message);

function entryOf(name: string, given: unknown): Entry {
  const isObject = OBJECT.accepts(given);
  const hasOptions = isObject && ['machine', 'shards'].some((field) => field in (given as object));
  if (!isObject && typeof given !== 'function')
    throw bad(`machines.${name}: it must be a state machine, the URL of its module, or an object with \`machine\``);
  const options = (hasOptions ? given : { machine: given }) as NamedMachineOptions;
  checkMachineEntry(options, `machines.${name}`);
  const entry = { ...options, name, shards: options.shards ?? 1 };
  const why = whyNotMachine({ name, shards: entry.shards });
  if (why !== null) throw bad(`machines.${name}: ${why}`);
  return entry;
}

/** Rejects as `sourceOf` does, with the name of the machine in the message. */
export async function servedMachinesOf(machines: object, secrets: unknown): Promise<ServedMachine[]> {
  const entries = Object.entries(machines).map(([name, given]) => entryOf(name, given));
  const total = entries.reduce((sum, { shards }) => sum + shards, 0);
  checkArgument('the number of all shards in machines', total, integer(1, MAX_SHARDS));
  const definitionOf = (name: string) =>
    (entries.find((entry) => entry.name === name)?.machine as Partial<MachineType> | undefined)?.definition;
  for (const { name, shards, receives = [] } of entries)
    checkReceives(`machines.${name}.receives`, receives, { shards, receiver: definitionOf(name), definitionOf });
  const served: ServedMachine[] = [];
  for (const { name, machine, shards, settings, receives, quotaBytes, memoryBytes } of entries) {
    const source = await sourceOf(machine, secrets, settings).catch((cause: unknown) => {
      throw isScriptoriumError(cause)
        ? new ScriptoriumError(cause.code, `machines.${name}: ${cause.message}`, { cause })
        : cause;
    });
    const bytes = Math.max(MIN_COMMAND_MEMORY_BYTES, COMMAND_MEMORY_BYTES / 2 ** Math.ceil(Math.log2(shards)));
    const commandMemories = Array.from({ length: shards }, () => new SharedArrayBuffer(bytes));
    const routes = routesOf((machine as Partial<Machine>).definition);
    served.push({ name, source: portable(source), routes, shards, receives, quotaBytes, memoryBytes, commandMemories });
  }
  return served;
}

/** Returns undefined if the application does not know the machine's `shardKeys`. The node then asks its shards. */
function routesOf(definition: CheckedDefinition | undefined): Routes | undefined {
  if (definition?.shardKeys == null) return undefined;
  const { commands, queries, shardKeys } = definition;
  return { commands: Object.keys(commands), queries: Object.keys(queries), shardKeys };
}
