/**
 * Implements `StoredHistory`, with which the archive reads the log, snapshots, code and data blobs from the scribes.
 * built-in-service.ts documents the methods. The links for frequent requests stay open between calls.
 */

import { ScriptoriumError } from '../../base/errors.ts';
import { randomHex } from '../../base/random.ts';
import { membersOf } from '../../core/quorum.ts';
import { type Batch, type Configuration, type EntryId, type Index, lastIndex } from '../../core/types.ts';
import { readDataBlob, writeBlob } from '../../net/rpc/blobs.ts';
import {
  type DataBlobList,
  findDataBlobs,
  keepOutOfLineValues,
  listDataBlobs,
  listDataBlobsOfAll,
} from '../../net/rpc/data-blobs.ts';
import { readBatchAt, readClusterLog } from '../../net/rpc/log-reader.ts';
import { answersForAbsence, readBundles, searchObjects, storageOf } from '../../net/rpc/objects.ts';
import { ask, failure, type Peer, Peers } from '../../net/rpc/peers.ts';
import { readChunk, readSnapshotBlobs } from '../../net/rpc/snapshots.ts';
import type { Access } from '../../net/security.ts';
import { ENTRY_HEADER_BYTES } from '../../wire/batch/entries.ts';
import { BLOB_BLOCK_BYTES, encodePieces } from '../../wire/blob.ts';
import { type DataBlobCatalog, NO_CATALOG } from '../../wire/data-blob.ts';
import type { Chunk, Snapshot } from '../../wire/snapshot.ts';
import type { Program } from '../machine/code.ts';
import { decodeBundle, MAX_BUNDLE_BYTES, type StoredBundle } from '../machine/programs/stored-bundle.ts';
import type { DataBlobHolder, StoredHistory } from './built-in-service.ts';
import { signBundle, whyDistrusted } from './code/bundles.ts';
import type { Proposal } from './proposals/proposals.ts';

/** What the user of `HistoryOnScribes` knows about the scribes. That user is a worker, or a command-line tool. */
export interface KnownScribes {
  readonly access: Access;
  readonly members: { readonly memberAddresses: readonly string[]; readonly voterAddresses: readonly string[] };
  configuration(): Configuration;
  /** The last committed entry with an out-of-line value; null if none is known. */
  lastOutOfLineEntry(): EntryId | null;
  /** Proposes an entry. Only a worker has this method. */
  propose?(proposal: Proposal): void;
  /** Returns the code that the worker runs if it has this hash, and otherwise null. Only a worker has this method. */
  runningProgram?(hash: string): Promise<Program | null>;
}

export class HistoryOnScribes implements StoredHistory {
  readonly #known: KnownScribes;
  readonly #peers: Peers;
  /** The scribes that have not yet answered the last `markArchived` request. They are skipped until they answer. */
  readonly #busy = new Set<Peer>();

  /** Aborting `signal` closes the links. */
  constructor(known: KnownScribes, signal: AbortSignal) {
    this.#known = known;
    this.#peers = new Peers(known.access, signal);
  }

  async archivedIndex(): Promise<Index> {
    const answers = await this.#peers.scribes(this.#known.members.memberAddresses);
    return Math.max(0, ...answers.map(({ status }) => status.archivedIndex ?? 0));
  }

  markArchived(url: string, index: Index): void {
    for (const holder of this.#at(this.#known.members.memberAddresses)) {
      if (this.#busy.has(holder)) continue;
      this.#busy.add(holder);
      const done = (): boolean => this.#busy.delete(holder);
      ask(holder, { kind: 'archived', report: { url, index } }, 'noted').then(done, done);
    }
  }

  async log(after: EntryId, until: Index, maxBytes: number, signal: AbortSignal): Promise<readonly Batch[]> {
    const { access, members } = this.#known;
    const batches: Batch[] = [];
    let bytes = 0;
    for await (const batch of readClusterLog({ ...access, withBulk: true }, members.memberAddresses, after, {
      until,
      signal,
    })) {
      batches.push(batch);
      bytes += batch.bytes.length;
      if (bytes >= maxBytes || lastIndex(batch) >= until) break;
    }
    signal.throwIfAborted();
    return batches;
  }

  batchAt(index: Index, signal: AbortSignal): Promise<Batch | null> {
    return readBatchAt(this.#known.access, this.#known.members.memberAddresses, index, signal);
  }

  extend(): void {
    const entry = Buffer.from(randomHex(8));
    this.#known.propose?.({
      count: 1,
      bytes: ENTRY_HEADER_BYTES + entry.length,
      evenIfFull: true,
      isSynthetic: true,
      timeoutMillis: 0,
      write: (writer) => writer.append(entry),
      settle() {},
    });
  }

