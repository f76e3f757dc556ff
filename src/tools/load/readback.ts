/**
 * Remembers which entries a system has acknowledged, and looks for them afterwards: in a `Log`, or on the scribes' disks.
 * There, an entry counts as found if a commit quorum holds exactly the sent bytes at the acknowledged index. That check
 * is independent of the code that acknowledges entries: the two share only the definition of a commit quorum.
 */

import { pause } from '../../base/clock.ts';
import { isScriptoriumError } from '../../base/errors.ts';
import { isCommitQuorum } from '../../core/quorum.ts';
import { type LogReaderOptions, readScribeLog } from '../../net/rpc/log-reader.ts';
import { scribeStatus } from '../../net/rpc/status-queries.ts';
import type { Security } from '../../net/security.ts';
import type { ClusterFile } from '../../ops/operator/files/cluster-file.ts';
import type { ReadableLog } from '../../storage/log.ts';
import { batchSection } from '../../wire/batch/batch.ts';
import { iterateEntries } from '../../wire/batch/entries.ts';
import { verifyRecords } from './verifier.ts';

/** The result of looking for the writes that the system acknowledged. */
export interface ReadBack {
  /** What was looked for: `entries`, or `keys` with their last acknowledged values. */
  readonly of: 'entries' | 'keys';
  readonly acknowledged: number;
  readonly found: number;
  /** Number of acknowledged entries that a snapshot has replaced in the log. They cannot be looked for. */
  readonly inSnapshot: number;
  /** The first record that was wrong or could not be read, in words. Absent if none is known. */
  readonly problem?: string;
}

const CHUNK_ENTRIES = 1 << 16;
const ATTEMPTS = 20;
const PAUSE_MILLIS = 500;

/**
 * Tracks CHUNK_ENTRIES consecutive log indexes. Chunks are used instead of one large Map, because resizing such a Map
 * would pause the benchmark's load.
 */
interface Chunk {
  /** The sequence number of each acknowledged command; NaN for other entries. */
  readonly sequences: Float64Array;
  /** For each entry, a bit mask of the scribes on which it was found. */
  readonly heldBy: Uint16Array;
}

/** Remembers which command was acknowledged at each log index. A command is identified by its sequence number. */
export class Acknowledgements {
  readonly #chunks = new Map<number, Chunk>();
  #count = 0;

  add(firstIndex: number, firstSequence: number, count: number): void {
    for (let offset = 0; offset < count; offset += 1) {
      const index = firstIndex + offset;
      this.#chunkOf(index).sequences[index % CHUNK_ENTRIES] = firstSequence + offset;
    }
    this.#count += count;
  }

  /**
   * The number of acknowledgements. If two commands were acknowledged at the same index, both count. Only one of them
   * can be found, so the other shows up as lost.
   */
  get count(): number {
    return this.#count;
  }

