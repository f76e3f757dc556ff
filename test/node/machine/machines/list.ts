/** Remembers every command. Each is a piece of its snapshot. */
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
