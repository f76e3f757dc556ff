/**
 * The error that stops a run when an invariant breaks. docs/internals/testing/invariants.md explains the invariants.
 */
export class Violation extends Error {
  readonly invariant: string;

  constructor(invariant: string, detail: string) {
    super(`${invariant}: ${detail}`);
    this.name = 'Violation';
    this.invariant = invariant;
  }
}

/** Unless `holds`, stop the run and name the invariant. `detail` is built only then. */
export function demand(holds: boolean, invariant: string, detail: () => string): asserts holds {
  if (!holds) throw new Violation(invariant, detail());
}
