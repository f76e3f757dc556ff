/** Reads what the key-value store has answered. Bytes that it can never answer are a verdict about the cluster, not an accident. */
import { decodeAnswer } from '../../apps/kv/format.ts';
import { type Reply, replyParser } from '../../apps/resp/reply-parser.ts';

const SHOWN_CHARACTERS = 80;
/** Parsed after an answer. It comes out whole only if the answer ends where a reply ends. */
const END = 'end of the answer';

/** The state machine gave an answer that no state of it gives. */
export class WrongAnswer extends Error {}

/** The reply in the result of a command. Throws WrongAnswer unless the result is exactly one reply. */
export const replyToCommand = (result: Uint8Array): Reply => exactly(1, result, () => result)[0] as Reply;

/** The replies in the answer to a query of `count` reads. Throws WrongAnswer unless there are exactly so many. */
export const repliesToQuery = (answer: Uint8Array, count: number): Reply[] =>
  exactly(count, answer, () => decodeAnswer(answer).replies);

function exactly(count: number, answer: Uint8Array, replies: () => Uint8Array): Reply[] {
  const wrong = (cause?: unknown): WrongAnswer => {
    const shown = JSON.stringify(Buffer.from(answer).toString('latin1', 0, SHOWN_CHARACTERS));
    return new WrongAnswer(
      `the store answered ${shown}, which is not ${count === 1 ? 'one reply' : `${count} replies`}`,
      { cause },
    );
  };
  const found: Reply[] = [];
  const fail = (error: Error): never => {
    throw error;
  };
  try {
    replyParser((reply) => found.push(reply), fail)(Buffer.concat([replies(), Buffer.from(`+${END}\r\n`)]));
  } catch (cause) {
    throw wrong(cause);
  }
  if (found.pop() !== END || found.length !== count) throw wrong();
  return found;
}
