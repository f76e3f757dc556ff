/**
 * Encodes and decodes the Raft messages between workers and scribes (core/messages.ts). The decoder refuses messages
 * with impossible contents, so that the core need not handle them (N20). Decoded batches are views of the frame.
 */

import type { Append, AppendReply, Candidacy, Message, ProbeReply, ReadReply } from '../core/messages.ts';
import type { Batch } from '../core/types.ts';
import { checkAdjacent, decodeBatches } from './batch/batch.ts';
import { type ByteReader, badFrame } from './byte-reader.ts';
import type { ByteWriter } from './byte-writer.ts';
import { type Codec, choice, custom, flag, nullable, struct, u32, u64 } from './codec.ts';
import { CONFIGURATION_OR_EMPTY, LOGGED_CONFIGURATION } from './configuration.ts';
import { ENTRY_ID, ID, SERVER_ADDRESS, SET, UUID } from './fields.ts';
import { FRAME_TYPES, finishHead, frameInPlace, openFrame, peekFrameType, readHead, startFrame } from './frame.ts';

/** Reads the term of a candidate or a leader. Throws BAD_FRAME for term 0, in which there is no election. */
function readPositiveTerm(head: ByteReader): number {
  const term = head.u64();
  if (term === 0) throw badFrame('term 0');
  return term;
}

const POSITIVE_TERM = custom(readPositiveTerm, u64.write);
const OPTIONAL_ENTRY_ID = nullable(ENTRY_ID);
const WORKER = struct({ workerId: ID, incarnation: UUID, address: SERVER_ADDRESS });
const LEADER = { term: POSITIVE_TERM, incarnation: UUID };
/** A time in milliseconds. The writer drops the fraction, and writes a negative time as 0. */
const WHOLE_MILLIS = u64.convert(Number, (millis) => Math.floor(Math.max(0, millis)));

/** A candidate asks for votes in a new term (R2), so the last entry of its log must have a lower term. */
const candidacy = <Vote extends Candidacy>(vote: Codec<Vote>): Codec<Vote> =>
  vote.refuse("a vote request whose term is not above its last entry's term", ({ term, tail }) => tail.term >= term);

const PROBE_REPLY = struct({
  round: u64,
  term: u64,
  tail: ENTRY_ID,
  logStart: ENTRY_ID,
  commit: ENTRY_ID,
  configuration: struct({ id: ENTRY_ID, configuration: CONFIGURATION_OR_EMPTY }),
  leader: nullable(struct({ identity: WORKER, term: POSITIVE_TERM, silentMillis: WHOLE_MILLIS })),
  leaderLive: flag,
  storage: choice(['ok', 'not-member', 'repairing']),
});

/**
 * The messages whose format is declared in HEADS. Appends and their replies are excluded: they are on the hot path, so
 * they are encoded by hand.
 */
type Declared = Exclude<Message, Append | AppendReply>;

/** The head of each message. core/messages.ts explains the fields. */
const HEADS: { readonly [One in Declared as One['kind']]: Codec<Omit<One, 'kind' | 'batches'>> } = {
  probe: struct({ round: u64 }),
  probeReply: PROBE_REPLY,
  vote: candidacy(struct({ ...LEADER, tail: ENTRY_ID })),
  transferVote: candidacy(struct({ ...LEADER, tail: ENTRY_ID, askedIn: POSITIVE_TERM })),
  voteReply: struct({
    requestTerm: POSITIVE_TERM,
    term: u64,
    reason: choice(['granted', 'stale-term', 'already-voted', 'log-behind', 'leader-live', 'storage']),
    tail: ENTRY_ID,
  }),
  takeOver: struct({ ...LEADER, tail: ENTRY_ID }),
  leaderNotice: struct({ term: u64, leader: nullable(WORKER) }),
  leaderGone: struct({
    turn: u32,
    answer: custom<ProbeReply>((head) => ({ kind: 'probeReply', ...PROBE_REPLY.read(head) }), PROBE_REPLY.write),
  }),
  commitConflict: struct({ ...LEADER, committed: ENTRY_ID }),
  fetch: struct({ ...LEADER, source: UUID, upTo: ENTRY_ID, leaderTimeoutMillis: u32 }),
  configurationNotice: struct({ term: POSITIVE_TERM, configuration: LOGGED_CONFIGURATION, committed: flag }),
  follow: struct({ tail: ENTRY_ID }),
  read: struct({ request: u64, prev: ENTRY_ID, asOf: OPTIONAL_ENTRY_ID, maxBytes: u32, takesStubs: SET }),
  readReply: struct({
    request: u64,
    outcome: choice(['entries', 'conflict', 'gone', 'unable', 'unknown']),
    hint: ENTRY_ID,
    commit: ENTRY_ID,
  }),
  indexRequest: struct({ request: u64 }),
  indexReply: struct({ request: u64, index: nullable(u64) }),
  time: struct({ wallMillis: WHOLE_MILLIS }),
};

