/** A counter without snapshots. A command is an amount to add, as text. Every result and answer is the total. */
import type { StateMachine } from 'scriptorium/machine';

export default function createCounter(): StateMachine {
  let total = 0n;
  const answer = () => Buffer.from(String(total));
  return {
    apply(command) {
      total += BigInt(Buffer.from(command).toString()); // If this throws, the error is the command's result.
      return answer();
    },
    read: answer,
  };
}
