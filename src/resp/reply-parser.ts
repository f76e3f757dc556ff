/** Parses what a Redis server sends, with the library redis-parser. It trusts lengths, which a server has written and no client (decision 0007). */
import RedisParser from 'redis-parser';
import { command } from './encode-command.ts';

export interface ReplyHandlers {
  reply(reply: unknown): void;
  /** Called for an error reply, with its text. */
  refusal(message: string): void;
  /** Called if the bytes are no reply. */
  failed(error: Error): void;
}

/** Returns a function that takes the next bytes. */
export function replyParser({ reply, refusal, failed }: ReplyHandlers): (bytes: Buffer) => void {
  const parser = new RedisParser({
    returnReply: reply,
    returnError: ({ message }) => refusal(message),
    returnFatalError: failed,
  });
  return (bytes) => parser.execute(bytes);
}

/** The `SELECT` commands among these effects. They must not be skipped, because they say which database later effects are for. */
export function selectionsIn(effects: readonly Uint8Array[]): readonly Uint8Array[] {
  const selections: Uint8Array[] = [];
  const ignore = (): void => {};
  const reply = (words: unknown): void => {
    if (Array.isArray(words) && words[0] === 'SELECT') selections.push(command('SELECT', String(words[1])));
  };
  const parse = replyParser({ reply, refusal: ignore, failed: ignore });
  for (const bytes of effects) parse(Buffer.from(bytes));
  return selections;
}
