/** A bug that is put into a copy of the compiled core, and the check that must name it. */
import type { Cores } from '../cores.ts';
import type { Violation } from '../violation.ts';
import type { Patch } from './patched-core.ts';

export interface Mutant {
  readonly name: string;
  /** The rule it breaks. */
  readonly rule: string;
  /** The invariant that must be the first to fail in some seed. */
  readonly caughtBy: string;
  readonly patches: readonly Patch[];
  /** Runs one seed, for a mutant that the ordinary seeds do not expose. */
  readonly run?: (seed: number, cores: Cores) => { readonly violation: Violation | null };
}
