/**
 * Loads the native addon (the C++ code in native/) and declares its classes and functions for TypeScript. The addon
 * checks all arguments, and throws plain errors whose `code` is STILL_WRITTEN or is listed in errors.ts. To use a
 * journal, import src/storage/journal.ts, which wraps and documents `NativeJournal`.
 *
 * This file can be imported even without the native binary, so that a client runs on any system. The few functions that
 * a client needs, such as checksums, then fall back to JavaScript (portable.ts).
 */
import { loadBinary } from './binary.ts';
import * as portable from './portable.ts';
import type {
  Change,
  Cut,
  CutPlace,
  DamagedRange,
  InspectedBlock,
  InspectedLog,
  InspectedSegment,
  JournalIdentity,
  JournalStats,
  NativeReadStats,
  RecoveryReport,
  Repaired,
  SublogState,
} from './values.ts';

/** An error thrown by the addon. An error about damaged data names the file and the byte offset of the damage. */
export interface NativeError extends Error {
  readonly code: string;
  readonly file?: string;
  readonly offset?: number;
}

/** Where a batch is stored that carries bytes of a data blob. */
export interface BatchLocation {
  readonly firstIndex: number;
  readonly lastIndex: number;
  /** The number of the batch's segment, and its byte offset there. */
  readonly segment: number;
  readonly position: number;
  /** The offset of its body in the batch. 0 for a piece of a value and for a damaged batch, whose stubs must be read. */
  readonly headBytes: number;
  /** Where its body belongs, unless `headBytes` is 0. */
  readonly dataBlob: number;
  readonly offset: number;
  readonly length: number;
}

/** Consecutive batches of one log: the indexes of their first and last entry, and their size. */
export interface Extent {
  readonly firstIndex: number;
  readonly lastIndex: number;
  readonly bytes: number;
}

/** A handle for one pass over all logs of a journal. See native/journal/disk_order.h. */
export type Pass = object;

/** The native journal. `Journal` in src/storage/journal.ts documents each method. */
export interface NativeJournal {
  open(): Promise<{
    readonly identity: JournalIdentity;
    readonly report: RecoveryReport;
    readonly recoveredDamage: readonly DamagedRange[];
  }>;
  append(batch: Uint8Array, stamp?: number): number;
  finishAndAppend(batches: Uint8Array, length: number): number;
  /**
   * `grant` is a `FastPathGrant`. The objects that `renewFastPath` and `revokeFastPath` return are a
   * `FastPathProgress`. Both types are in src/core/effects.ts.
   */
  grantFastPath(
    sublog: number,
    links: NativeLinks,
    id: number,
    grant: object,
    validMillis: number,
    headroomBytes: number,
    onHandedBack: () => void,
  ): boolean;
  renewFastPath(sublog: number, validMillis: number, headroomBytes: number): object | null;
  revokeFastPath(sublog: number): object | null;
  offerToFastPath(sublog: number, frame: Uint8Array): boolean;
  admits(batches: number, bytes: number): boolean;
  flush(): void;
  saveHardState(sublog: number, term: number, votedFor: string | null): number;
  truncateSuffix(sublog: number, fromIndex: number): number;
  truncatePrefix(sublog: number, index: number, term: number): number;
  saveCommitHint(sublog: number, index: number, term: number): number;
  read(
    sublog: number,
    fromIndex: number,
    maxBytes: number,
    memory?: Uint8Array,
    asStubs?: boolean,
    isUnstamped?: boolean,
  ): Promise<Uint8Array>;
  extent(sublog: number, fromIndex: number, maxBytes: number, toIndex: number): Extent;
  beginPass(): Pass;
  readPass(pass: Pass, maxBytes: number): Promise<Uint8Array>;
  apply(...changes: Change[]): number;
  canTruncateFrom(sublog: number, fromIndex: number): boolean;
  /** Returns eight numbers for each batch. */
  findBulk(sublog: number, fromIndex: number, toIndex: number, maxCount: number): Float64Array;
  prepareWhileIdle(segments: number): void;
  giveUpFreeSegments(): void;
  reclaim(): void;
  repair(batch: Uint8Array, stamp?: number): number;
  markLost(sublog: number, firstIndex: number): number;
  holdSegments(isHeld: boolean): void;
  damage(): DamagedRange[];
  sublog(sublog: number): SublogState;
  sublogs(): number[];
  stats(): JournalStats;
  close(): Promise<void>;
}

/** The state of one log in a view. After a refresh, `cutFrom` says that entries from there on may have been replaced. */
export type ViewedLog = SublogState & { readonly sublog: number; readonly cutFrom?: number };

