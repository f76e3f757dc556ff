/**
 * A state machine that keeps every command as one piece of its snapshot. The command `fill COUNT BYTES` adds COUNT
 * pieces of BYTES bytes instead. A piece such as `throw in snapshot` or `exit in restore` makes the named method
 * misbehave when it reaches that piece.
 */
import { createHash } from 'node:crypto';
import type { StateMachine } from '../../../../src/node/machine/contract.ts';

const SLOW_MILLIS = 100;
const MAX_WORDS = 32;

function misbehave(piece: Uint8Array, place: string): void {
  if (piece.length > MAX_WORDS) return;
  const [verb, , where] = Buffer.from(piece).toString().split(' ');
  if (where !== place) return;
  if (verb === 'throw') throw new Error(`no ${place} today`);
  if (verb === 'exit') process.exit(7);
  if (verb === 'loop') for (;;);
  if (verb === 'sleep') Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, SLOW_MILLIS);
}

export default function createHoarder(): StateMachine {
  const pieces: Uint8Array[] = [];
  return {
    apply(command) {
      const [word, count, bytes] = Buffer.from(command).toString().split(' ');
      if (word !== 'fill') pieces.push(new Uint8Array(command));
      else for (let piece = 1; piece <= Number(count); piece++) pieces.push(new Uint8Array(Number(bytes)).fill(piece));
      return undefined;
    },
    /** The number of pieces, and a hash of them and their lengths. */
    read() {
      const hash = createHash('sha1');
      for (const piece of pieces) hash.update(`${piece.length} `).update(piece);
      return Buffer.from(`${pieces.length} ${hash.digest('hex')}`);
    },
    *snapshot() {
      for (const piece of pieces) {
        misbehave(piece, 'snapshot');
        yield piece;
      }
    },
    restore(given) {
      for (const piece of given) {
        misbehave(piece, 'restore');
        pieces.push(piece);
      }
    },
  };
}
