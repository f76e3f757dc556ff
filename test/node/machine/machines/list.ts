/** A state machine that keeps every command, each as one piece of its snapshot. */
import type { StateMachine } from '../../../../src/node/machine/contract.ts';

export default function create(): StateMachine {
  let commands: Uint8Array[] = [];
  return {
    apply: (command) => Buffer.from(String(commands.push(command.slice()))),
    read: () => Buffer.concat(commands),
    snapshot: () => commands,
    restore(pieces) {
      commands = Array.from(pieces, (piece) => piece.slice());
    },
  };
}
