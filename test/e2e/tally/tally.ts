/** A state machine that counts its commands. Each answer names the version of the code that counted. */
import type { StateMachine } from '../../../src/node/machine/contract.ts';

export function createTally(version: number, refuses: (count: number) => boolean = () => false): StateMachine {
  let count = 0;
  const answer = (): Uint8Array => Buffer.from(`${version} ${count}`);
  return {
    name: 'tally',
    apply() {
      count++;
      return answer();
    },
    read: answer,
    snapshot: () => [Buffer.from(`${count}`)],
    restore(pieces) {
      for (const piece of pieces) count = Number(Buffer.from(piece).toString());
      if (refuses(count)) throw new Error(`${count} is too much for me`);
    },
  };
}
