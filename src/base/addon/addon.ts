/**
 * Loads the native binary and declares its functions. The binary checks all arguments and throws plain errors whose
 * `code` is listed in errors.ts. For journals, use src/storage/journal.ts instead of this file. Without a binary this
 * file still loads, and what a client needs is done in JavaScript.
 */
import { loadBinary } from './binary.ts';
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
  RecoveryReport,
  Repaired,
  SublogState,
} from './values.ts';

export interface NativeError extends Error {
  readonly code: string;
  readonly file?: string;
  readonly offset?: number;
}

export interface BlockLimits {
  readonly maxBlockBytes: number;
  readonly blocksInFlight: number;
}

/** The batch that begins with the entry `index` lies at the byte `position` of a segment's file. */
export interface BatchLocation {
  readonly index: number;
  readonly segment: number;
  readonly position: number;
}

export interface NativeJournal {
  open(): Promise<{ readonly identity: JournalIdentity; readonly report: RecoveryReport }>;
  append(batch: Uint8Array): number;
  finishAndAppend(batches: Uint8Array, length: number): number;
  /** The grant and the results are `FastPathGrant` and `FastPathProgress` of src/core/effects.ts. */
  grantFastPath(
    links: NativeLinks,
    id: number,
    grant: object,
    validMillis: number,
    headroomBytes: number,
    onHandedBack: () => void,
  ): boolean;
  renewFastPath(validMillis: number, headroomBytes: number): object | null;
  revokeFastPath(): object | null;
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
  ): Promise<Uint8Array>;
  readThrough(sublog: number, lastIndex: number, maxBytes: number): Promise<Uint8Array>;
  apply(...changes: Change[]): number;
  findBulk(sublog: number, fromIndex: number, toIndex: number): BatchLocation | undefined;
  giveUpFreeSegments(): void;
  reclaim(): void;
  repair(batch: Uint8Array): number;
  damage(): DamagedRange[];
  sublog(sublog: number): SublogState;
  sublogs(): number[];
  limitBlocks(limits: Partial<BlockLimits>): BlockLimits;
  stats(): JournalStats;
  close(): Promise<void>;
}

/** See native/journal/journal_view.h. */
export interface NativeView {
  open(directory: string, scribeId: string): Promise<(SublogState & { readonly sublog: number })[]>;
  read(sublog: number, index: number, maxBytes: number, isLastIndex: boolean): Promise<Uint8Array>;
  close(): void;
}

/** See native/addon/addon_links.h. */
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
  end(id: number): void;
  close(id: number): void;
  received(id: number): number;
  outboxBytes(id: number): number;
  awaitQuorum(quorum: number, commit: number): void;
}

export interface NativeLink {
  readonly links: NativeLinks;
  readonly id: number;
}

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
  /** Frees the session, unless a link has taken it. */
  close(): void;
}

export interface NativeInspection {
  readonly identity: JournalIdentity | null;
  readonly segments: readonly InspectedSegment[];
  readonly logs: readonly (InspectedLog & Pick<SublogState, 'value'>)[];
  readonly blocks: readonly InspectedBlock[];
  readonly report: RecoveryReport;
  readonly damage: readonly DamagedRange[];
  readonly failure: NativeError | null;
}

export interface NativeRepairPlan extends NativeInspection {
  readonly headers: readonly string[];
  readonly cut: Cut | null;
}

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
  /** Packets from the other side that arrived after later ones: they had been lost, or had overtaken each other. */
  readonly latePackets: number;
}

interface Addon {
  readonly NativeJournal: new (
    options: object,
    onDurable: (writeSequence: number, micros: number) => void,
    onFailure: (error: NativeError) => void,
    onDamage: (range: DamagedRange) => void,
    onSpace: (shortage: NativeError | null) => void,
    onBlockedOnSpace: (shortage: NativeError) => void,
  ) => NativeJournal;
  readonly NativeView: new () => NativeView;
  readonly NativeLinks: new (events: Uint8Array, listener: (bytes: number, own?: Buffer) => void) => NativeLinks;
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
  /** For each read: descriptor, position, memory. Nothing need be aligned. Resolves with each one's bytes read, or negated errno. */
  readAt(...reads: (number | Uint8Array)[]): Promise<number[]>;
  /** Reserves disk space for the first `bytes` of an open file. */
  allocate(descriptor: number, bytes: number): Promise<void>;
  /** The address of the first byte, modulo 4096. */
  offsetInPage(bytes: Uint8Array): number;
  holdMemory(): number;
  releaseFreedMemory(): Promise<void>;
  releaseFreedMemorySync(): void;
  bootMillis(): number;
  tcpCounts(descriptor: number): TcpCounts | null;
}

