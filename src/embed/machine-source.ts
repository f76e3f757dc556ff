/** Turns what an application names as its state machine into plain data, from which another thread can load it. */
import type { Bundle } from '../node/machine/code.ts';
import type { MachineOptions } from '../node/machine/host.ts';

/** Without `bundle`, the worker bundles the module itself. */
export type MachineSource = MachineOptions & { readonly bundle?: Bundle };

/** Rejects with BAD_OPTION, or with STATE_MACHINE_FAILED if a file of the module is missing or has an error. */
export async function sourceOf(machine: unknown): Promise<MachineSource> {
  if (typeof machine === 'object' && machine !== null && 'module' in machine) return { ...(machine as MachineOptions) };
  const { releaseOf } = await import('../apps/typed/release/release.ts');
  return await releaseOf(machine);
}
