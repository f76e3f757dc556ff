/**
 * Parses what a Redis server sends, with the library redis-parser. That library trusts the lengths that the input
 * declares, so it must never get input from clients. Use `RequestParser` for such input.
 */
import RedisParser from 'redis-parser';
import { type RespParser, resp } from 'scriptorium/service';

/** Strings are decoded as UTF-8, an error reply becomes an Error, and nil becomes null. */
export type Reply = string | number | null | Error | readonly Reply[];

export const replyParser: RespParser<Reply> = (take, failed) => {
  const parser = new RedisParser({ returnReply: take, returnError: take, returnFatalError: failed });
  return (bytes) => parser.execute(bytes);
};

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
    if (Array.isArray(words) && words[0] === 'SELECT') selections.push(resp.command('SELECT', String(words[1])));
  };
  const parse = replyParser(reply, () => {});
  for (const bytes of effects) parse(Buffer.from(bytes));
  return selections;
}
