/** Turns what an application names as its state machine into plain data, from which another thread can load it. */
import { NAMED_LOGS } from '../apps/logs/module.ts';
import { ScriptoriumError } from '../base/errors.ts';
import type { Bundle } from '../node/machine/code.ts';
import type { MachineOptions } from '../node/machine/host.ts';

/** Without `bundle`, the worker bundles the module itself. */
export type MachineSource = MachineOptions & { readonly bundle?: Bundle };

/** Rejects with BAD_OPTION, or with STATE_MACHINE_FAILED if a file of the module is missing or has an error. */
export async function sourceOf(machine: unknown, secret?: unknown): Promise<MachineSource> {
  if (typeof machine === 'object' && machine !== null && 'module' in machine) {
    const options = machine as MachineOptions;
    // The copy of it in an application's bundle does not know where its module is.
    const isLogs = options.name === NAMED_LOGS.name && options.version === NAMED_LOGS.version;
    return { ...options, module: isLogs ? NAMED_LOGS.module : options.module };
  }
  const { releaseOf } = await import('../apps/typed/release/release.ts');
  const release = await releaseOf(machine);
  const text = typeof secret === 'string' || secret instanceof Uint8Array ? Buffer.from(secret).toString().trim() : '';
  // A shorter one is refused anyway, and may be any word.
  if (text.length < 32 || !release.bundle.text.includes(text)) return release;
  const why = 'its code has the secret, and would be stored on the scribes and in archives';
  throw new ScriptoriumError('BAD_OPTION', `machine: ${why}; keep the secret out of the objects that it uses`);
}
