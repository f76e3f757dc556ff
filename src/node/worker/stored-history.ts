/** Reads the log, snapshots, code and packs from the scribes for a service. Links that are used every second stay open. */

import { ScriptoriumError } from '../../base/errors.ts';
import { randomHex } from '../../base/random.ts';
import { type Batch, type EntryId, type Index, lastIndex } from '../../core/types.ts';
import { readBlob } from '../../net/rpc/blobs.ts';
import { readBatchAt, readClusterLog } from '../../net/rpc/log-reader.ts';
import { listObjects, readBundles, storageOf } from '../../net/rpc/objects.ts';
import { findPacks, keepBodies, listPacks, type PackList } from '../../net/rpc/packs.ts';
import { ask, failure, type Peer, Peers } from '../../net/rpc/peers.ts';
import { readSnapshot } from '../../net/rpc/snapshots.ts';
import { ENTRY_HEADER_BYTES } from '../../wire/batch/entries.ts';
import { NO_CATALOG, type PackCatalog } from '../../wire/pack.ts';
import type { Snapshot } from '../../wire/snapshot.ts';
import { decodeBundle, MAX_BUNDLE_BYTES, type StoredBundle } from '../machine/programs/stored-bundle.ts';
import { whyDistrusted } from './code/bundles.ts';
import type { RunningWorker } from './running-worker.ts';
import type { StoredHistory } from './service.ts';

export class HistoryOnScribes implements StoredHistory {
  readonly #worker: RunningWorker;
  readonly #peers: Peers;
  /** Those that have not answered the last report yet. */
  readonly #busy = new Set<Peer>();

  /** Aborting `signal` closes the links. */
  constructor(worker: RunningWorker, signal: AbortSignal) {
    this.#worker = worker;
    this.#peers = new Peers(worker.options.access, signal);
  }

  async archivedIndex(): Promise<Index> {
    const answers = await this.#worker.peers.scribes(this.#worker.members.memberAddresses);
    return Math.max(0, ...answers.map(({ status }) => status.archivedIndex ?? 0));
  }

  markArchived(url: string, index: Index): void {
    for (const holder of this.#at(this.#worker.members.memberAddresses)) {
      if (this.#busy.has(holder)) continue;
      this.#busy.add(holder);
      const done = (): boolean => this.#busy.delete(holder);
      ask(holder, { kind: 'archived', report: { url, index } }, 'noted').then(done, done);
    }
  }

  async log(after: EntryId, until: Index, maxBytes: number, signal: AbortSignal): Promise<readonly Batch[]> {
    const { options, members } = this.#worker;
    const batches: Batch[] = [];
    let bytes = 0;
    for await (const batch of readClusterLog({ ...options.access, withBulk: true }, members.memberAddresses, after, {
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
    return readBatchAt(this.#worker.options.access, this.#worker.members.memberAddresses, index, signal);
  }

  extend(): void {
    const entry = Buffer.from(randomHex(8));
    this.#worker.driver.propose({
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
    const { answers } = await listObjects(this.#voters);
    const proven = answers.flatMap(({ objects }) => objects.flatMap((object) => object.proven?.snapshot ?? []));
    return [...new Map(proven.map((snapshot) => [snapshot.id.index, snapshot])).values()].sort(
      (one, other) => one.id.index - other.id.index,
    );
  }

  blocks(snapshot: Snapshot, signal: AbortSignal): AsyncIterable<Uint8Array> {
    return readSnapshot(this.#worker.options.access, this.#worker.members.memberAddresses, snapshot, signal);
  }

  async bundle(hash: string, signal: AbortSignal): Promise<StoredBundle | null> {
    const { options, members } = this.#worker;
    for await (const stored of readBundles(options.access, members.memberAddresses, hash, MAX_BUNDLE_BYTES, signal))
      if (whyDistrusted(options.access, stored) === null && decodeBundle(stored, hash) !== null) return stored;
    return null;
  }

  async packIds(isHarmless: (catalog: PackCatalog) => boolean): Promise<readonly number[]> {
    const { answers, enough } = await this.#listPacks();
    if (answers.filter(({ catalog }) => isHarmless(catalog)).length < enough)
      throw new ScriptoriumError('RANGE_GONE', 'the scribes have deleted packs that are not archived');
    return answers.flatMap(({ packs }) => packs.map(({ id }) => id));
  }

  async packReader(): Promise<(id: number) => Promise<readonly Uint8Array[]>> {
    const { answers } = await this.#listPacks();
    const sizes = new Map(findPacks(answers, NO_CATALOG).found.map(({ id, size }) => [id, size]));
    const absence = answers.length < this.#voters.length ? 'UNREACHABLE' : 'RANGE_GONE';
    return async (id) => {
      const [size = 0, parts] = [sizes.get(id), [] as Uint8Array[]];
      if (size === 0) throw new ScriptoriumError(absence, `no scribe that answers has pack ${id}`);
      for await (const { data } of readBlob(this.#voters, id, size)) parts.push(data);
      return parts;
    };
  }

  /** `enough` scribes include one of each quorum. So one of them has the end of each pack, once a quorum has seen all bodies. */
  async #listPacks(): Promise<{ readonly answers: readonly PackList[]; readonly enough: number }> {
    const { core, tally } = this.#worker.driver;
    const [holders, { quorum }, { lastBody }] = [this.#voters, storageOf(core.configuration.configuration), tally];
    if (lastBody !== null) await keepBodies(holders, quorum, lastBody);
    const enough = holders.length - quorum + 1;
    const { answers, failed } = await listPacks(holders, enough);
    if (answers.length >= enough) return { answers, enough };
    throw new ScriptoriumError(
      'UNREACHABLE',
      failure(`it takes ${enough} scribes to find all packs`, failed, 'not-executed').message,
    );
  }

  get #voters(): readonly Peer[] {
    return this.#at(this.#worker.members.voterAddresses);
  }

  #at(addresses: readonly string[]): readonly Peer[] {
    this.#peers.keepOnly([...this.#worker.members.memberAddresses, ...addresses]);
    return this.#peers.at(addresses);
  }
}
