/** The native `structuredClone` refuses proxies. Inside a machine, it is to copy parts of the state like any other data. */

import { decodeValue, encodeValue } from '../values/index.ts';
import { replace } from './ambient.ts';

let isInstalled = false;

export function allowCloningDrafts(): void {
  if (isInstalled) return;
  isInstalled = true;
  replace(globalThis, 'structuredClone', (self, given, original) => {
    try {
      return original.apply(self, given);
    } catch (error) {
      if ((error as Error | undefined)?.name !== 'DataCloneError') throw error;
      return decodeValue(encodeValue(given[0], 'structuredClone: value'));
    }
  });
}
