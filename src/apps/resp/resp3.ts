/** Converts Redis replies from protocol version 2 to 3. Of the types used here, only null is encoded differently. */
import type { Piece } from './encode.ts';

const NULL = Buffer.from('_\r\n');
const LINE_FEED = 10;
const [BULK, ARRAY, MINUS] = [0x24, 0x2a, 0x2d];

export function inVersion3(piece: Piece): Piece {
  const bytes =
    typeof piece === 'string'
      ? Buffer.from(piece, 'latin1')
      : Buffer.from(piece.buffer, piece.byteOffset, piece.byteLength);
  const parts: Buffer[] = [];
  let kept = 0;
  let offset = 0;
  while (offset < bytes.length) {
    const type = bytes[offset];
    const end = bytes.indexOf(LINE_FEED, offset) + 1;
    if (end === 0) throw new Error('a reply without an end');
    if ((type === BULK || type === ARRAY) && bytes[offset + 1] === MINUS) {
      parts.push(bytes.subarray(kept, offset), NULL);
      kept = end;
    }
    offset = type === BULK && kept !== end ? end + Number(bytes.toString('latin1', offset + 1, end - 2)) + 2 : end;
  }
  return kept === 0 ? piece : Buffer.concat([...parts, bytes.subarray(kept)]);
}
