/** A counter without snapshots. A command is an amount to add, as text; its result, and any query's answer, is the total. */
import type { StateMachine } from 'scriptorium/machine';

export default function createCounter(): StateMachine {
  let total = 0n;
  const answer = () => Buffer.from(String(total));
  return {
    apply(command) {
      total += BigInt(Buffer.from(command).toString()); // throws for what is no number: that is the command's result
      return answer();
    },
    read: answer,
  };
}
