/** A scribe's answers to requests for packs, one instance for each link. Uploads and holds end with their link. */
import { systemClock } from '../../../base/clock.ts';
import { ScriptoriumError } from '../../../base/errors.ts';
import type { ArchiveReport, PackAnswer, PackCall } from '../../../wire/object-protocol.ts';
import { checkPiece, type Piece } from '../../../wire/pack.ts';
import type { PackAssembler } from './assembler.ts';
import type { PackKeeper } from './keeper.ts';

/** A writer that sends nothing for this long has given up. */
const ABANDONED_MILLIS = 10_000;
const MAX_UPLOADS = 16;
const NOTED = { kind: 'packsNoted' } as const;

/** The pieces of one pack on their way from a link to the disk. */
class Upload {
  /** Settles when the pack is durable, or has failed. */
  readonly stored: Promise<void>;
  readonly #size: number;
  readonly #queue: { readonly piece: Piece; readonly written: () => void }[] = [];
  #wake = (): void => {};
  #isAbandoned = false;

  constructor(keeper: PackKeeper, id: number, size: number) {
    this.#size = size;
    this.stored = keeper.store(id, size, this.#pieces());
  }

  /** Resolves when the piece is written; for the last one, when the pack is durable. */
  add(piece: Piece): Promise<void> {
    if (piece.size !== this.#size) throw new ScriptoriumError('CORRUPT', 'the pieces of a pack differ in its size');
    const written = new Promise<void>((resolve) => this.#queue.push({ piece, written: resolve }));
    this.#wake();
    return Promise.race([written, this.stored]);
  }

  abandon(): void {
    this.#isAbandoned = true;
    this.#wake();
  }

  async *#pieces(): AsyncGenerator<Piece, void> {
    while (!this.#isAbandoned) {
      const next = this.#queue.shift();
      if (next === undefined) {
        const cancel = systemClock.setTimer(ABANDONED_MILLIS, () => this.abandon());
        await new Promise<void>((resolve) => (this.#wake = resolve)).finally(cancel);
      } else {
        yield next.piece;
        next.written(); // never reached for the last piece
      }
    }
    throw new ScriptoriumError('UNREACHABLE', 'the upload of a pack was given up');
  }
}

export class PackService {
  readonly #keeper: PackKeeper;
  readonly #assembler: PackAssembler;
  readonly #missed: () => void;
  readonly #archived: (report: ArchiveReport) => void;
  readonly #uploads = new Map<number, Upload>();

  /** `missed` is called when other scribes may have got something that this one has not, `archived` with each report of the archive. */
  constructor(
    keeper: PackKeeper,
    assembler: PackAssembler,
    missed: () => void,
    archived: (report: ArchiveReport) => void = () => {},
  ) {
    this.#archived = archived;
    this.#keeper = keeper;
    this.#assembler = assembler;
    this.#missed = missed;
  }

  /** Does not use the bytes of `call` after it has returned. */
  async call(call: PackCall): Promise<PackAnswer> {
    const keeper = this.#keeper;
    const { files } = keeper;
    switch (call.kind) {
      case 'writePack':
        await this.#write(
          call.pack,
          checkPiece({ clusterId: files.clusterId, id: call.pack }, Buffer.from(call.piece)),
        );
        return NOTED;
      case 'assemblePack': {
        const stored = this.#assembler.assemble(call.pack, call.plan);
        stored.catch(this.#missed);
        await stored;
        return NOTED;
      }
      case 'readPack':
        return { kind: 'packPiece', piece: await files.read(call.pack, call.block, call.blocks), hasHeadroom: true };
      case 'retainPacks':
        if (
          keeper.hear(call.catalog) &&
          call.catalog.live.some((id) => keeper.wants(id) && files.find(id) === undefined)
        )
          this.#missed();
        return NOTED;
      case 'archived':
        this.#archived(call.report);
        return NOTED;
      case 'holdPacks':
        keeper.hold(this);
        return NOTED;
      case 'listPacks':
        return { kind: 'packList', catalog: files.catalog, packs: files.all };
    }
  }

  close(): void {
    for (const upload of this.#uploads.values()) upload.abandon();
    this.#keeper.release(this);
  }

  #write(id: number, piece: Piece): Promise<void> {
    const upload = piece.offset === 0 ? this.#begin(id, piece.size) : this.#uploads.get(id);
    if (upload === undefined) throw new ScriptoriumError('UNREACHABLE', `the upload of pack ${id} has ended`);
    return upload.add(piece);
  }

  #begin(id: number, size: number): Upload {
    if (this.#uploads.size >= MAX_UPLOADS) throw new ScriptoriumError('OVERLOADED', 'too many packs are sent at once');
    this.#uploads.get(id)?.abandon();
    const upload = new Upload(this.#keeper, id, size);
    this.#uploads.set(id, upload);
    void upload.stored.catch(this.#missed).then(() => this.#uploads.get(id) === upload && this.#uploads.delete(id));
    return upload;
  }
}
