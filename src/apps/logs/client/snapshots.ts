/**
 * Saves and loads the snapshots of named logs, and imports other logs. Both write their records to a hidden log first,
 * and then commit that log in one step (../state/hidden-logs.ts).
 */
import { systemClock } from '../../../base/clock.ts';
import { ScriptoriumError } from '../../../base/errors.ts';
import { flattened } from '../../../base/flattened.ts';
import { interruptible, untilAborted } from '../../../base/interruptible.ts';
import { randomHex } from '../../../base/random.ts';
import type { CallOptions } from '../../../node/client/log-service.ts';
import { codeOf } from '../../../storage/file-errors.ts';
import {
  beyondTail,
  type CapturedState,
  fenced,
  gapAfterSnapshot,
  type ReadableLog,
  type SavedSnapshot,
  type StoredPieces,
  storedPiecesOf,
  withCapturedState,
} from '../../../storage/log.ts';
import { type Hold, type PieceGroups, SnapshotHolds, type TellLog } from '../../../storage/snapshot-holds.ts';
import {
  HIDDEN_OPERATION,
  HIDDEN_STATUS,
  type HiddenOperation,
  hiddenNameOf,
  numberOfHidden,
  SNAPSHOT,
  type StoredSnapshot,
} from '../format/hidden-logs.ts';
import { type Answer, END_OF_HOLD, OPERATION, STATUS } from '../format/operations.ts';
import { ABILITY, LOG_STATUS, QUERY, SNAPSHOT_QUERY, STATUS_QUERY } from '../format/queries.ts';
import { asBytes, recordsIn } from './decoder.ts';
import type { OrderedChanges } from './ordered-changes.ts';
import type { PageFetcher } from './page-fetcher.ts';
import { pagesUpToEnd } from './pages.ts';
import { Position } from './position.ts';
import { refusalOf, type Sender } from './sender.ts';

/** The objects through which the snapshots reach the cluster. */
interface Access {
  readonly sender: Sender;
  readonly changes: OrderedChanges;
  readonly pages: PageFetcher;
  read(query: Uint8Array, options?: CallOptions): Promise<Uint8Array>;
}

/** The log that a snapshot or an import is for, and the fence of its writer. */
interface Owner {
  readonly log: string;
  readonly writerFence: number;
}

/** A hidden log that is being written. */
interface Hidden {
  readonly name: string;
  readonly number: number;
}

/** The calls of `save` for one log that have not ended. */
interface Saves {
  /** Resolves when the newest call has ended, with or without an error. */
  ended: Promise<unknown>;
  /** The newest snapshot that one of these calls has saved. */
  saved: { readonly index: number } | null;
}

const ALL_ABILITIES = Uint8Array.of(QUERY.abilities, ABILITY.hasBodies);
const MAX_LOAD_ATTEMPTS = 5;

export class Snapshots {
  readonly holds = new SnapshotHolds<string>();
  readonly #access: Access;
  readonly #saves = new Map<string, Saves>();
  #hasHolds = false;

  constructor(access: Access) {
    this.#access = access;
  }

