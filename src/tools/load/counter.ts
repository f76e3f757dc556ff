/** The state machine of a load that measures appends. It counts commands and has no results, so it costs next to nothing. */
import type { StateMachine } from '../../node/machine/contract.ts';

export default function counter(): StateMachine {
  let count = 0;
  const read = (): Buffer => Buffer.from(String(count));
  return {
    apply() {
      count += 1;
      return undefined;
    },
    read,
    snapshot: () => [read()],
    restore(pieces) {
      count = Number(Buffer.concat(Array.from(pieces, (piece) => Buffer.from(piece))).toString());
    },
  };
}
