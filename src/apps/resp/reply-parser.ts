/** Parses what a Redis server sends, with the library redis-parser. It trusts lengths, which a server has written and no client (decision 0073). */
import RedisParser from 'redis-parser';
import { command } from './encode.ts';

/** Text is read as UTF-8. An error reply is an Error with its text; nil is null. */
export type Reply = string | number | null | Error | readonly Reply[];

/** Returns a function that takes the next bytes. `failed` is called if they are no reply. */
export function replyParser(take: (reply: Reply) => void, failed: (error: Error) => void): (bytes: Buffer) => void {
  const parser = new RedisParser({ returnReply: take, returnError: take, returnFatalError: failed });
  return (bytes) => parser.execute(bytes);
}

/**
 * A parser of replies in which text is a Buffer and a number is a string, so both stay exact. `failed` also gets what
 * `take` throws.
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

/** The `SELECT` commands among these effects. They must not be skipped, because they say which database later effects are for. */
export function selectionsIn(effects: readonly Uint8Array[]): readonly Uint8Array[] {
  const selections: Uint8Array[] = [];
  const reply = (words: Reply): void => {
    if (Array.isArray(words) && words[0] === 'SELECT') selections.push(command('SELECT', String(words[1])));
  };
  const parse = replyParser(reply, () => {});
  for (const bytes of effects) parse(Buffer.from(bytes));
  return selections;
}
