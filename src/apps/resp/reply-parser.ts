/**
 * Parses what a Redis server sends, with the library redis-parser. That library trusts the lengths that the input
 * declares, so it must never get input from clients. Use request-parser.ts for such input.
 */
import RedisParser from 'redis-parser';

/** A parsed reply. Strings are decoded as UTF-8, an error reply becomes an Error, and nil becomes null. */
export type Reply = string | number | null | Error | readonly Reply[];

/**
 * Returns a function to call with each chunk of received bytes. That function calls `take` for each complete reply, and
 * `failed` on malformed input.
 */
export function replyParser(take: (reply: Reply) => void, failed: (error: Error) => void): (bytes: Buffer) => void {
  const parser = new RedisParser({ returnReply: take, returnError: take, returnFatalError: failed });
  return (bytes) => parser.execute(bytes);
}
