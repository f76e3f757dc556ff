/**
 * The format of a frame, the unit in which servers and clients send messages.
 *
 * This folder defines the binary formats of the network protocol. A connection starts with a handshake (handshake.ts),
 * which agrees on a protocol version (handshake.ts). It then carries Raft messages between servers (message.ts), or
 * requests and replies of clients (client-protocol.ts). Log entries travel in batches (batch/), and large data in blobs
 * (blob.ts). Most formats are declared with codec.ts. Decoders treat all input as untrusted.
 *
 * A frame carries one message. It consists of a 24-byte header and a head with the message fields. In some messages,
 * a payload follows: batches of log entries, or a piece of a blob.
 *
 * Every byte is protected by a checksum (N04). The frame's checksum covers only the header and the head, because the
 * payload already has checksums of its own. A batch can thus be sent without computing a checksum over it again.
 *
 *    0 u32 CRC32C of bytes [4, headBytes)
 *    4 u32 headBytes: length of header and head
 *    8 u8  type      9 u8 flags = 0     10 u16 reserved = 0
 *   12 u32 frameBytes: length of the whole frame
 *   16 u64 sublog: the link's shard in a Hello or a Welcome, and 0 in every other frame
 *   24 head, up to headBytes; then the payload, up to frameBytes
 */

import { crc32c } from '../base/addon/addon.ts';
import { bufferView } from '../base/bytes.ts';
import { MAX_FRAME_BYTES } from '../core/limits.ts';
import { ByteReader, badFrame, u32At } from './byte-reader.ts';
import { ByteWriter } from './byte-writer.ts';
import type { Table, UnionOf } from './codec.ts';

export const FRAME_HEADER_BYTES = 24;
const HEAD_BYTES_OFFSET = 4;
const TYPE_OFFSET = 8;
const FRAME_BYTES_OFFSET = 12;
const SUBLOG_OFFSET = 16;
const NO_BYTES = Buffer.alloc(0);

/** The number that identifies each frame type on the wire. Never reuse the number of a removed type. */
export const FRAME_TYPES = {
  hello: 1,
  welcome: 2,
  refusal: 3,
  ping: 4,
  pong: 5,
  probe: 16,
  probeReply: 17,
  vote: 18,
  voteReply: 19,
  append: 20,
  appendReply: 21,
  read: 22,
  readReply: 23,
  fetch: 24,
  follow: 25,
  leaderNotice: 26,
  indexRequest: 27,
  indexReply: 28,
  configurationNotice: 29,
  takeOver: 30,
  transferVote: 31,
  leaderGone: 32,
  commitConflict: 33,
  time: 34,
  propose: 48,
  proposed: 49,
  query: 50,
  queryReply: 51,
  failure: 52,
  status: 53,
  statusReply: 54,
  changeMembers: 55,
  membersChanged: 56,
  askToJoin: 124,
  watchWorkers: 57,
  workers: 58,
  snapshotDescription: 63,
  takeSnapshot: 66,
  skip: 67,
  skipped: 68,
  codeUpgrade: 69,
  codeUpgraded: 70,
  measureDisk: 71,
  proposeSynthetic: 72,
  override: 73,
  keepSettings: 123,
  probeDisk: 74,
  padding: 120,
  measureLinks: 121,
  usage: 122,
  relay: 78,
  markObjectVerified: 81,
  discardObject: 82,
  listObjects: 83,
  describeObject: 84,
  pinChunks: 140,
  pinnedChunks: 141,
  objectList: 87,
  objectDescription: 88,
  retainDataBlobs: 92,
  listDataBlobs: 93,
  holdDataBlobs: 94,
  noted: 95,
  dataBlobList: 97,
  archived: 98,
  releaseDataBlobs: 119,
  askReadTokenKey: 99,
  readTokenKey: 100,
  readRanges: 101,
  beginBlob: 104,
  writeBlob: 105,
  completeBlob: 106,
  readBlob: 107,
  blobPiece: 108,
  keepOutOfLineValues: 110,
  useReserve: 130,
  askSpace: 111,
  space: 112,
  outOfLinePiece: 113,
  proposeOutOfLine: 114,
  passReadToken: 115,
  proposeWithBody: 142,
} as const;

const KINDS = new Map<number, string>(Object.entries(FRAME_TYPES).map(([kind, type]) => [type, kind]));

/**
 * Decodes the remaining fields of `head` with the codec that `codecs` has for the frame's `type`. Throws BAD_FRAME if
 * there is no such codec. `what` names the expected group of messages in that error.
 */
export function readHead<Codecs extends Table>(
  codecs: Codecs,
  what: string,
  type: number,
  head: ByteReader,
): UnionOf<Codecs> {
  const kind = KINDS.get(type) ?? '';
  const codec = codecs[kind];
  if (codec === undefined) throw badFrame(`no ${what} has type ${type}`);
  const message = Object.assign({ kind }, codec.read(head));
  head.end();
  return message as UnionOf<Codecs>;
}

/** A received frame whose checksum was correct. `head` reads the fields of the message. */
export interface OpenFrame {
  readonly type: number;
  readonly head: ByteReader;
  /** The payload, such as encoded batches, as a view of the frame. Its checksums are not verified yet. */
  readonly batches: Uint8Array;
}

/**
 * Starts a frame, and returns a writer for the message's fields. The writer uses `memory` if it is given, or else a new
 * buffer with room for the header, `headCapacity` bytes of fields and `batchBytes` bytes of batches.
 */
