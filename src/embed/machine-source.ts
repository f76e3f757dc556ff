/** Turns the option `machine` of `startNode` into plain data, from which the node's thread can load the machine. */

import { NAMED_LOGS } from '../apps/logs/module.ts';
import { markedVersion } from '../apps/typed/format/seal.ts';
import { ScriptoriumError } from '../base/errors.ts';
import { encodeSettings } from '../base/machine-settings.ts';
import { lazily, retry } from '../base/shortage.ts';
import type { Bundle } from '../node/machine/code.ts';
import type { MachineOptions } from '../node/machine/host.ts';
import type { PoolOptions } from '../node/machine/thread-pool.ts';

const importRelease = lazily(() => import('../apps/typed/release/release.ts'));

/** A state machine's options and its code. If `bundle` is absent, the worker loads or bundles the module itself. */
export type MachineSource = MachineOptions & { readonly bundle?: Bundle };

/** A `MachineSource` that can be sent to another thread. `module` is a string, because a URL cannot be cloned. */
export type PortableSource = Omit<MachineSource, 'module'> & { readonly module: string };

export const portable = (source: MachineSource): PortableSource => ({ ...source, module: source.module.href });

/** Returns the hash of the code if it is a typed state machine. */
export const typedCodeOf = ({ bundle }: Pick<MachineSource, 'bundle'>): string | undefined =>
  bundle !== undefined && markedVersion(bundle.text) > 0 ? bundle.hash : undefined;

/** What a node can know of its state machine without bundling it. This only decides what is loaded in advance. */
export interface ExpectedMachine extends Pick<PoolOptions, 'resourceLimits'> {
  readonly isTyped: boolean;
  /** True if the machine runs in the node's thread: it is no code of the user's, and has no limits of its own. */
  readonly isInline: boolean;
}

function optionsOf(machine: unknown): MachineOptions {
  const hasOptions = typeof machine === 'object' && machine !== null && 'module' in machine;
  return (hasOptions ? machine : { module: machine }) as MachineOptions;
}

const isNamedLogs = ({ name, version }: MachineOptions): boolean =>
  name === NAMED_LOGS.name && version === NAMED_LOGS.version;

export function expectedOf(machine: unknown): ExpectedMachine {
  const options = optionsOf(machine);
  const { module, resourceLimits } = options;
  const { text } = Object(module) as Partial<Bundle>; // a built machine has its text
  return {
    resourceLimits,
    isInline: isNamedLogs(options) && resourceLimits === undefined,
    isTyped: typeof module === 'function' || (typeof text === 'string' && markedVersion(text) > 0),
  };
}

/**
 * Bundles the state machine, and checks that neither its code nor its settings contain one of the `secrets`. Rejects
 * with BAD_OPTION, or with STATE_MACHINE_FAILED if a file of the module is missing or has an error.
 */
export async function sourceOf(machine: unknown, secrets?: unknown, settings?: unknown): Promise<MachineSource> {
  const options = optionsOf(machine);
  if (options.settings !== undefined)
    throw new ScriptoriumError(
      'BAD_OPTION',
      'machine.settings: pass the settings as a separate option, as in startNode({ machine, settings })',
    );
  // Built-in state machines take no settings. Only built-in state machines have a `version`.
  if (options.version !== undefined && encodeSettings(settings) !== undefined)
    throw new ScriptoriumError('BAD_OPTION', `the state machine "${options.name}" takes no settings; leave them out`);
  // NAMED_LOGS finds its module relative to its own file. If the application has bundled a copy of NAMED_LOGS, that
  // copy has a wrong module URL. So use the URL from the installed package.
  if (isNamedLogs(options)) return { ...options, module: NAMED_LOGS.module };
  if (options.version !== undefined && options.module instanceof URL) return options;
  const { releaseOf } = await retry(importRelease);
  const release = await releaseOf(options.module, settings);
  const spellings = [secrets].flat().flatMap(spellingsOf);
  if (spellings.some((text) => release.bundle.settings?.includes(text)))
    throw new ScriptoriumError(
      'BAD_OPTION',
      'settings: they contain the secret, and would be stored on the scribes and in archives; remove the secret',
    );
  if (!spellings.some((text) => release.bundle.text.includes(text))) return { ...options, ...release };
  const why = 'its code contains the secret, and would be stored on the scribes and in archives';
  throw new ScriptoriumError('BAD_OPTION', `machine: ${why}; keep the secret out of the files that it imports`);
}

/** Returns the encodings in which the secret might appear in source code or settings. */
function spellingsOf(secret: unknown): readonly string[] {
  if (typeof secret !== 'string' && !(secret instanceof Uint8Array)) return [];
  const texts = (['utf8', 'hex', 'base64'] as const).map((encoding) => Buffer.from(secret).toString(encoding).trim());
  // Ignore short texts. They could match ordinary words, and a short secret is refused later anyway.
  return texts.filter((text) => text.length >= 32);
}