/** Bun and Deno imitate Node's documented interfaces, but not what lies behind them. */
export const RUNTIME = (['Bun', 'Deno'] as const).find((name) => name in globalThis) ?? 'Node.js';

let binary: Addon | undefined;
let failure: unknown;
try {
  binary = loadBinary() as Addon;
} catch (error) {
  failure = error;
}

/** Returns the native binary. Throws NOT_BUILT, with what to do, if there is none. */
export function addon(): Addon {
  if (binary === undefined) throw failure;
  return binary;
}

const POLYNOMIAL = 0x82f63b78;

/** At `256 * n + byte`: the checksum of that byte with `n` zeros behind it. */
function makeTable(): Int32Array {
  const table = new Int32Array(8 * 256);
  for (let byte = 0; byte < 256; byte++) {
    let crc = byte;
    for (let bit = 0; bit < 8; bit++) crc = (crc >>> 1) ^ (crc & 1 ? POLYNOMIAL : 0);
    table[byte] = crc;
  }
  for (let at = 256; at < table.length; at++) table[at] = (table[at - 256]! >>> 8) ^ table[table[at - 256]! & 0xff]!;
  return table;
}

let crcTable: Int32Array | undefined;

/** CRC32C in JavaScript, for a client without the native binary. Takes eight bytes in a step ("slicing by 8"). */
export function plainCrc32c(bytes: Uint8Array, start = 0, end = bytes.length): number {
  if (!(start >= 0 && start <= end && end <= bytes.length)) throw new RangeError('start and end must be within bytes');
  crcTable ??= makeTable();
  const table = crcTable;
  let crc = -1;
  let at = start;
  for (; at + 8 <= end; at += 8)
    crc =
      table[1792 + ((crc ^ bytes[at]!) & 0xff)]! ^
      table[1536 + (((crc >>> 8) ^ bytes[at + 1]!) & 0xff)]! ^
      table[1280 + (((crc >>> 16) ^ bytes[at + 2]!) & 0xff)]! ^
      table[1024 + ((crc >>> 24) ^ bytes[at + 3]!)]! ^
      table[768 + bytes[at + 4]!]! ^
      table[512 + bytes[at + 5]!]! ^
      table[256 + bytes[at + 6]!]! ^
      table[bytes[at + 7]!]!;
  for (; at < end; at++) crc = (crc >>> 8) ^ table[(crc ^ bytes[at]!) & 0xff]!;
  return ~crc >>> 0;
}

/** Returns the CRC32C checksum of `bytes[start, end)`, by default of all bytes, as an unsigned 32-bit number. */
export const crc32c: (bytes: Uint8Array, start?: number, end?: number) => number = binary?.crc32c ?? plainCrc32c;

function plainSumBlocks(data: Uint8Array, sums: Uint8Array): void {
  const view = new DataView(sums.buffer, sums.byteOffset, sums.length);
  const bytes = (4 * data.length) / sums.length;
  for (let block = 0; 4 * block < sums.length; block++)
    view.setUint32(4 * block, crc32c(data, block * bytes, (block + 1) * bytes), true);
}

/** Cuts `data` into equal blocks, one for each u32 of `sums`, and writes the CRC32C of each there. */
export const sumBlocks: (data: Uint8Array, sums: Uint8Array) => void = binary?.sumBlocks ?? plainSumBlocks;

/**
 * Starts a helper process that shares this process's memory. If this process is killed, Linux then need not free the
 * memory before it closes the sockets, so other servers notice sooner. Returns the helper's process id; 0: not allowed.
 */
export const holdMemory: () => number = () => addon().holdMemory();

/** Gives memory that native code has freed back to the kernel, which counts it against the process until then. */
export const releaseFreedMemory: () => Promise<void> = async () => binary?.releaseFreedMemory();

/** Not for the thread of the protocol: it takes about 150 ms for each GiB. */
export const releaseFreedMemorySync: () => void = () => binary?.releaseFreedMemorySync();

/**
 * Milliseconds since the machine was booted, including suspended time, with fractions. Never decreases. Without the binary
 * it leaves out suspended time, which only servers need.
 */
export const bootMillis: () => number = binary?.bootMillis ?? (() => performance.now());

/** Returns null if the file descriptor is no TCP connection, and without the binary. */
export const tcpCounts: (descriptor: number) => TcpCounts | null = binary?.tcpCounts ?? (() => null);
