/** A state machine that returns eight new bytes for each command, so that the cost of results is counted too. */
import type { StateMachine } from '../../../src/node/machine/contract.ts';

export default function answering(): StateMachine {
  let count = 0;
  const read = (): Buffer => {
    const result = Buffer.allocUnsafe(8);
    result.writeDoubleLE(count);
    return result;
  };
  return {
    apply() {
      count += 1;
      return read();
    },
    read,
  };
}
