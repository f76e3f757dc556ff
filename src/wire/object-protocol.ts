/** The requests with which objects are stored on a scribe and read from it, and their replies. See objects.ts. */
import { type ByteReader, badFrame } from './byte-reader.ts';
import type { ByteWriter } from './byte-writer.ts';
import { FRAME_TYPES, finishFrame, finishFrameBefore, startFrame } from './frame.ts';
import {
  type Descriptor,
  descriptorOf,
  idOf,
  manifestOf,
  type ObjectId,
  type Proof,
  readDescriptor,
  readHash,
  readProof,
  writeDescriptor,
  writeHash,
  writeProof,
} from './objects.ts';
import {
  encodePackMessage,
  isAboutPacks,
  type PackAnswer,
  type PackCall,
  type PackReply,
  type PackRequest,
  readPackAnswer,
  readPackCall,
} from './packs/protocol.ts';
import { SNAPSHOT_BLOCK_BYTES, type Snapshot } from './snapshot.ts';

/** A bundle or a proven snapshot that a scribe has. */
export interface ListedObject {
  readonly id: ObjectId;
  /** False if the scribe knows of damage in it. */
  readonly isWhole: boolean;
  /** See `codeHashOf`. */
  readonly codeHash: string | null;
  /** Null for a bundle. */
  readonly proven: { readonly snapshot: Snapshot; readonly proof: Proof } | null;
}

/** A link carries one upload at a time: its blocks in order from number 0, then `completeObject`. */
export type ObjectCall =
  | { readonly kind: 'writeBlock'; readonly block: number; readonly bytes: Uint8Array }
  | { readonly kind: 'completeObject'; readonly descriptor: Descriptor }
  | { readonly kind: 'proveObject'; readonly id: ObjectId; readonly proof: Proof }
  | { readonly kind: 'discardObject'; readonly id: ObjectId }
  | { readonly kind: 'listObjects' }
  | { readonly kind: 'describeObject'; readonly id: ObjectId }
  | { readonly kind: 'readBlock'; readonly id: ObjectId; readonly block: number };

/** `objectStored` answers every change. Except for `discardObject`, it is sent when the change is durable. */
export type ObjectAnswer =
  | { readonly kind: 'objectStored' }
  | { readonly kind: 'objectList'; readonly objects: readonly ListedObject[] }
  | { readonly kind: 'objectDescription'; readonly descriptor: Descriptor }
  /** `hasHeadroom`, which is not sent: the 32 bytes in front of `bytes` are free for the head of the frame. */
  | { readonly kind: 'objectBlock'; readonly bytes: Uint8Array; readonly hasHeadroom?: true };

export type ObjectRequest = (ObjectCall & { readonly request: number }) | PackRequest;
export type ObjectReply = (ObjectAnswer & { readonly request: number }) | PackReply;

const KINDS: ReadonlySet<string> = new Set<(ObjectCall | ObjectAnswer)['kind']>([
  'writeBlock',
  'completeObject',
  'proveObject',
  'discardObject',
  'listObjects',
  'describeObject',
  'readBlock',
  'objectStored',
  'objectList',
  'objectDescription',
  'objectBlock',
]);

/** True for packs too. */
export const isAboutObjects = <Message extends { readonly kind: string }>(
  message: Message,
): message is Extract<Message, ObjectRequest | ObjectReply> => KINDS.has(message.kind) || isAboutPacks(message);

export function encodeObjectMessage(message: ObjectRequest | ObjectReply): Uint8Array {
  if (isAboutPacks(message)) return encodePackMessage(message);
  const isInPlace = message.kind === 'objectBlock' && message.hasHeadroom === true;
  const writer = startFrame(
    FRAME_TYPES[message.kind],
    128,
    'bytes' in message && !isInPlace ? message.bytes.length : 0,
  );
  writer.u64(message.request);
  if (isInPlace) return finishFrameBefore(writer, message.bytes);
  if ('id' in message) writeHash(writer, message.id);
  if ('block' in message) writer.u32(message.block);
  if ('proof' in message) writeProof(writer, message.proof);
  if ('descriptor' in message) writeDescriptor(writer, message.descriptor);
  if ('objects' in message) writeList(writer, message.objects);
  if ('bytes' in message) writer.raw(message.bytes);
  return finishFrame(writer);
}

/** Decodes what follows the number of a request. Throws BAD_FRAME for malformed bytes, and for any other type. */
export function decodeObjectRequest(type: number, request: number, head: ByteReader): ObjectRequest {
  const call = readCall(type, head);
  head.end();
  return { ...call, request };
}

/** Like `decodeObjectRequest`. */
export function decodeObjectReply(type: number, request: number, head: ByteReader): ObjectReply {
  const answer = readAnswer(type, head);
  head.end();
  return { ...answer, request };
}

function readCall(type: number, head: ByteReader): ObjectCall | PackCall {
  switch (type) {
    case FRAME_TYPES.writeBlock:
      return { kind: 'writeBlock', block: head.u32(), bytes: readBlock(head) };
    case FRAME_TYPES.completeObject:
      return { kind: 'completeObject', descriptor: readDescriptor(head) };
    case FRAME_TYPES.proveObject:
      return { kind: 'proveObject', id: readHash(head), proof: readProof(head) };
    case FRAME_TYPES.discardObject:
      return { kind: 'discardObject', id: readHash(head) };
    case FRAME_TYPES.listObjects:
      return { kind: 'listObjects' };
    case FRAME_TYPES.describeObject:
      return { kind: 'describeObject', id: readHash(head) };
    case FRAME_TYPES.readBlock:
      return { kind: 'readBlock', id: readHash(head), block: head.u32() };
    default:
      return readPackCall(type, head);
  }
}

function readAnswer(type: number, head: ByteReader): ObjectAnswer | PackAnswer {
  switch (type) {
    case FRAME_TYPES.objectStored:
      return { kind: 'objectStored' };
    case FRAME_TYPES.objectList:
      return { kind: 'objectList', objects: readList(head) };
    case FRAME_TYPES.objectDescription:
      return { kind: 'objectDescription', descriptor: readDescriptor(head) };
    case FRAME_TYPES.objectBlock:
      return { kind: 'objectBlock', bytes: readBlock(head) };
    default:
      return readPackAnswer(type, head);
  }
}

function readBlock(head: ByteReader): Uint8Array {
  const bytes = head.rest();
  if (bytes.length > SNAPSHOT_BLOCK_BYTES) throw badFrame('a block beyond its limit');
  return bytes;
}

function writeList(writer: ByteWriter, objects: readonly ListedObject[]): void {
  writer.u16(objects.length);
  for (const { id, isWhole, codeHash, proven } of objects) {
    writer.u8(isWhole ? 1 : 0);
    writer.u8(proven === null ? 0 : 1);
    if (proven === null) {
      writeHash(writer, id);
      writer.hex128(codeHash ?? '');
    } else {
      writeDescriptor(writer, descriptorOf(proven.snapshot));
      writeProof(writer, proven.proof);
    }
  }
}

function readList(head: ByteReader): ListedObject[] {
  const objects: ListedObject[] = [];
  for (let left = head.u16(); left > 0; left--) {
    const isWhole = head.flag();
    if (!head.flag()) {
      objects.push({ id: readHash(head), isWhole, codeHash: head.hex128(), proven: null });
      continue;
    }
    const descriptor = readDescriptor(head);
    const snapshot = manifestOf(descriptor);
    if (snapshot === null) throw badFrame('a proof for what is no snapshot');
    objects.push({ id: idOf(descriptor), isWhole, codeHash: null, proven: { snapshot, proof: readProof(head) } });
  }
  return objects;
}
