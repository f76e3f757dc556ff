/** A state machine for benchmarks. It only counts commands and returns no results, so it costs almost nothing. */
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
