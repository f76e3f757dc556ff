/**
 * Parses the answers of the key-value store, which are replies in the Redis protocol. A malformed answer throws
 * WrongAnswer, because it shows a bug in the cluster and cannot be explained by an injected fault.
 */
import { decodeAnswer } from '../../apps/kv/format.ts';
import { type Reply, replyParser } from '../../apps/resp/reply-parser.ts';

const SHOWN_CHARACTERS = 80;
/**
 * The text of a sentinel reply, which is appended to an answer before parsing. If the answer ends in the middle of a
 * reply, the parser fails or swallows the sentinel as the rest of that reply. Either way, the truncation is noticed.
 */
const END = 'end of the answer';

/** The cluster gave an answer that a correct cluster cannot give. This error makes a stress run's verdict `invalid`. */
export class WrongAnswer extends Error {}

/** Returns the reply in the result of a command. Throws WrongAnswer unless the result is exactly one reply. */
export const replyToCommand = (result: Uint8Array): Reply => exactly(1, result, () => result)[0] as Reply;

/** Returns the replies to a query of `count` reads. Throws WrongAnswer unless there are exactly `count` replies. */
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
