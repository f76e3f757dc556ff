/**
 * A stand-in for the native journal, on a simulated disk. A crash keeps the durable records and a prefix of the others.
 */
import { crc32c, type NativeJournal, type NativeView } from '../../../../src/base/addon/addon.ts';
import type { DamagedRange, JournalIdentity, JournalStats, RecoveryReport } from '../../../../src/base/addon/values.ts';
import type { FastPathGrant, FastPathProgress } from '../../../../src/core/effects.ts';
import { isDeletedSublog } from '../../../../src/storage/journal.ts';
import { decodeBatch } from '../../../../src/wire/batch/batch.ts';
import { hasBody, headBytesOf, readHead } from '../../../../src/wire/batch/body.ts';
import { BATCH_HEADER_BYTES } from '../../../../src/wire/batch/envelope.ts';
import { type FastPathEffects, intactBatches, SteppedFastPath } from '../../stepped-fast-path.ts';
import { Disk, isBulk, Logs, SEGMENT_BYTES } from './disk.ts';
import { type Log, nativeError, type StoredBatch } from './log.ts';
import type { LinkEnd } from './network.ts';
import type { Process } from './process.ts';

const SCRUB_MILLIS = 5000;
const SPACE_MILLIS = 500;
const MAX_PENDING_BYTES = 64 * 1024 * 1024;
const CONFIGURATION = 2;

interface Listeners {
  durable(writeSequence: number, micros: number, isCounted: boolean): void;
  damage(range: DamagedRange): void;
  space(shortage: Error | null): void;
}

interface Pending {
  readonly sublog: number;
  readonly batch: StoredBatch | null;
  change(log: Log): void;
}

interface Formatted extends JournalIdentity {
  readonly directory: string;
  readonly genesis: readonly Uint8Array[];
  readonly hardState?: { readonly sublog: number; readonly term: number };
}

type OnlyForDurableLog = 'apply' | 'extent' | 'beginPass' | 'readPass' | 'markLost' | 'holdSegments';

/** The calls of the addon that reach a disk. */
export const journalsOf = (owner: Process): object => ({
  async format({ directory, clusterId, scribeId, storageUuid, genesis, hardState }: Formatted): Promise<void> {
    const disk = new Disk({ clusterId, scribeId, storageUuid }, owner.world.newDiskBytes);
    for (const batch of genesis.map((bytes) => parse(bytes)))
      disk.durable.of(batch.sublog).append({ ...batch, isDurable: true });
    if (hardState !== undefined) disk.durable.of(hardState.sublog).hardState = { term: hardState.term, votedFor: null };
    owner.world.disks.set(directory, disk);
  },
  NativeView: class implements Pick<NativeView, 'open' | 'read' | 'close'> {
    #logs = new Logs();

    async open(directory: string): ReturnType<NativeView['open']> {
      const disk = owner.world.disks.get(directory);
      if (disk === undefined) throw nativeError('NOT_FORMATTED', `${directory} is blank`);
      this.#logs = disk.durable;
      return {
        identity: disk.identity,
        sublogs: Array.from(disk.durable, ([sublog, { state }]) => ({ ...state, sublog })),
      };
    }

    async read(sublog: number, index: number): Promise<Uint8Array> {
      const batch = this.#logs.get(sublog)?.batches.find(({ to }) => to >= index);
      if (batch?.damage !== 'none') throw nativeError('CORRUPT', `index ${index} of sublog ${sublog} cannot be read`);
      return batch.bytes;
    }

    close(): void {}
  },
  NativeJournal: class extends Journal {
    constructor(
      { directory }: { readonly directory: string },
      durable: Listeners['durable'],
      _failure: unknown,
      damage: Listeners['damage'],
      space: Listeners['space'],
    ) {
      const disk = owner.world.disks.get(directory);
      if (disk === undefined) throw nativeError('NOT_FORMATTED', `${directory} is blank`);
      super(owner, disk, { durable, damage, space });
    }
  },
});

/** With `stamp`, the batch belongs to that log. Its bytes go on saying 0, as a scribe's reads return them. */
function parse(encoded: Uint8Array, stamp?: number): StoredBatch {
  const bytes = Buffer.from(encoded);
  const [sublog, term, from] = [8, 16, 24].map((at) => Number(bytes.readBigUInt64LE(at))) as [number, number, number];
  if (bytes.readUInt32LE(48) !== crc32c(bytes, BATCH_HEADER_BYTES)) throw nativeError('BAD_BATCH', 'wrong checksum');
  if (stamp !== undefined && sublog !== 0) throw nativeError('BAD_BATCH', 'the batch already names a sublog');
  const to = from + bytes.readUInt32LE(40) - 1;
  return {
    sublog: stamp ?? sublog,
    term,
    from,
    to,
    isConfiguration: bytes[5] === CONFIGURATION,
    bytes,
    isDurable: false,
    damage: 'none',
  };
}

