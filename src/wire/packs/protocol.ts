/** The requests with which packs are stored on a scribe and read from it, and their replies. See pack.ts. */
import { type ByteReader, badFrame } from '../byte-reader.ts';
import { readArchiveUrl, writeArchiveUrl } from '../configuration.ts';
import { FRAME_HEADER_BYTES, FRAME_TYPES, finishFrame, finishFrameBefore, startFrame } from '../frame.ts';
import { MAX_PIECE_BLOCKS, type PackCatalog, readCatalog, readPerPack, writeCatalog } from './pack.ts';

export const PIECE_HEADROOM_BYTES = FRAME_HEADER_BYTES + 8;

export interface ListedPack {
  readonly id: number;
  readonly size: number;
  /** True if the scribe knows of damage in its copy. */
  readonly isDamaged: boolean;
}

/** What a worker tells the scribes of the archive at `url`: it is whole through log entry `index`, with the packs that these entries need. */
export interface ArchiveReport {
  readonly url: string;
  readonly index: number;
}

export type PackCall =
  /** The pieces of a pack come in order on one link. The last one is answered when the pack is durable. */
  | { readonly kind: 'writePack'; readonly pack: number; readonly piece: Uint8Array }
  | { readonly kind: 'readPack'; readonly pack: number; readonly block: number; readonly blocks: number }
  | { readonly kind: 'retainPacks'; readonly catalog: PackCatalog }
  | { readonly kind: 'archived'; readonly report: ArchiveReport }
  | { readonly kind: 'listPacks' }
  /** The scribe deletes no pack for a minute, unless this link ends or its disk is full. */
  | { readonly kind: 'holdPacks' };

export type PackAnswer =
  | { readonly kind: 'packsNoted' }
  /** `hasHeadroom`, which is not sent: PIECE_HEADROOM_BYTES in front of `piece` are free for the head of the frame. */
  | { readonly kind: 'packPiece'; readonly piece: Uint8Array; readonly hasHeadroom?: true }
  /** `catalog` is the newest by which the scribe has deleted. */
  | { readonly kind: 'packList'; readonly catalog: PackCatalog; readonly packs: readonly ListedPack[] };

export type PackRequest = PackCall & { readonly request: number };
export type PackReply = PackAnswer & { readonly request: number };

const KINDS: ReadonlySet<string> = new Set<(PackCall | PackAnswer)['kind']>([
  'writePack',
  'readPack',
  'retainPacks',
  'archived',
  'listPacks',
  'holdPacks',
  'packsNoted',
  'packPiece',
  'packList',
]);

export const isAboutPacks = <Message extends { readonly kind: string }>(
  message: Message,
): message is Extract<Message, PackCall | PackAnswer> => KINDS.has(message.kind);

export function encodePackMessage(message: PackRequest | PackReply): Uint8Array {
  const isInPlace = message.kind === 'packPiece' && message.hasHeadroom === true;
  const writer = startFrame(FRAME_TYPES[message.kind], 32, 'piece' in message && !isInPlace ? message.piece.length : 0);
  writer.u64(message.request);
  if (isInPlace) return finishFrameBefore(writer, message.piece);
  if ('pack' in message) writer.u64(message.pack);
  if ('piece' in message) writer.raw(message.piece);
  if ('catalog' in message) writeCatalog(writer, message.catalog);
  if (message.kind === 'readPack') {
    writer.u32(message.block);
    writer.u32(message.blocks);
  } else if (message.kind === 'archived') {
    writeArchiveUrl(writer, message.report.url);
    writer.u64(message.report.index);
  } else if (message.kind === 'packList') {
    writer.u32(message.packs.length);
    for (const { id, size, isDamaged } of message.packs) {
      writer.u64(id);
      writer.u32(size);
      writer.u8(isDamaged ? 1 : 0);
    }
  }
  return finishFrame(writer);
}

/** Reads what follows the number of a request. Throws BAD_FRAME for malformed bytes, and for any other type. */
export function readPackCall(type: number, head: ByteReader): PackCall {
  switch (type) {
    case FRAME_TYPES.writePack:
      return { kind: 'writePack', pack: head.u64(), piece: head.rest() };
    case FRAME_TYPES.readPack: {
      const call = { kind: 'readPack', pack: head.u64(), block: head.u32(), blocks: head.u32() } as const;
      if (call.blocks === 0 || call.blocks > MAX_PIECE_BLOCKS) throw badFrame('a piece beyond its limits');
      return call;
    }
    case FRAME_TYPES.retainPacks:
      return { kind: 'retainPacks', catalog: readCatalog(head) };
    case FRAME_TYPES.archived: {
      const report = { url: readArchiveUrl(head), index: head.u64() };
      return { kind: 'archived', report };
    }
    case FRAME_TYPES.listPacks:
      return { kind: 'listPacks' };
    case FRAME_TYPES.holdPacks:
      return { kind: 'holdPacks' };
    default:
      throw badFrame(`no client's request has type ${type}`);
  }
}

/** Like `readPackCall`. */
export function readPackAnswer(type: number, head: ByteReader): PackAnswer {
  switch (type) {
    case FRAME_TYPES.packsNoted:
      return { kind: 'packsNoted' };
    case FRAME_TYPES.packPiece:
      return { kind: 'packPiece', piece: head.rest() };
    case FRAME_TYPES.packList: {
      const catalog = readCatalog(head);
      return {
        kind: 'packList',
        catalog,
        packs: readPerPack(head, () => ({ id: head.u64(), size: head.u32(), isDamaged: head.flag() })),
      };
    }
    default:
      throw badFrame(`no answer to a client has type ${type}`);
  }
}
