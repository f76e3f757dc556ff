/** A state machine that prints more than any pipe holds. */
import type { StateMachine } from '../../src/node/machine/contract.ts';

export default function createTalkativeMachine(): StateMachine {
  let count = 0;
  return {
    apply() {
      count += 1;
      console.log('.'.repeat(100_000));
      console.error('.'.repeat(100_000));
      return Buffer.from(String(count));
    },
    read: () => Buffer.from(String(count)),
  };
}
