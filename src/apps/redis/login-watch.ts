/**
 * Tells from the replies of a Redis server when a client has logged in. Until then, each reply is one line: an error, or the
 * answer to `RESET`. (That to `QUIT` ends the connection.)
 */
const LINE_FEED = 10;
const REPLIES_BEFORE_LOGIN = /^(?:-|\+R|\+$)/;

/** Returns a function that must see all replies of one connection. It calls `known` once. */
export function watchForLogin(known: () => void): (replies: Buffer) => void {
  let isKnown = false;
  /** The first two characters of the current line. */
  let start = '';
  return (replies) => {
    for (let position = 0; !isKnown && position < replies.length; position++) {
      const byte = replies[position] as number;
      if (byte === LINE_FEED) start = '';
      else if (start.length < 2) {
        start += String.fromCharCode(byte);
        isKnown = !REPLIES_BEFORE_LOGIN.test(start);
        if (isKnown) known();
      }
    }
  };
}
