/**
 * Parses what a Redis server sends, with the library redis-parser. That library trusts the lengths that the input
 * declares, so it must never get input from clients. Use request-parser.ts for such input (decision 0073).
 */
import RedisParser from 'redis-parser';
import { command } from './encode.ts';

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

/**
 * Like `replyParser`, but strings are returned as Buffers and numbers as strings, so that both stay exact. `failed`
 * also gets any error that `take` throws.
 */
export function binaryReplyParser(
  take: (reply: unknown) => void,
  failed: (error: Error) => void,
): (bytes: Buffer) => void {
  const handlers = { returnReply: take, returnError: take, returnFatalError: failed };
  const parser = new RedisParser({ ...handlers, returnBuffers: true, stringNumbers: true });
  return (bytes) => {
    try {
      parser.execute(bytes);
    } catch (error) {
      failed(error as Error);
    }
  };
}

/**
 * Returns only the `SELECT` commands in a piece of a replication stream. A worker that skips a log entry must still
 * apply the entry's `SELECT` commands, because they choose the database for later commands.
 */
export function selectionsIn(effects: readonly Uint8Array[]): readonly Uint8Array[] {
  const selections: Uint8Array[] = [];
  const reply = (words: Reply): void => {
    if (Array.isArray(words) && words[0] === 'SELECT') selections.push(command('SELECT', String(words[1])));
  };
  const parse = replyParser(reply, () => {});
  for (const bytes of effects) parse(Buffer.from(bytes));
  return selections;
}
