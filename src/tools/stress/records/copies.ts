/**
 * Reads records of named logs from every scribe of one shard. An ordinary reader takes the first copy that it can get,
 * so it would not notice that a scribe has lost or changed its copy.
 */
import { storedRecordsOf } from '../../../apps/logs/format/flushed-page.ts';
import type { Extent } from '../../../apps/logs/format/tiers.ts';
import { isScriptoriumError } from '../../../base/errors.ts';
import type { DataBlobRange } from '../../../core/types.ts';
import { releaseMessage } from '../../../net/links/transport/large-messages.ts';
import { ask, failure, type Peer, Peers } from '../../../net/rpc/peers.ts';
import { ReadWindow } from '../../../net/rpc/read-tokens.ts';
import { findLeader } from '../../../ops/operator/control/members.ts';
import { type BlockRange, checked, type Piece, pieceIn } from '../../../wire/blob.ts';
import { blocksTouchedBy, rangesIn, spansOf } from '../../../wire/data-blob.ts';
import { WrongAnswer } from '../answers.ts';
import type { Servers } from '../target.ts';

/** A scribe has not delivered its copy. That is no loss yet: it may be catching up, or the records may just have moved. */
export class MissingCopy extends Error {
  readonly dataBlob: number;
  /** True if every scribe has answered that it has no intact copy. */
  readonly isNowhere: boolean;

  constructor(message: string, dataBlob: number, isNowhere: boolean) {
    super(message);
    this.isNowhere = isNowhere;
    this.dataBlob = dataBlob;
  }
}

const isAbsence = (error: unknown): boolean =>
  isScriptoriumError(error) && (error.code === 'RANGE_GONE' || error.code === 'CORRUPT');

interface Scribe {
  readonly id: string;
  readonly peer: Peer;
}

async function readBlocks(peer: Peer, range: BlockRange): Promise<Piece> {
  const pooled = { address: peer.address, call: peer.callPooled.bind(peer) };
  return pieceIn((await ask(pooled, { kind: 'readBlob', ...range }, 'blobPiece')).piece, range.blocks);
}

/** Like `Promise.all`, but rejects with the first error in the list. So a repeated read names the same lost data blob. */
async function inOrder<T>(reads: readonly Promise<T>[]): Promise<T[]> {
  await Promise.allSettled(reads);
  return await Promise.all(reads);
}

export class Copies {
  readonly #servers: Servers;
  readonly #peers: Peers;
  readonly #window = new ReadWindow();
  #scribes: Promise<readonly Scribe[]> | null = null;

  /** Aborting `signal` closes the links. */
  constructor(servers: Servers, signal: AbortSignal) {
    this.#servers = servers;
    this.#peers = new Peers({ ...servers.access, readsDataBlobs: true }, signal);
  }

  /** Makes the next read ask the leader which scribes vote. Every failed read does the same. */
  forgetScribes(): void {
    this.#scribes = null;
  }

  /**
   * Calls `take` for each extent in order, with the records that all scribes have for it. The bytes are valid only during
   * that call. Rejects with WrongAnswer if copies differ, with MissingCopy, or with a ScriptoriumError.
   */
  async read(extents: readonly Extent[], take: (extent: Extent, records: Uint8Array) => void): Promise<void> {
    const spans = spansOf(extents.map((extent) => ({ ...extent, length: extent.bytes, extent })));
    this.#scribes ??= this.#findScribes();
    const contents = await this.#scribes
      .then((scribes) => inOrder(spans.map((span) => this.#readFromAll(scribes, span))))
      .catch((error: unknown) => {
        this.forgetScribes();
        throw error;
      });
    const found = new Map<Extent, Uint8Array>();
    for (const [at, span] of spans.entries())
      for (const { extent, offset, length } of span.ranges)
        found.set(extent, contents[at]!.subarray(offset - span.offset, offset - span.offset + length));
    try {
      for (const extent of extents) take(extent, storedRecordsOf(extent, found.get(extent)!));
    } catch (error) {
      throw isAbsence(error) ? new WrongAnswer(`on every scribe, ${(error as Error).message}`) : error;
    }
    for (const content of contents) releaseMessage(content);
  }

  async #findScribes(): Promise<readonly Scribe[]> {
    const { access, workers, withoutRelay = (address) => address } = this.#servers;
    const { scribes } = (await findLeader({ ...access, workers, scribes: [] })).status.configuration;
    const addresses = scribes.map(({ address }) => withoutRelay(address));
    this.#peers.keepOnly(addresses);
    return this.#peers.at(addresses).map((peer, at) => ({ id: scribes[at]!.scribeId, peer }));
  }

  async #readFromAll(scribes: readonly Scribe[], range: DataBlobRange): Promise<Uint8Array> {
    const blocks = blocksTouchedBy(range);
    const ended = await this.#window.run(blocks.blocks, () =>
      Promise.allSettled(scribes.map(({ peer }) => readBlocks(peer, blocks))),
    );
    const what = `data blob ${range.dataBlob} at byte ${range.offset}`;
    const failed = ended.flatMap((it, at) =>
      it.status === 'rejected' ? { address: `scribe ${scribes[at]!.id}`, error: it.reason } : [],
    );
    if (failed.length > 0) {
      const error = failure(`${what} cannot be read`, failed, 'not-executed');
      const isNowhere = failed.length === scribes.length && failed.every((it) => isAbsence(it.error));
      throw new MissingCopy(error.message, range.dataBlob, isNowhere);
    }
    const pieces = ended.flatMap((it) => (it.status === 'fulfilled' ? it.value : []));
    const copies = pieces.map(({ data }) => rangesIn(data, [range])[0]!);
    const other = copies.findIndex((copy, at) => at > 0 && Buffer.compare(copy, copies[0]!) !== 0);
    if (other > 0) {
      // A copy that fails its checksum breaks no guarantee, because no reader would accept it.
      for (const piece of pieces) checked(piece, what);
      throw new WrongAnswer(`the scribes ${scribes[0]!.id} and ${scribes[other]!.id} have different copies of ${what}`);
    }
    for (const copy of copies.slice(1)) releaseMessage(copy);
    return copies[0]!;
  }
}
