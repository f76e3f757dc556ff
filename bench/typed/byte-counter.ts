/** The byte counter that a typed one is compared with. A command is an amount to add, as text, and its result is the new total. */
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