function writeAppend(head: ByteWriter, message: Append): void {
  head.u64(message.term);
  head.hex128(message.incarnation);
  ENTRY_ID.write(head, message.prev);
  head.u64(message.commit);
  head.u64(message.round);
  head.u8(message.echo ? 1 : 0);
  head.u32(message.leaseMillis);
  head.u32(message.leaderTimeoutMillis);
}

function readAppend(head: ByteReader, batches: readonly Batch[]): Append {
  const message: Append = {
    kind: 'append',
    term: readPositiveTerm(head),
    incarnation: head.hex128(),
    prev: ENTRY_ID.read(head),
    commit: head.u64(),
    round: head.u64(),
    echo: head.flag(),
    leaseMillis: head.u32(),
    leaderTimeoutMillis: head.u32(),
    batches,
  };
  const end = checkAdjacent(message.prev, batches);
  if (end.term > message.term) throw badFrame("an entry whose term is later than the leader's term");
  return message;
}

function writeAppendReply(head: ByteWriter, message: AppendReply): void {
  head.u64(message.term);
  head.hex128(message.incarnation);
  ENTRY_ID.write(head, message.durable);
  OPTIONAL_ENTRY_ID.write(head, message.conflict);
  head.u64(message.round);
  head.u32(message.leaseMillis);
  head.u64(Math.round(message.fsyncMicros));
}

const readAppendReply = (head: ByteReader): AppendReply => ({
  kind: 'appendReply',
  term: readPositiveTerm(head),
  incarnation: head.hex128(),
  durable: ENTRY_ID.read(head),
  conflict: OPTIONAL_ENTRY_ID.read(head),
  round: head.u64(),
  leaseMillis: head.u32(),
  fsyncMicros: head.u64(),
});

function readMessage(type: number, head: ByteReader, batches: readonly Batch[]): Message {
  if (type === FRAME_TYPES.append) return readAppend(head, batches);
  if (type === FRAME_TYPES.appendReply) return readAppendReply(head);
  const message = readHead(HEADS, 'message between peers', type, head);
  if (message.kind !== 'readReply') return message;
  if (message.outcome !== 'entries' && batches.length > 0) throw badFrame('entries in the reply to a failed read');
  checkAdjacent(null, batches);
  return Object.assign(message, { batches });
}

const NO_BATCHES: readonly Batch[] = [];
const HEAD_CAPACITY = 128;

const carriesBatches = (message: Message): message is Append | ReadReply =>
  message.kind === 'append' || message.kind === 'readReply';

/**
 * Returns true if the frame is of a type that can hold batches. Decoded batches are views of the frame, so the memory
 * of such a frame must not be reused after decoding.
 */
export function framesBatches(frame: Uint8Array): boolean {
  const type = peekFrameType(frame);
  return type === FRAME_TYPES.append || type === FRAME_TYPES.readReply;
}

/**
 * Encodes a message as a frame. If the message has exactly one batch, and the memory in front of the batch is free, the
 * frame is built in place without copying the batch.
 */
export function encodeMessage(message: Message): Uint8Array {
  const batches = carriesBatches(message) ? message.batches : NO_BATCHES;
  let batchBytes = 0;
  for (const batch of batches) batchBytes += batch.bytes.length;
  const writer = startFrame(FRAME_TYPES[message.kind], HEAD_CAPACITY);
  if (message.kind === 'append') writeAppend(writer, message);
  else if (message.kind === 'appendReply') writeAppendReply(writer, message);
  else (HEADS[message.kind] as Codec<unknown>).write(writer, message);
  finishHead(writer, batchBytes);
  const head = writer.written();
  if (batches.length === 0) return head;
  const frame = batches.length === 1 ? frameInPlace(head, batches[0]!.bytes) : null;
  return frame ?? Buffer.concat([head, ...batches.map(({ bytes }) => bytes)], head.length + batchBytes);
}

/** Decodes and validates one frame. Throws BAD_FRAME or BAD_BATCH. */
export function decodeMessage(frame: Uint8Array): Message {
  const { type, head, batches: batchBytes } = openFrame(frame);
  const batches = batchBytes.length === 0 ? NO_BATCHES : decodeBatches(batchBytes);
  const message = readMessage(type, head, batches);
  head.end();
  if (batches.length > 0 && !carriesBatches(message)) throw badFrame('batches after a message that must have none');
  return message;
}
