/** Encodes and checks (N20) the messages between workers and scribes. Decoded batches are views of the frame. */
import type { Append, Message, ReadReply } from '../core/messages.ts';
import type { Batch } from '../core/types.ts';
import { decodeBatches } from './batch/batch.ts';
import { badFrame } from './byte-reader.ts';
import type { MessageCodec } from './codec.ts';
import {
  leaderGone,
  leaderNotice,
  probe,
  probeReply,
  takeOver,
  transferVote,
  vote,
  voteReply,
} from './election-codec.ts';
import { claimedType, FRAME_TYPES, finishHead, openFrame, startFrame } from './frame.ts';
import { frameInPlace } from './frame-headroom.ts';
import { indexReply, indexRequest, read, readReply } from './reading-codec.ts';
import { append, appendReply, configurationNotice, fetch, follow, objection } from './replication-codec.ts';

type MessageKind = Message['kind'];
type AnyCodec = MessageCodec<Message>;

const CODECS: { readonly [K in MessageKind]: MessageCodec<Extract<Message, { kind: K }>> } = {
  probe,
  probeReply,
  vote,
  takeOver,
  transferVote,
  voteReply,
  append,
  appendReply,
  read,
  readReply,
  fetch,
  configurationNotice,
  follow,
  leaderNotice,
  leaderGone,
  objection,
  indexRequest,
  indexReply,
};

const CODECS_BY_TYPE: readonly (AnyCodec | undefined)[] = Object.values(CODECS).reduce<(AnyCodec | undefined)[]>(
  (table, codec) => {
    table[codec.type] = codec as AnyCodec;
    return table;
  },
  new Array(FRAME_TYPES.objection + 1).fill(undefined),
);

const NO_BATCHES: readonly Batch[] = [];
const HEAD_CAPACITY = 128;

const carriesBatches = (message: Message): message is Append | ReadReply =>
  message.kind === 'append' || message.kind === 'readReply';

/** Returns true if the frame may hold batches. Decoded batches are views of the frame, so its memory must be kept. */
export function framesBatches(frame: Uint8Array): boolean {
  const type = claimedType(frame);
  return type === FRAME_TYPES.append || type === FRAME_TYPES.readReply;
}

/** Encodes a message as a frame. A single batch is not copied if the memory before it is free for the frame header. */
export function encodeMessage(message: Message): Uint8Array {
  const codec = CODECS[message.kind] as AnyCodec;
  const batches = carriesBatches(message) ? message.batches : NO_BATCHES;
  let batchBytes = 0;
  for (const batch of batches) batchBytes += batch.bytes.length;
  const writer = startFrame(codec.type, HEAD_CAPACITY);
  codec.write(writer, message);
  finishHead(writer, batchBytes);
  const head = writer.written();
  if (batches.length === 0) return head;
  const frame = batches.length === 1 ? frameInPlace(head, batches[0]!.bytes) : null;
  return frame ?? Buffer.concat([head, ...batches.map(({ bytes }) => bytes)], head.length + batchBytes);
}

/** Decodes and validates one frame. Throws BAD_FRAME or BAD_BATCH. */
export function decodeMessage(frame: Uint8Array): Message {
  const { type, head, batches: batchBytes } = openFrame(frame);
  const codec = CODECS_BY_TYPE[type];
  if (codec === undefined) throw badFrame(`no message between peers has type ${type}`);
  const batches = batchBytes.length === 0 ? NO_BATCHES : decodeBatches(batchBytes);
  const message = codec.read(head, batches);
  head.end();
  if (batches.length > 0 && !carriesBatches(message)) throw badFrame('batches behind a message that has none');
  return message;
}
