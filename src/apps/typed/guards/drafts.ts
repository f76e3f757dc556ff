/** The parts of a state are proxies. This teaches them to the functions of the host that would take them for something else. */
import assert from 'node:assert';
import util from 'node:util';
import { draftOf, nativeCopy } from '../values/index.ts';
import { replace } from './scope.ts';

const COMPARISONS = ['deepEqual', 'notDeepEqual', 'deepStrictEqual', 'notDeepStrictEqual', 'partialDeepStrictEqual'];

export function disguiseDrafts(): void {
  const onCopies = (owner: object, name: string, count: number): void =>
    replace(owner, name, (self, given, original) =>
      original.apply(self, [...nativeCopy(given.slice(0, count)), ...given.slice(count)]),
    );
  onCopies(globalThis, 'structuredClone', 1);
  onCopies(util, 'isDeepStrictEqual', 2);
  for (const owner of [assert, assert.strict]) for (const name of COMPARISONS) onCopies(owner, name, 2);

  replace(util.types, 'isMap', (_, [value], original) => original(value) || draftOf(value)?.node.kind === 'map');
  replace(util.types, 'isSet', (_, [value], original) => original(value) || draftOf(value)?.node.kind === 'set');

  // A proxy can only be frozen together with its target, and drafts share theirs.
  replace(Object, 'freeze', (_, [value], original) => {
    const draft = draftOf(value);
    if (draft === undefined) return original(value);
    draft.isFrozen = true;
    return value;
  });
  replace(Object, 'isFrozen', (_, [value], original) => draftOf(value)?.isFrozen ?? original(value));
}
