/** A state machine whose command `damage` breaks an invariant of a value store, and swallows the error. */
import { draftOf, Store } from '../../../../src/apps/typed/values/index.ts';
import { ENCODED } from '../../../../src/apps/typed/values/pages.ts';
import type { StateMachine } from '../../../../src/node/machine/contract.ts';

export default function createCareless(): StateMachine {
  const store = new Store([1]);
  return {
    apply(command) {
      if (Buffer.from(command).toString() !== 'damage') return undefined;
      try {
        store.transact((list) => {
          draftOf(list)!.node.slots[0] = ENCODED;
          return list[0];
        });
      } catch {
        // A handler may catch any error, and so may the code that turns an error into an outcome.
      }
      return Buffer.from('all is well');
    },
    read: () => new Uint8Array(0),
  };
}