/** A read-only view of a journal that another process may be writing. See native/addon/addon_view.h. */
export interface NativeView extends Pick<NativeJournal, 'extent' | 'beginPass' | 'readPass'> {
  /** @param scribeId - The owner that the directory must have; null for any. */
  open(
    directory: string,
    scribeId: string | null,
  ): Promise<{ readonly identity: JournalIdentity; readonly sublogs: ViewedLog[] }>;
  refresh(): Promise<ViewedLog[]>;
  read(
    sublog: number,
    fromIndex: number,
    maxBytes: number,
    memory?: Uint8Array,
    isUnstamped?: boolean,
  ): Promise<Uint8Array>;
  copyTo(directory: string): Promise<string>;
  copiedShare(): number;
  close(): void;
}

/** Network connections that native code reads and writes, each known by an id. See native/addon/addon_links.h. */
export interface NativeLinks {
  open(
    descriptor: number,
    isDialled: boolean,
    maxFrameBytes: number,
    maxOutboxBytes: number,
    answer: Uint8Array,
    rest: Uint8Array,
    session: NativeTlsSession | null,
  ): number;
  send(opcode: number, payload: Uint8Array, ...ids: readonly number[]): boolean;
  sendTogether(id: number, ...payloads: readonly Uint8Array[]): boolean;
  end(id: number): void;
  close(id: number): void;
  received(id: number): number;
  outboxBytes(id: number): number;
  awaitQuorum(quorum: number, commit: number): void;
}

/** One of the connections of a `NativeLinks`. */
export interface NativeLink {
  readonly links: NativeLinks;
  readonly id: number;
}

/** Serves reads of data blobs on native links, for all shards of a disk. See native/addon/addon_reads.cc. */
export interface NativeBlobReads {
  serve(shard: number, links: NativeLinks, id: number, mayUseTokens: boolean, mayReadWithoutToken: boolean): boolean;
  resetBlob(shard: number, dataBlob: number, ownBytes: number): void;
  addRun(shard: number, dataBlob: number, offset: number, length: number, segment: number, position: number): void;
  addKey(shard: number, key: Uint8Array, validMillis: number): void;
  limitDisk(bytes: number): void;
  forgetShard(shard: number): void;
  stats(shard: number): NativeReadStats;
  close(): Promise<void>;
}

/** The TLS state of one connection. `exchange` decrypts the bytes in `arrived`, and encrypts those in `toSend`. */
export interface NativeTlsSession {
  exchange(
    arrived: Uint8Array,
    toSend: Uint8Array,
  ): {
    readonly plain: Buffer | null;
    readonly encrypted: Buffer | null;
    readonly isEstablished: boolean;
    readonly isEnded: boolean;
    readonly failure: string | null;
  };
  peer(): { readonly certificates: readonly Buffer[]; readonly verifyResult: number };
  /** Frees the session. Does nothing if the session was passed to `NativeLinks.open`, which then owns it. */
  close(): void;
}

/** What a journal's directory holds. `InspectReport` in src/storage/journal-tools.ts documents the fields. */
export interface NativeInspection {
  readonly identity: JournalIdentity | null;
  readonly segments: readonly InspectedSegment[];
  readonly logs: readonly (InspectedLog & Pick<SublogState, 'value'>)[];
  readonly blocks: readonly InspectedBlock[];
  readonly report: RecoveryReport;
  readonly damage: readonly DamagedRange[];
  readonly lost: readonly DamagedRange[];
  readonly failure: NativeError | null;
}

export interface NativeRepairPlan extends NativeInspection {
  readonly headers: readonly string[];
  readonly cut: Cut | null;
}

/** The results of a disk's speed tests, with one row for each combination of write mode, parallelism and size. */
export interface NativeDiskProbe {
  readonly fileSystem: string;
  readonly durabilityWarning: string | null;
  readonly directIo: boolean;
  readonly alignment: number;
  readonly rows: readonly {
    readonly writeMode: JournalStats['writeMode'];
    readonly inFlight: number;
    readonly bytes: number;
    readonly p50Micros: number;
    readonly p99Micros: number;
    readonly writesPerSecond: number;
    readonly failure: string | null;
  }[];
}

/** What the kernel counted since a TCP connection was opened. */
export interface TcpCounts {
  readonly roundTripMicros: number;
  readonly sentPackets: number;
  readonly receivedPackets: number;
  /** Packets that this side had to send again, because they were lost. */
  readonly resentPackets: number;
  /** Packets from the other side that arrived out of order, because they were lost and resent, or were reordered. */
  readonly latePackets: number;
}