export function startFrame(type: number, headCapacity: number, batchBytes = 0, memory?: Buffer): ByteWriter {
  const writer = new ByteWriter(memory ?? FRAME_HEADER_BYTES + headCapacity + batchBytes);
  writer.u32(0);
  writer.u32(0);
  writer.u8(type);
  writer.u8(0);
  writer.u16(0);
  writer.u32(0);
  writer.u64(0);
  return writer;
}

/** Ends the message fields and writes their checksum. The caller must then append `batchBytes` bytes of batches. */
export function finishHead(writer: ByteWriter, batchBytes = 0): void {
  writer.patchU32(HEAD_BYTES_OFFSET, writer.length);
  writer.patchU32(FRAME_BYTES_OFFSET, writer.length + batchBytes);
  writer.patchU32(0, writer.checksum(HEAD_BYTES_OFFSET));
}

/** Writes the shard into the header of a Hello or a Welcome. Call this before the frame is finished. */
export function nameShard(writer: ByteWriter, shard: number): void {
  writer.patchU32(SUBLOG_OFFSET, shard);
}

/** Returns the shard that the header names. `openFrame` must have verified the frame. */
export const shardIn = (frame: Uint8Array): number => u32At(frame, SUBLOG_OFFSET);

const mayNameShard = (type: number): boolean => type === FRAME_TYPES.hello || type === FRAME_TYPES.welcome;

export function finishFrame(writer: ByteWriter): Uint8Array {
  finishHead(writer);
  return writer.written();
}

/**
 * Finishes a frame that ends with a piece of a blob.
 * @param hasHeadroom - True if the caller has left free memory in front of `piece`. The header and head are then
 * written there, so that the piece is not copied.
 */
export function finishFrameBefore(writer: ByteWriter, piece: Uint8Array, hasHeadroom = false): Uint8Array {
  finishHead(writer, piece.length);
  if (!hasHeadroom) return Buffer.concat([writer.written(), piece]);
  const frame = Buffer.from(piece.buffer, piece.byteOffset - writer.length, writer.length + piece.length);
  frame.set(writer.written());
  return frame;
}

/** Returns the frame type without verifying the frame, or undefined if the frame is too short. */
export const peekFrameType = (frame: Uint8Array): number | undefined => frame[TYPE_OFFSET];

/** Verifies a frame's header and checksum, and splits it into its parts. Throws BAD_FRAME. */
export function openFrame(frame: Uint8Array): OpenFrame {
  if (frame.length < FRAME_HEADER_BYTES) throw badFrame('shorter than its header');
  if (frame.length > MAX_FRAME_BYTES) throw badFrame('longer than the limit');
  const headBytes = u32At(frame, HEAD_BYTES_OFFSET);
  if (headBytes < FRAME_HEADER_BYTES || headBytes > frame.length) throw badFrame('its head length is out of range');
  if (crc32c(frame, HEAD_BYTES_OFFSET, headBytes) !== u32At(frame, 0)) throw badFrame('its checksum does not match');
  const type = u32At(frame, TYPE_OFFSET); // the upper three bytes are the flags and the reserved field
  if (type > 0xff) throw badFrame('reserved bits are set');
  if (u32At(frame, FRAME_BYTES_OFFSET) !== frame.length)
    throw badFrame('its length differs from the length in its header');
  if ((shardIn(frame) !== 0 && !mayNameShard(type)) || u32At(frame, SUBLOG_OFFSET + 4) !== 0)
    throw badFrame('it names a sublog that this version does not support');
  return {
    type,
    head: new ByteReader(frame, FRAME_HEADER_BYTES, headBytes),
    batches: headBytes === frame.length ? NO_BYTES : frame.subarray(headBytes),
  };
}

/**
 * The size of the headroom: the unused bytes in front of an encoded log batch. A leader writes a frame's header and
 * head there, so that it can send the batch without copying it. Only one frame per batch may use this space: a second
 * frame could overwrite the header of the first before the first is sent.
 */
export const FRAME_HEADROOM_BYTES = 128;

/**
 * The batch whose headroom is still unused, or null. Remembering only the newest batch is enough, because a leader
 * normally sends each batch right after encoding it. Older batches are sent with a copy.
 */
let free: Uint8Array | null = null;

/** Declares that FRAME_HEADROOM_BYTES in front of `batch` are free for one call of `frameInPlace`. */
export function offerHeadroom(batch: Uint8Array): void {
  free = batch;
}

/**
 * Builds a frame without copying `batch`, by writing into the headroom in front of it. Returns the whole frame, or null
 * if that headroom is not available.
 * @param head All bytes of the frame before the payload, including the header.
 */
export function frameInPlace(head: Uint8Array, batch: Uint8Array): Uint8Array | null {
  if (head.length > FRAME_HEADROOM_BYTES || batch !== free) return null;
  free = null;
  const start = batch.byteOffset - head.length;
  const frame = bufferView(batch.buffer, start, head.length + batch.length);
  frame.set(head);
  return frame;
}

/** Ping and pong detect a dead peer on an idle link (N13), which would otherwise stay open for minutes. */
export const PING = finishFrame(startFrame(FRAME_TYPES.ping, 0));
export const PONG = finishFrame(startFrame(FRAME_TYPES.pong, 0));

export function livenessOf(frame: Uint8Array): 'ping' | 'pong' | undefined {
  switch (peekFrameType(frame)) {
    case FRAME_TYPES.ping:
      return Buffer.compare(frame, PING) === 0 ? 'ping' : undefined;
    case FRAME_TYPES.pong:
      return Buffer.compare(frame, PONG) === 0 ? 'pong' : undefined;
    default:
      return undefined;
  }
}
