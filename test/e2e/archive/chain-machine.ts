/**
 * A state machine whose state is the number of its commands and a hash of all of them, in order. Every command and
 * query returns that state.
 */
import { createHash } from 'node:crypto';
import type { StateMachine } from '../../../src/node/machine/contract.ts';

export default function createChainMachine(): StateMachine {
  let state = '0:';
  return {
    apply(command) {
      const hash = createHash('sha256').update(state).update(command).digest('hex').slice(0, 32);
      state = `${Number.parseInt(state, 10) + 1}:${hash}`;
      return Buffer.from(state);
    },
    read: () => Buffer.from(state),
    digest: () => state,
    snapshot: () => [Buffer.from(state)],
    restore(pieces) {
      state = Buffer.concat([...pieces]).toString();
    },
  };
}