  /** Resolves with the newest snapshot, once the log holds it for this reader. */
  async load(log: string): Promise<SavedSnapshot | null> {
    for (let attempt = 1; ; attempt++) {
      const [stored, canHold] = await Promise.all([this.#stored(log), this.#canHold()]);
      if (stored === null) return null;
      const { index, byteLength, hiddenLog } = stored;
      let told: Promise<Answer | null> | undefined;
      const newTeller = (): TellLog => {
        const id = 1 + Number.parseInt(randomHex(6), 16);
        return (hold) => {
          if (canHold) told = this.#tell(log, id, hold);
        };
      };
      const holding = this.holds.forSnapshot(log, numberOfHidden(hiddenLog), index, newTeller, true);
      // A newer snapshot may have replaced this one just before the hold arrived.
      if ((await told)?.status === HIDDEN_STATUS.superseded && attempt < MAX_LOAD_ATTEMPTS) continue;
      const piecesUntil = (ended: AbortSignal) =>
        flattened(untilAborted([ended], () => holding(this.#piecesOf(log, stored, ended))));
      return { index, byteLength, [Symbol.asyncIterator]: () => interruptible(piecesUntil) };
    }
  }

  /** Holds came with version 8, as did bodies. In an older version, a hold would fail all operations in its command. */
  async #canHold(): Promise<boolean> {
    this.#hasHolds ||= ((await this.#access.read(ALL_ABILITIES))[0] ?? 0) >= ABILITY.takesBodies;
    return this.#hasHolds;
  }

  /** Resolves with null after a failure. A reader must be able to go on while the cluster refuses changes. */
  #tell(log: string, id: number, { snapshot, position, isEnded }: Hold): Promise<Answer | null> {
    const hold = { id, snapshot, position: isEnded ? END_OF_HOLD : position };
    return this.#access.sender.send({ kind: HIDDEN_OPERATION.holdSnapshot, log, ...hold }).catch(() => null);
  }

  async #stored(log: string): Promise<StoredSnapshot | null> {
    return SNAPSHOT.decode(await this.#access.read(SNAPSHOT_QUERY.encode(log)));
  }

  async *#piecesOf(log: string, { hiddenLog, count }: StoredSnapshot, signal: AbortSignal): PieceGroups {
    const { pages, read } = this.#access;
    const fetchPage = pages.forReader((query) => read(query, { signal }), signal);
    let left = count;
    function* bytesOf(records: Iterable<{ readonly bytes: Buffer }>): Generator<Buffer, void> {
      for (const { bytes } of records) {
        left -= 1;
        yield bytes;
      }
    }
    try {
      for await (const records of recordsIn(pagesUpToEnd(fetchPage, new Position(hiddenLog, 0, 0), count), asBytes))
        yield bytesOf(records);
    } catch (error) {
      if (codeOf(error) !== 'LOG_DELETED') throw error;
    }
    if (left > 0)
      throw new ScriptoriumError(
        'RANGE_GONE',
        `the snapshot of ${log} cannot be read: a newer snapshot has replaced it; load the snapshot again`,
      );
  }

  /** Calls for one log run one after the other. So many callers who find a snapshot due together cause only one. */
  async save(owner: Owner, capture: () => CapturedState): Promise<void> {
    const saves = this.#saves.get(owner.log) ?? { ended: Promise.resolve(), saved: null };
    this.#saves.set(owner.log, saves);
    const saved = this.#saveInTurn(owner, capture, saves, saves.ended);
    const ended = Promise.allSettled([saves.ended, saved]).then(() => {
      if (saves.ended === ended) this.#saves.delete(owner.log);
    });
    saves.ended = ended;
    await saved;
  }

  async #saveInTurn(
    owner: Owner,
    capture: () => CapturedState,
    saves: Saves,
    earlier: Promise<unknown>,
  ): Promise<void> {
    const { log } = owner;
    const savedBefore = saves.saved;
    const isCovered = (index: number): boolean => saves.saved !== savedBefore && index <= saves.saved!.index;
    await this.#access.changes.settled(log);
    const [lastIndex, stored] = await Promise.all([this.#lastIndexFor(owner), this.#stored(log)]);
    await earlier;
    if (isCovered(lastIndex)) return;
    // Appends may have resolved in this very tick. Their callers have all run before the next tick begins.
    await new Promise<void>((resolve) => systemClock.soon(resolve));
    await withCapturedState(capture, async (captured) => {
      const { index } = captured;
      if (isCovered(index) || index < (stored?.index ?? 0)) return;
      await this.#write(owner, index, storedPiecesOf(captured));
      saves.saved = { index };
    });
  }

  async #write(owner: Owner, index: number, pieces: StoredPieces): Promise<void> {
    try {
      await this.#withHidden(owner, index, pieces, ({ number }) => this.#commit(owner, index, 0, number));
    } catch (error) {
      // The snapshot of another writer has ended this one. That is as good, unless it is older.
      if (codeOf(error) !== 'SUPERSEDED' || ((await this.#stored(owner.log))?.index ?? -1) < index) throw error;
    }
  }

  /** Resolves with the last index of the log. Throws FENCED if the log has another writer. */
  async #lastIndexFor({ log, writerFence }: Owner): Promise<number> {
    const { lastIndex, fence } = LOG_STATUS.decode(await this.#access.read(STATUS_QUERY.encode(log)));
    if (fence !== writerFence) throw fenced(log, writerFence, fence);
    return lastIndex;
  }

  /** Copies the entries and the snapshot of `source`. Tells `onProgress` of each entry that it has read. */
  async import(
    owner: Owner,
    source: Pick<ReadableLog, 'status' | 'read' | 'loadSnapshot'>,
    onProgress: (index: number, lastIndex: number) => void,
  ): Promise<void> {
    const { log } = owner;
    await this.#access.changes.settled(log);
    const [ownLastIndex, stored] = await Promise.all([this.#lastIndexFor(owner), this.#stored(log)]);
    if (ownLastIndex > 0 || stored !== null) throw inUse(log, ownLastIndex + 1);
    const { firstIndex, lastIndex } = await source.status();
    const snapshot = await source.loadSnapshot();
    async function* entries(): StoredPieces {
      for await (const { index, bytes } of source.read({ from: firstIndex })) {
        yield [bytes];
        onProgress(index, lastIndex);
      }
    }
    const commit = async (imported: number, pieces: number): Promise<void> => {
      const now = await source.status();
      if (now.firstIndex !== firstIndex || now.lastIndex !== lastIndex) {
        const remedy = 'stop its writers, and repeat the call';
        throw new ScriptoriumError('SUPERSEDED', `nothing was imported, because the source has changed; ${remedy}`);
      }
      await this.#commit(owner, snapshot?.index ?? 0, imported, pieces);
    };
    await this.#withHidden(owner, firstIndex - 1, entries(), async (imported) => {
      if (snapshot === null) await commit(imported.number, 0);
      else
        await this.#withHidden(owner, snapshot.index, storedPiecesOf({ pieces: snapshot, immutable: true }), (pieces) =>
          commit(imported.number, pieces.number),
        );
    });
  }

  /** Writes `records` to a new hidden log that begins behind `index`, and calls `commit`. A failure deletes that log. */
  async #withHidden(
    owner: Owner,
    index: number,
    records: StoredPieces,
    commit: (hidden: Hidden) => Promise<void>,
  ): Promise<void> {
    const { value: number, details } = await this.#ask({ kind: HIDDEN_OPERATION.begin, ...owner, index }, index);
    const hidden = { name: hiddenNameOf(details![0]!, number), number };
    try {
      await this.#fill(owner, hidden, records);
      await commit(hidden);
    } catch (error) {
      // The deletion is refused if the commit has succeeded after all. If the deletion is lost, a later commit cleans up.
      this.#access.sender.send({ kind: OPERATION.delete, log: hidden.name, fence: number }).catch(() => {});
      throw error;
    }
  }

  async #fill(owner: Owner, { name, number }: Hidden, records: StoredPieces): Promise<void> {
    const { changes } = this.#access;
    const failures: unknown[] = [];
    const noteFailure = (error: unknown): void => void failures.push(error);
    for await (const parts of records) {
      for (const part of parts) {
        if (failures.length > 0) break;
        const append = { kind: OPERATION.append, log: name, fence: number, at: 0, cursor: null, records: [part] };
        changes.ask(name, append).catch(noteFailure);
        if (changes.needsDrain(name)) await changes.drained(name).catch(noteFailure);
      }
      if (failures.length > 0) break;
    }
    await changes.settled(name);
    if (failures.length === 0) return;
    if (codeOf(failures[0]) !== 'FENCED') throw failures[0];
    await this.#lastIndexFor(owner); // The hidden log is gone. One reason is that its owner has a new writer.
    throw superseded(owner.log);
  }

  async #commit(owner: Owner, index: number, imported: number, pieces: number): Promise<void> {
    await this.#ask({ kind: HIDDEN_OPERATION.commit, ...owner, imported, pieces }, index);
  }

  /** `index` is that of the snapshot, for messages. */
  async #ask(operation: HiddenOperation & Owner, index: number): Promise<Answer> {
    const { log, writerFence } = operation;
    const answer = await this.#access.sender.send(operation);
    switch (answer.status) {
      case STATUS.done:
        return answer;
      case STATUS.fenced:
        throw fenced(log, writerFence, answer.value);
      case STATUS.beyondTail:
        throw beyondTail(index, answer.value);
      case STATUS.indexTaken:
        throw inUse(log, answer.value);
      case STATUS.neededBySnapshot:
        throw new ScriptoriumError(
          'BAD_OPTION',
          `the retention of ${log} would drop records that a snapshot needs; remove it with setRetention({})`,
        );
      case HIDDEN_STATUS.gap:
        throw gapAfterSnapshot(index, answer.value);
      case HIDDEN_STATUS.superseded:
        throw superseded(log);
      case HIDDEN_STATUS.notPlain:
        throw new ScriptoriumError(
          'BAD_OPTION',
          `${log} is closed, or takes only events, JSON or dead letters; import into another log`,
        );
      default:
        throw refusalOf(operation, answer);
    }
  }
}

const superseded = (log: string): ScriptoriumError =>
  new ScriptoriumError(
    'SUPERSEDED',
    `nothing was changed, because ${log} was deleted, or later snapshots or imports have ended this one; repeat the call`,
  );

const inUse = (log: string, nextIndex: number): ScriptoriumError =>
  new ScriptoriumError('INDEX_TAKEN', `nothing was imported, because ${log} is in use; import into a new log`, {
    nextIndex,
  });
