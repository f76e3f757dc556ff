/**
 * Loads the native binary and declares its functions. The binary checks all arguments and throws plain errors whose
 * `code` is listed in errors.ts. For journals, use src/storage/journal.ts instead of this file. Without a binary this
 * file still loads, and what a client needs is done in JavaScript.
 */
import { loadBinary } from './binary.ts';
import { plainCrc32c } from './plain-crc32c.ts';
import type {
  Cut,
  CutPlace,
  DamagedRange,
  GroupState,
  InspectedBlock,
  InspectedLog,
  InspectedSegment,
  JournalIdentity,
  JournalStats,
  RecoveryReport,
  Repaired,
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

export interface NativeJournal {
  open(): Promise<{ readonly identity: JournalIdentity; readonly report: RecoveryReport }>;
  append(batch: Uint8Array): number;
  finishAndAppend(batches: Uint8Array, length: number): number;
  appendReceived(frame: Uint8Array, offset: number, spareBytes: number, commit: number, term: number): number;
  admits(batches: number, bytes: number): boolean;
  flush(): void;
  saveHardState(group: number, term: number, votedFor: string | null): number;
  truncateSuffix(group: number, fromIndex: number): number;
  truncatePrefix(group: number, index: number, term: number): number;
  saveCommitHint(group: number, index: number, term: number): number;
  read(group: number, fromIndex: number, maxBytes: number): Promise<Uint8Array>;
  repair(batch: Uint8Array): number;
  damage(): DamagedRange[];
  group(group: number): GroupState;
  groups(): number[];
  limitBlocks(limits: Partial<BlockLimits>): BlockLimits;
  stats(): JournalStats;
  close(): Promise<void>;
}

export interface NativeInspection {
  readonly identity: JournalIdentity | null;
  readonly segments: readonly InspectedSegment[];
  readonly logs: readonly InspectedLog[];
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
    onDurable: (ticket: number, micros: number) => void,
    onFailure: (error: NativeError) => void,
    onDamage: (range: DamagedRange) => void,
    onSpace: (shortage: NativeError | null) => void,
    onBlockedOnSpace: (shortage: NativeError) => void,
  ) => NativeJournal;
  crc32c(bytes: Uint8Array, start?: number, end?: number): number;
  format(options: object): Promise<void>;
  inspect(directory: string, maxBlocks: number): Promise<NativeInspection>;
  planRepair(directory: string): Promise<NativeRepairPlan>;
  repair(directory: string, cut: CutPlace | null): Promise<Repaired>;
  probeDisk(directory: string, writes: number): Promise<NativeDiskProbe>;
  holdMemory(): number;
  releaseFreedMemory(): void;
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

/** Returns the CRC32C checksum of `bytes[start, end)`, by default of all bytes, as an unsigned 32-bit number. */
export const crc32c: (bytes: Uint8Array, start?: number, end?: number) => number = binary?.crc32c ?? plainCrc32c;

/**
 * Starts a helper process that shares this process's memory. If this process is killed, Linux then need not free the
 * memory before it closes the sockets, so other servers notice sooner. Returns the helper's process id; 0: not allowed.
 */
export const holdMemory: () => number = () => addon().holdMemory();

/** Gives memory that native code has freed back to the kernel, which counts it against the process until then. */
export const releaseFreedMemory: () => void = () => binary?.releaseFreedMemory();

/**
 * Milliseconds since the machine was booted, including suspended time, with fractions. Never decreases. Without the binary
 * it leaves out suspended time, which only servers need.
 */
export const bootMillis: () => number = binary?.bootMillis ?? (() => performance.now());

/** Returns null if the file descriptor is no TCP connection, and without the binary. */
export const tcpCounts: (descriptor: number) => TcpCounts | null = binary?.tcpCounts ?? (() => null);
