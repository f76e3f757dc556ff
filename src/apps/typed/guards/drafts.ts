/**
 * Makes built-in functions treat drafts as the plain data that they stand for. A draft is a proxy, so functions such as
 * `structuredClone`, `assert.deepEqual` and `util.types.isMap` would otherwise throw or give wrong answers for it.
 */
import assert from 'node:assert';
import util from 'node:util';
import v8 from 'node:v8';
import { draftOf, nativeCopy } from '../values/index.ts';
import { replace } from './scope.ts';

const COMPARISONS = ['deepEqual', 'notDeepEqual', 'deepStrictEqual', 'notDeepStrictEqual', 'partialDeepStrictEqual'];
/** Methods that Set has in newer versions of Node.js. They do not modify the Set, so they can run on a copy. */
const SET_ALGEBRA = [
  'union',
  'intersection',
  'difference',
  'symmetricDifference',
  'isSubsetOf',
  'isSupersetOf',
  'isDisjointFrom',
];

export function disguiseDrafts(): void {
  // Wraps a function so that its first `count` arguments are replaced by copies without drafts.
  const onCopies = (owner: object, name: string, count: number): void =>
    replace(owner, name, (self, given, original) =>
      original.apply(self, [...nativeCopy(given.slice(0, count)), ...given.slice(count)]),
    );
  onCopies(globalThis, 'structuredClone', 1);
  onCopies(v8, 'serialize', 1);
  onCopies(util, 'isDeepStrictEqual', 2);
  for (const owner of [assert, assert.strict]) for (const name of COMPARISONS) onCopies(owner, name, 2);

  replace(util.types, 'isMap', (_, [value], original) => original(value) || draftOf(value)?.kind === 'map');
  replace(util.types, 'isSet', (_, [value], original) => original(value) || draftOf(value)?.kind === 'set');

  // Replace these methods on Set.prototype, not just on drafts, because some libraries call them directly, as in
  // `Set.prototype.difference.call(draft, …)`.
  for (const name of SET_ALGEBRA)
    replace(Set.prototype, name, (self, given, original) =>
      original.apply(draftOf(self) ? nativeCopy(self) : self, given),
    );

  // Freezing a proxy freezes the proxy's target object. Many drafts share one empty object as their target, so that
  // would affect other drafts too. Instead, only mark the draft as frozen.
  replace(Object, 'freeze', (_, [value], original) => {
    const draft = draftOf(value);
    if (draft === undefined) return original(value);
    draft.isFrozen = true;
    return value;
  });
  for (const name of ['isFrozen', 'isSealed'])
    replace(Object, name, (_, [value], original) => draftOf(value)?.isFrozen ?? original(value));
  replace(Object, 'isExtensible', (_, [value], original) => !draftOf(value)?.isFrozen && original(value));
}