const rangeOf = ({ sublog, from, to }: StoredBatch): DamagedRange => ({
  sublog,
  from,
  to,
  segment: null,
  offset: null,
});

class Journal implements Omit<NativeJournal, OnlyForDurableLog> {
  readonly #owner: Process;
  readonly #disk: Disk;
  readonly #listeners: Listeners;
  /** The logs with the records that are not durable yet. */
  readonly #logs = new Logs();
  readonly #pending: Pending[] = [];
  /** By sublog. */
  readonly #grants = new Map<number, { readonly fastPath: SteppedFastPath; readonly link: LinkEnd }>();
  /** The durations of the syncs that the next report of a grant lists. */
  readonly #syncsMicros: number[] = [];
  /** The last record that did not come from the fast path, or that was unfinished when its grant ended. */
  #awaited = 0;
  /** The last record that was reported to the listener as durable. */
  #announced = 0;
  #writeSequence = 0;
  #repaired = 0;
  #isWriting = false;
  #isClosed = false;
  #noSpace = false;
  /** The size of the last refused write. The journal reports a lack of space until that many bytes fit. */
  #wantedBytes = 0;

  constructor(owner: Process, disk: Disk, listeners: Listeners) {
    this.#owner = owner;
    this.#disk = disk;
    this.#listeners = listeners;
    for (const [sublog, log] of disk.durable) this.#logs.set(sublog, log.copy());
    owner.onKill(() => {
      this.#persist(owner.random.integer(0, this.#pending.length + 1));
      disk.pendingBytes = 0;
      for (const folder of disk.blobFolders) folder.crash(owner.random);
      disk.kept.crash(owner.random);
    });
  }

  async open(): ReturnType<NativeJournal['open']> {
    await this.#access();
    // Recovery reads only the newest segments, so it finds some of the damage.
    for (const batch of this.#logs.batches)
      if (batch.damage !== 'none') batch.damage = this.#owner.random.pick(['hidden', 'found']);
    this.#repeat(SCRUB_MILLIS, () => {
      for (const batch of this.#logs.batches) this.#isReadable(batch);
    });
    this.#repeat(SPACE_MILLIS, () => this.#checkSpace());
    return {
      identity: this.#disk.identity,
      report: { tail: 'clean' } as RecoveryReport,
      recoveredDamage: this.damage(),
    };
  }

  append(encoded: Uint8Array, stamp?: number): number {
    this.#admit(encoded.length);
    return this.#append(parse(encoded, stamp));
  }

  finishAndAppend(batches: Uint8Array, length: number): number {
    this.#admit(length);
    for (let rest = Buffer.from(batches.buffer, batches.byteOffset, length); rest.length > 0; ) {
      const end = BATCH_HEADER_BYTES + rest.readUInt32LE(44);
      rest.writeUInt32LE(crc32c(rest, BATCH_HEADER_BYTES, end), 48);
      rest.writeUInt32LE(crc32c(rest, 0, 52), 52);
      this.#append(parse(rest.subarray(0, end)));
      rest = rest.subarray(end);
    }
    return this.#writeSequence;
  }

