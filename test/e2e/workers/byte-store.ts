/**
 * A state machine that costs next to nothing, so that a measurement shows what the worker costs. It keeps the bytes of all
 * commands, one after the other. A short command is only counted.
 */
import type { StateMachine } from '../../../src/machine/contract.ts';

const PIECE_BYTES = 16 * 1024;
const MIN_KEPT_BYTES = 1024;

export default function createByteStore(): StateMachine {
  const pieces: Uint8Array[] = [];
  let open = Buffer.allocUnsafeSlow(PIECE_BYTES);
  let end = 0;
  const count = new Float64Array(1);
  const countBytes = new Uint8Array(count.buffer);
  return {
    apply(command) {
      count[0]! += 1;
      if (command.length < MIN_KEPT_BYTES) return undefined;
      if (end + command.length > open.length) {
        pieces.push(open.subarray(0, end));
        open = Buffer.allocUnsafeSlow(Math.max(PIECE_BYTES, command.length));
        end = 0;
      }
      open.set(command, end);
      end += command.length;
      return undefined;
    },
    read: () => countBytes,
    snapshot: () => [countBytes, ...pieces, open.subarray(0, end)],
    restore(stored) {
      for (const piece of stored) pieces.push(piece);
      countBytes.set(pieces.shift() as Uint8Array);
    },
  };
}