  /** Returns the sequence number of the command that was acknowledged at this index; null if there is none. */
  #sequenceAt(index: number): number | null {
    const sequence = this.#chunks.get(Math.floor(index / CHUNK_ENTRIES))?.sequences[index % CHUNK_ENTRIES];
    return sequence === undefined || Number.isNaN(sequence) ? null : sequence;
  }

  /**
   * Looks for the acknowledged entries in a log. Nothing may trim the log meanwhile.
   * @param entry Returns the bytes that were appended as the entry with this sequence number.
   * @param signal Ends the reading with its reason.
   */
  async readBackLog(
    log: ReadableLog,
    entry: (sequence: number) => Uint8Array,
    signal?: AbortSignal,
  ): Promise<ReadBack> {
    const { firstIndex, lastIndex } = await log.status();
    let inSnapshot = 0;
    for (let index = 1; index < firstIndex; index += 1) if (this.#sequenceAt(index) !== null) inSnapshot += 1;
    let found = 0;
    const { problem } = await verifyRecords(log, {
      from: firstIndex,
      to: lastIndex,
      isAsWritten: (index, bytes) => {
        signal?.throwIfAborted();
        const sequence = this.#sequenceAt(index);
        // A call that has failed may have left a record too. Nothing was promised about that record.
        if (sequence === null) return true;
        const isSame = bytes.equals(entry(sequence));
        if (isSame) found += 1;
        return isSame;
      },
    });
    return { of: 'entries', acknowledged: this.count, found, inSnapshot, ...(problem !== null && { problem }) };
  }

  /**
   * Looks for the acknowledged entries on all scribes. An unreachable scribe counts as empty.
   * @param command Returns the bytes that were sent as the command with this sequence number.
   */
  async readBack(
    cluster: ClusterFile,
    command: (sequence: number) => Uint8Array,
    shard = 0,
    security?: Security,
  ): Promise<ReadBack> {
    const { clusterId, scribes } = cluster;
    const starts = await Promise.all(
      scribes.map(({ address }, bit) => this.#visit({ clusterId, security, shard, address }, command, 1 << bit)),
    );
    const start = Math.max(...starts);
    let found = 0;
    let inSnapshot = 0;
    for (const [number, { sequences, heldBy }] of this.#chunks) {
      for (const [at, sequence] of sequences.entries()) {
        if (Number.isNaN(sequence)) continue;
        const isHeld = (uuid: string): boolean =>
          (heldBy[at]! & (1 << scribes.findIndex(({ storageUuid }) => storageUuid === uuid))) !== 0;
        if (number * CHUNK_ENTRIES + at <= start) inSnapshot += 1;
        else if (isCommitQuorum(cluster, isHeld)) found += 1;
      }
    }
    return { of: 'entries', acknowledged: this.count, found, inSnapshot };
  }

  #chunkOf(index: number): Chunk {
    const number = Math.floor(index / CHUNK_ENTRIES);
    let chunk = this.#chunks.get(number);
    if (chunk === undefined) {
      chunk = { sequences: new Float64Array(CHUNK_ENTRIES).fill(Number.NaN), heldBy: new Uint16Array(CHUNK_ENTRIES) };
      this.#chunks.set(number, chunk);
    }
    return chunk;
  }

  /**
   * Reads the log of one scribe, and sets `bit` in `heldBy` for each acknowledged entry found there. Returns the index
   * just before the scribe's first entry, or 0 if the scribe does not answer.
   */
  async #visit(
    scribe: Omit<LogReaderOptions, 'after'>,
    command: (sequence: number) => Uint8Array,
    bit: number,
  ): Promise<number> {
    for (let attempt = 1; ; attempt += 1) {
      const status = await scribeStatus(scribe.address, scribe);
      if (status === null) return 0;
      const isRead = await this.#read({ ...scribe, after: status.logStart }, command, bit);
      if (isRead || attempt === ATTEMPTS) return status.logStart.index;
      await pause(PAUSE_MILLIS);
    }
  }

  /**
   * Reads a scribe's log once, and sets `bit` for each matching entry. Returns false if the read should be retried,
   * because the log was just compacted, or because a damaged part may soon be repaired.
   */
  async #read(scribe: LogReaderOptions, command: (sequence: number) => Uint8Array, bit: number): Promise<boolean> {
    try {
      for await (const batch of readScribeLog(scribe)) {
        if (batch.kind !== 'command') continue;
        let index = batch.firstIndex;
        for (const entry of iterateEntries(batchSection(batch.bytes))) {
          const sequence = this.#sequenceAt(index);
          if (sequence !== null && Buffer.compare(entry, command(sequence)) === 0)
            this.#chunkOf(index).heldBy[index % CHUNK_ENTRIES]! |= bit;
          index += 1;
        }
      }
    } catch (error) {
      if (!isScriptoriumError(error) || !['UNREACHABLE', 'RANGE_GONE', 'CORRUPT'].includes(error.code)) throw error;
      return error.code === 'UNREACHABLE';
    }
    return true;
  }
}