  async snapshots(): Promise<readonly Snapshot[]> {
    const voters = this.#voters;
    const minAnswers = voters.length - storageOf(this.#known.configuration()).quorum + 1;
    const { answers } = await searchObjects(voters, (object) => object.verified !== null, minAnswers);
    const verified = answers.flatMap(({ objects }) => objects.flatMap((object) => object.verified?.snapshot ?? []));
    return [...new Map(verified.map((snapshot) => [snapshot.id.index, snapshot])).values()].sort(
      (left, right) => left.id.index - right.id.index,
    );
  }

  blocks(snapshot: Snapshot, chunks: readonly Chunk[], signal: AbortSignal): AsyncIterable<Uint8Array> {
    return readSnapshotBlobs(this.#known.access, this.#known.members.memberAddresses, snapshot, chunks, signal);
  }

  chunk(chunk: Chunk, signal: AbortSignal): AsyncIterable<Uint8Array> {
    return readChunk(this.#known.access, this.#known.members.memberAddresses, chunk, signal);
  }

  async bundle(hash: string, signal: AbortSignal): Promise<StoredBundle | null> {
    const { access, members } = this.#known;
    const minAnswers = answersForAbsence(this.#known.configuration());
    for await (const stored of readBundles(access, members.memberAddresses, hash, MAX_BUNDLE_BYTES, signal, minAnswers))
      if (whyDistrusted(access, stored) === null && decodeBundle(stored, hash) !== null) return stored;
    // After a restore, the scribes' copy has the old cluster's signature, until the leader has stored the code again.
    const program = await this.#known.runningProgram?.(hash);
    const signed = program != null && 'text' in program ? signBundle(access, program) : null;
    // A bundle above the size limit counts as missing and is not archived, because a restore could not read it.
    return signed !== null && signed.bytes.length <= MAX_BUNDLE_BYTES ? signed : null;
  }

  async dataBlobIds(keepsNeededBlobs: (catalog: DataBlobCatalog) => boolean): Promise<readonly number[]> {
    const { answers, enough } = await this.#listDataBlobs();
    if (answers.filter(({ catalog }) => keepsNeededBlobs(catalog)).length < enough)
      throw new ScriptoriumError('RANGE_GONE', 'the scribes have deleted data blobs that are not archived');
    return answers.flatMap(({ dataBlobs }) => dataBlobs.map(({ id }) => id));
  }

  async dataBlobReader(): ReturnType<StoredHistory['dataBlobReader']> {
    const { answers, enough } = await this.#listDataBlobs();
    const found = new Map(findDataBlobs(answers, NO_CATALOG).found.map((dataBlob) => [dataBlob.id, dataBlob]));
    const absence = answers.length < this.#voters.length ? 'UNREACHABLE' : 'RANGE_GONE';
    return async (id, verifiesEnd = false) => {
      const { size = 0, sources = [] } = found.get(id) ?? {};
      if (size === 0) throw new ScriptoriumError(absence, `no reachable scribe has data blob ${id}`);
      if (verifiesEnd && sources.length < enough)
        throw new ScriptoriumError(absence, `too few scribes still have data blob ${id} to tell where it ends`);
      return await readDataBlob(this.#voters, id, size);
    };
  }

  async dataBlobHolders(): Promise<readonly DataBlobHolder[]> {
    const configuration = this.#known.configuration();
    const statuses = await this.#peers.scribes(this.#known.members.memberAddresses);
    const links = this.#at(statuses.map(({ address }) => address));
    // Wait for all scribes, not just a quorum. The caller can `release` cold data blobs only on the scribes in the
    // result. If the slowest scribe were always left out, it would keep its cold data blobs forever.
    const answers = await listDataBlobsOfAll(links);
    return statuses.flatMap(({ address, status }) => {
      const link = links.find((peer) => peer.address === address);
      const list = answers.find(({ holder }) => holder === link);
      const isMember = membersOf(configuration).some((member) => member.storageUuid === status.storageUuid);
      if (link === undefined || list === undefined || !isMember) return [];
      return {
        status,
        live: new Set(list.catalog.live),
        dataBlobs: new Map(list.dataBlobs.map((dataBlob) => [dataBlob.id, dataBlob])),
        store: async (id, bytes) => {
          const exactness = bytes.length % BLOB_BLOCK_BYTES !== 0 && { isExact: true };
          await writeBlob([link], 1, { kind: 'dataBlob', id, size: bytes.length, ...exactness }, encodePieces([bytes]));
        },
        release: async (ids) => void (await ask(link, { kind: 'releaseDataBlobs', ids }, 'noted')),
      } satisfies DataBlobHolder;
    });
  }

  /**
   * Lists the data blobs on at least `enough` voters. `enough` is the smallest number of voters that overlaps with
   * every quorum, for example 2 of 3 if the quorum is 2.
   *
   * The listing must include every committed out-of-line value. These steps ensure that:
   * 1. A quorum of voters confirms that it keeps those values.
   * 2. Then `enough` voters list their data blobs. At least one of these voters belongs to the quorum of step 1.
   */
  async #listDataBlobs(): Promise<{ readonly answers: readonly DataBlobList[]; readonly enough: number }> {
    const holders = this.#voters;
    const { quorum } = storageOf(this.#known.configuration());
    const lastOutOfLineEntry = this.#known.lastOutOfLineEntry();
    if (lastOutOfLineEntry !== null) await keepOutOfLineValues(holders, quorum, lastOutOfLineEntry);
    const enough = holders.length - quorum + 1;
    const { answers, failed } = await listDataBlobs(holders, enough);
    if (answers.length >= enough) return { answers, enough };
    throw new ScriptoriumError(
      'UNREACHABLE',
      failure(`${enough} scribes must answer to find all data blobs`, failed, 'not-executed').message,
    );
  }

  get #voters(): readonly Peer[] {
    return this.#at(this.#known.members.voterAddresses);
  }

  #at(addresses: readonly string[]): readonly Peer[] {
    this.#peers.keepOnly([...this.#known.members.memberAddresses, ...addresses]);
    return this.#peers.at(addresses);
  }
}