interface Addon {
  readonly NativeJournal: new (
    options: object,
    onDurable: (writeSequence: number, micros: number, isCounted: boolean) => void,
    onFailure: (error: NativeError) => void,
    onDamage: (range: DamagedRange) => void,
    onSpace: (shortage: NativeError | null) => void,
    onBlockedOnSpace: (shortage: NativeError) => void,
  ) => NativeJournal;
  readonly NativeView: new () => NativeView;
  readonly NativeLinks: new (events: Uint8Array, listener: (bytes: number, own?: Buffer) => void) => NativeLinks;
  readonly NativeBlobReads: new (directory: string, clusterId: string) => NativeBlobReads;
  readonly NativeTlsSession: new (
    context: object,
    isDialled: boolean,
    serverName: string | null,
    protocolName: string,
  ) => NativeTlsSession;
  makeTlsContext(key: string, certificates: string, authorities: string): object;
  whyNoNativeTls(): string | null;
  crc32c(bytes: Uint8Array, start?: number, end?: number): number;
  format(options: object): Promise<void>;
  inspect(directory: string, maxBlocks: number): Promise<NativeInspection>;
  planRepair(directory: string): Promise<NativeRepairPlan>;
  repair(directory: string, cut: CutPlace | null): Promise<Repaired>;
  probeDisk(directory: string, writes: number, millis: number): Promise<NativeDiskProbe>;
  sumBlocks(data: Uint8Array, sums: Uint8Array): void;
  /**
   * Reads several ranges of files. Each read takes three arguments: a file descriptor, a position and the buffer to
   * fill, none of which has to be aligned. Resolves with one number for each read: the bytes read, or a negated errno.
   */
  readAt(...reads: (number | Uint8Array)[]): Promise<number[]>;
  /** Reserves disk space for the first `bytes` of an open file. */
  allocate(descriptor: number, bytes: number): Promise<void>;
  /** Returns the memory address of the first byte, modulo 4096. Direct I/O needs aligned buffers. */
  offsetInPage(bytes: Uint8Array): number;
  holdMemory(): number;
  releaseFreedMemory(): Promise<void>;
  releaseFreedMemorySync(): void;
  /** Lowers the limit of this thread's old generation, if it is higher. Returns false if V8 cannot be reached. */
  limitOldGeneration(bytes: number): boolean;
  bootMillis(): number;
  tcpCounts(descriptor: number): TcpCounts | null;
  /** Returns a new descriptor for the same open file, which the caller must close, or a negated errno. */
  duplicateDescriptor(descriptor: number): number;
}

/** The JavaScript runtime in use. Bun and Deno have Node's documented APIs, but not the internals that servers use. */
export const RUNTIME = (['Bun', 'Deno'] as const).find((name) => name in globalThis) ?? 'Node.js';

let binary: Addon | undefined;
let failure: unknown;
try {
  binary = loadBinary() as Addon;
} catch (error) {
  failure = error;
}

if (binary !== undefined) portable.preferNative(binary);

/** Returns the CRC32C checksum of `bytes[start, end)`, natively if the addon is there. See portable.ts. */
export const crc32c: typeof portable.crc32c = portable.crc32c;

/** Writes the CRC32C of each block of `data` into `sums`, natively if the addon is there. See portable.ts. */
export const sumBlocks: typeof portable.sumBlocks = portable.sumBlocks;

/** Returns the native addon. If it could not be loaded, throws NOT_BUILT with instructions for building it. */
export function addon(): Addon {
  if (binary === undefined) throw failure;
  return binary;
}

/**
 * Makes this process's sockets close sooner if the process is killed, so that other servers notice its death sooner.
 *
 * Linux frees a dead process's memory before it closes the sockets, and freeing a large heap is slow. This function
 * starts a helper process that shares the memory, which is then freed only when the helper exits. Returns the helper's
 * process id, or 0 if the system does not allow such a helper.
 */
export const holdMemory: () => number = () => addon().holdMemory();

/** Makes the native allocator return its free memory to the kernel, which otherwise counts that memory as used. */
export const releaseFreedMemory: () => Promise<void> = async () => binary?.releaseFreedMemory();

/** Like `releaseFreedMemory`, but blocks for about 150 ms per GiB. Do not call it in a thread that runs Raft. */
export const releaseFreedMemorySync: () => void = () => binary?.releaseFreedMemorySync();

/** Returns the kernel's counters for a socket, or null if it is not a TCP connection or the addon is not loaded. */
export const tcpCounts: (descriptor: number) => TcpCounts | null = binary?.tcpCounts ?? (() => null);
