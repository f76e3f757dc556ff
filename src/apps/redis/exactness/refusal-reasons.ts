/**
 * Adds the reason and the remedy to the errors with which a server's ACL refuses an inexact command. The replies are followed
 * line by line, and values are skipped by their lengths, so a value that resembles such an error stays as it is.
 */
const LINE_FEED = 0x0a;
const MINUS = 0x2d;
const ZERO = 0x30;
/** `$`, `=` and `!` begin a line with the length of a value. */
const hasLength = (type: number): boolean => type === 0x24 || type === 0x3d || type === 0x21;
const REFUSAL = /no permissions to run the '([^']+)' command/;

/** Returns a function that must get all replies of one connection, and gives what the client is to get. */
export function explainRefusals(refused: ReadonlyMap<string, string>): (replies: Buffer) => Buffer {
  if (refused.size === 0) return (replies) => replies;
  /** The first byte of the current line; 0 before it. */
  let type = 0;
  /** The length that the current line gives; negative for none. */
  let length = 0;
  let skip = 0;
  return (replies) => {
    let pieces: Buffer[] | null = null;
    let copied = 0;
    let lineStart = 0;
    let position = skip;
    for (; position < replies.length; position++) {
      const byte = replies[position] as number;
      if (type === 0) {
        type = byte;
        length = hasLength(byte) ? 0 : -1;
        lineStart = position;
      } else if (byte === LINE_FEED) {
        const note = type === MINUS ? noteFor(replies.toString('latin1', lineStart, position), refused) : null;
        if (note !== null) {
          pieces ??= [];
          pieces.push(replies.subarray(copied, position - 1), note);
          copied = position - 1;
        }
        if (length >= 0) position += length + 2;
        type = 0;
      } else if (byte === MINUS) length = -1;
      else if (length >= 0 && byte >= ZERO) length = length * 10 + byte - ZERO;
    }
    skip = position - replies.length;
    return pieces === null ? replies : Buffer.concat([...pieces, replies.subarray(copied)]);
  };
}

function noteFor(error: string, refused: ReadonlyMap<string, string>): Buffer | null {
  const name = REFUSAL.exec(error)?.[1]?.toLowerCase() ?? '';
  const reason = refused.get(name);
  if (reason === undefined) return null;
  const remedy = `to accept that a failover may change its result, start the workers with --engine-allow ${name}`;
  return Buffer.from(`. ${name.toUpperCase()} was not executed, because ${reason}; ${remedy}`);
}