  grantFastPath(
    sublog: number,
    links: unknown,
    _id: number,
    grant: FastPathGrant,
    validMillis: number,
    headroomBytes: number,
    onHandedBack: () => void,
  ): boolean {
    const link = links as LinkEnd;
    const effects: FastPathEffects = {
      append: (bytes, headroom) => {
        const fits =
          this.#disk.pendingBytes + bytes.length <= MAX_PENDING_BYTES && this.admits(1, bytes.length + headroom);
        const batches = fits ? intactBatches(bytes) : null;
        if (batches === null) return 0;
        return this.#unseen(() => batches.forEach((batch) => void this.#append(parse(batch.bytes, sublog))));
      },
      saveCommitHint: (index, term) => this.#unseen(() => this.saveCommitHint(sublog, index, term)),
      reply: (frame) => link.send(frame),
    };
    const fastPath = new SteppedFastPath(() => this.#owner.world.schedule.now);
    fastPath.grant(grant, effects, onHandedBack);
    fastPath.renew(validMillis, headroomBytes);
    this.#grants.set(sublog, { fastPath, link });
    link.takes = (frame) => fastPath.takes(frame);
    return true;
  }

  renewFastPath(sublog: number, validMillis: number, headroomBytes: number): FastPathProgress | null {
    return this.#withSyncs(this.#grants.get(sublog)?.fastPath.renew(validMillis, headroomBytes) ?? null);
  }

  revokeFastPath(sublog: number): FastPathProgress | null {
    const granted = this.#grants.get(sublog);
    if (granted === undefined) return null;
    this.#grants.delete(sublog);
    granted.link.takes = null;
    const laterRecords = this.#pending.length - 1 - this.#pending.findLastIndex((record) => record.sublog === sublog);
    if (laterRecords < this.#pending.length)
      this.#awaited = Math.max(this.#awaited, this.#writeSequence - laterRecords);
    return this.#withSyncs(granted.fastPath.revoke());
  }

  offerToFastPath(sublog: number, frame: Uint8Array): boolean {
    return this.#grants.get(sublog)?.fastPath.offer(frame) === true;
  }

  #withSyncs(progress: FastPathProgress | null): FastPathProgress | null {
    return progress && { ...progress, syncsMicros: Uint32Array.from(this.#syncsMicros.splice(0)) };
  }

  #unseen(append: () => void): number {
    const awaited = this.#awaited;
    append();
    this.#awaited = awaited;
    this.#owner.after(0, () => this.flush());
    return this.#writeSequence;
  }

  admits(batches: number, bytes: number): boolean {
    if (batches === 0 || this.#disk.fits(bytes)) return true;
    this.#wantedBytes = bytes;
    this.#checkSpace();
    return false;
  }

  saveHardState(sublog: number, term: number, votedFor: string | null): number {
    return this.#take({ sublog, batch: null, change: (log) => log.saveHardState({ term, votedFor }) });
  }

  truncateSuffix(sublog: number, from: number): number {
    return this.#take({ sublog, batch: null, change: (log) => log.truncateSuffix(from) });
  }

  canTruncateFrom(sublog: number, from: number): boolean {
    return this.#logs.get(sublog)?.batches.some((batch) => batch.from === from) === true;
  }

  truncatePrefix(sublog: number, index: number, term: number): number {
    return this.#take({ sublog, batch: null, change: (log) => log.truncatePrefix({ index, term }) });
  }

  saveCommitHint(sublog: number, index: number, term: number): number {
    return this.#take({ sublog, batch: null, change: (log) => Object.assign(log, { commitHint: { index, term } }) });
  }

  repair(encoded: Uint8Array, stamp?: number): number {
    this.#admit(encoded.length);
    const batch = parse(encoded, stamp);
    const writeSequence = this.#take({ sublog: batch.sublog, batch, change: (log) => log.repair(batch) });
    this.#repaired++;
    return writeSequence;
  }

  async read(
    sublog: number,
    from: number,
    maxBytes: number,
    _memory?: Uint8Array,
    asStubs = false,
  ): Promise<Uint8Array> {
    if (this.#isClosed) throw nativeError('CLOSED', 'the journal is closed');
    await this.#access();
    const log = this.#logs.get(sublog);
    if (from <= (log?.start.index ?? 0)) throw nativeError('RANGE_GONE', `index ${from} is gone`);
    const parts: Uint8Array[] = [];
    let bytes = 0;
    for (const batch of log?.batches.filter(({ to }) => to >= from) ?? []) {
      bytes += batch.bytes.length;
      if (!batch.isDurable || (parts.length > 0 && bytes > maxBytes)) break;
      if (this.#isReadable(batch))
        parts.push(((asStubs && isBulk(batch) && decodeBatch(batch.bytes).stub) || batch).bytes);
      else if (parts.length > 0) break;
      else throw nativeError('CORRUPT', `index ${from} of sublog ${sublog} is damaged here`);
    }
    if (parts.length === 0) throw nativeError('BEYOND_TAIL', `index ${from} is not yet written, or not yet durable`);
    return Buffer.concat(parts);
  }

  findBulk(sublog: number, from: number, to: number, maxCount: number): Float64Array {
    if (this.#isClosed) throw nativeError('CLOSED', 'the journal is closed');
    const found = this.#logs.get(sublog)?.batches.filter((it) => it.to >= from && it.from <= to && isBulk(it)) ?? [];
    const fieldsOf = ({ from, to, place, bytes, damage }: StoredBatch): number[] => {
      const body = hasBody(bytes) && damage !== 'found' ? readHead(bytes) : null;
      const ofBody = body === null ? [0, 0, 0, 0] : [headBytesOf(bytes), body.dataBlob, body.offset, body.length];
      return [from, to, place!.segment, place!.position, ...ofBody];
    };
    return Float64Array.from(found.slice(0, maxCount).flatMap(fieldsOf));
  }

  prepareWhileIdle(): void {}

  giveUpFreeSegments(): void {}

  reclaim(): void {}

  flush(): void {
    if (this.#isWriting || this.#pending.length === 0) return;
    this.#isWriting = true;
    const { schedule } = this.#owner.world;
    const count = this.#pending.length;
    const writeSequence = this.#writeSequence;
    const begunAt = schedule.now;
    void this.#access().then(() => {
      this.#persist(count);
      this.#isWriting = false;
      this.#checkSpace();
      const micros = Math.round((schedule.now - begunAt) * 1000);
      const isCounted = this.#grants.size > 0;
      if (isCounted) this.#syncsMicros.push(micros);
      for (const { fastPath } of [...this.#grants.values()]) fastPath.durable(writeSequence, micros);
      if (!isCounted || this.#awaited > this.#announced) {
        this.#announced = writeSequence;
        this.#listeners.durable(writeSequence, micros, isCounted);
      }
      this.flush();
    });
  }

  damage(): DamagedRange[] {
    return this.#logs.batches.filter(({ damage }) => damage === 'found').map(rangeOf);
  }

  sublog(sublog: number): ReturnType<NativeJournal['sublog']> {
    return (this.#logs.get(sublog) ?? new Logs().of(sublog)).state;
  }

  sublogs(): number[] {
    return [...this.#logs.keys()]
      .filter((sublog) => !isDeletedSublog(this.sublog(sublog)))
      .toSorted((one, other) => one - other);
  }

  stats(): JournalStats {
    const stats: Partial<JournalStats> = {
      blockBytes: 0,
      syncs: 0,
      segments: Math.ceil(this.#disk.usedBytes / SEGMENT_BYTES),
      segmentBytes: SEGMENT_BYTES,
      freeSegments: 0,
      directIo: true,
      writeMode: 'dsync',
      durabilityWarning: null,
      noSpace: this.#noSpace,
      shortage: this.#noSpace ? 'NO_SPACE' : null,
      repaired: this.#repaired,
    };
    return stats as JournalStats;
  }

  async close(): Promise<void> {
    this.#isClosed = true;
    for (this.flush(); this.#isWriting; ) await this.#access();
  }

  #admit(bytes: number): void {
    if (this.#disk.pendingBytes + bytes > MAX_PENDING_BYTES) throw nativeError('OVERLOADED', 'too many bytes wait');
    if (!this.admits(1, bytes)) throw nativeError('NO_SPACE', 'no room for another segment');
  }

  #append(batch: StoredBatch): number {
    return this.#take({ sublog: batch.sublog, batch, change: (log) => log.append(batch) });
  }

  #take(record: Pending): number {
    if (this.#isClosed) throw nativeError('CLOSED', 'the journal is closed');
    record.change(this.#logs.of(record.sublog));
    if (record.batch !== null) this.#disk.place(record.batch);
    this.#pending.push(record);
    this.#disk.pendingBytes += record.batch?.bytes.length ?? 0;
    this.#awaited = ++this.#writeSequence;
    return this.#writeSequence;
  }

  #persist(count: number): void {
    for (const { sublog, batch, change } of this.#pending.splice(0, count)) {
      change(this.#disk.durable.of(sublog));
      if (batch === null) continue;
      batch.isDurable = true;
      if (isBulk(batch)) this.#disk.writeOutOfLineValue(batch);
      this.#disk.pendingBytes -= batch.bytes.length;
    }
    if (this.#disk.segments.files.size > 0) this.#disk.release(this.#pending.flatMap(({ batch }) => batch ?? []));
  }

  async #access(): Promise<void> {
    const owner = this.#owner;
    while (this.#disk.delayMillis === Number.POSITIVE_INFINITY) await owner.later(SPACE_MILLIS, () => {});
    await owner.later(owner.random.skewed(0.2, 5) + this.#disk.delayMillis, () => {});
  }

  #isReadable(batch: StoredBatch): boolean {
    if (batch.damage !== 'hidden') return batch.damage === 'none';
    batch.damage = 'found';
    this.#owner.after(0, () => this.#isClosed || this.#listeners.damage(rangeOf(batch)));
    return false;
  }

  #checkSpace(): void {
    if (this.#disk.fits(this.#wantedBytes)) this.#wantedBytes = 0;
    const noSpace = this.#wantedBytes > 0 || this.#disk.freeBytes < SEGMENT_BYTES;
    if (noSpace === this.#noSpace) return;
    this.#noSpace = noSpace;
    this.#owner.after(0, () => this.#listeners.space(noSpace ? nativeError('NO_SPACE', 'the disk is full') : null));
  }

  #repeat(millis: number, work: () => void): void {
    this.#owner.after(millis, () => {
      if (this.#isClosed) return;
      work();
      this.#repeat(millis, work);
    });
  }
}
