/**
 * The messages between `MachineHost`, in the worker's thread, and the state machine's thread. The host sends tasks, and
 * the thread sends one reply to each. The field `run` is the task's number, counted from 1, which identifies the task
 * in its reply and after a crash. Buffers in these messages are transferred to the other thread, not copied.
 */
import type { Bound } from '../../base/alarms/bounds.ts';
import type { Parcel } from '../../base/staging-buffer.ts';
import type { Batch, Configuration, MachineCode, RestoreMark } from '../../core/types.ts';
import { batchSection } from '../../wire/batch/batch.ts';
import type { PieceHash } from '../../wire/snapshot-index.ts';
import type { BlockSource } from './block-feed.ts';
import { nodeMajorIn, type Program } from './code.ts';
import type { NotesOrder } from './replay-file.ts';
import type { StateHash } from './state-hash.ts';
import type { ThrownError } from './thrown-errors.ts';

/** A committed batch of log entries, reduced to what a state machine or an engine needs to apply it. */
export interface MachineBatch {
  readonly firstIndex: number;
  readonly term: number;
  readonly timestampMillis: number;
  readonly count: number;
  /** The encoded commands; null for a batch without commands, such as a no-op or a configuration. */
  readonly section: Uint8Array | null;
  /** False if no caller on this worker waits for the results. The thread then need not send the results back. */
  readonly wantsResults: boolean;
  /** The indexes of poison entries that an operator has told the cluster to skip. Their result is an error. */
  readonly skipped?: readonly number[] | undefined;
  /**
   * Set if the batch changes which data blob collects out-of-line values. A batch that begins a data blob has the
   * blob's id here. A no-op has 0 here, because no data blob is open after a no-op.
   */
  readonly opens?: number | undefined;
  /** Set if this batch marks the point at which a restore or a recovery made this cluster out of an older one. */
  readonly restored?: RestoreMark | undefined;
  /**
   * The leader's major version of Node.js. Only two kinds of entry record it: a mark (at which workers compare state
   * hashes) and a naming command. The thread computes a state hash after every batch that has this field.
   */
  readonly nodeMajor?: number | undefined;
  /** Set if this batch holds the state hash of an engine, such as Redis. */
  readonly engineHashes?: Uint8Array | undefined;
  /** The cluster's members, if this batch is a configuration. */
  readonly configuration?: Configuration | undefined;
}

export const machineBatch = (
  { kind, bytes, firstIndex, term, timestampMillis, count, configuration, place, restored, note, codeUpgrade }: Batch,
  wantsResults: boolean,
  skipped?: readonly number[],
): MachineBatch => ({
  firstIndex,
  term,
  timestampMillis,
  count,
  section: kind === 'command' ? batchSection(bytes) : null,
  wantsResults,
  skipped,
  opens: kind === 'noop' ? 0 : place?.offset === 0 ? place.dataBlob : undefined,
  restored,
  nodeMajor: note?.kind === 'mark' ? note.nodeMajor : codeUpgrade && nodeMajorIn(codeUpgrade),
  engineHashes: note?.kind === 'engine' ? note.hashes : undefined,
  configuration,
});

/**
 * A `MachineBatch` as the thread receives it. The commands of all batches lie one after another in the task's bytes.
 */
export interface PlacedBatch extends Omit<MachineBatch, 'section' | 'configuration' | 'engineHashes'> {
  /** The size of this batch's commands in bytes. Null if the batch has no commands, as in a no-op. */
  readonly sectionBytes: number | null;
}

/** The first task of a thread: loads the state machine. Its outcome is a `LoadOutcome`. */
export interface LoadTask {
  readonly kind: 'load';
  readonly run: number;
  readonly program: Program;
  /** URL of the module that the worker was started with. */
  readonly home: string;
  /**
   * The names of the worker's services, which must include the machine's `requiredServices`. Undefined skips the check.
   */
  readonly services: readonly string[] | undefined;
  /** True for a temporary second copy of the state, which serves no clients. */
  readonly isCopy: boolean;
  /** Run the thread at a lower CPU priority than the rest of the process. */
  readonly isBackground: boolean;
  /** The memory quota of a shard's state. */
  readonly memoryBytes?: number | undefined;
  /** Shared memory where the thread records which command or query it is working on. */
  readonly crashLocation: SharedArrayBuffer;
  /** Set if the thread must also note each entry in a file before it applies the entry. */
  readonly notes?: NotesOrder | undefined;
  /** Shared memory where the thread publishes how much memory the state needs (`MemoryGauge`). */
  readonly gauge: SharedArrayBuffer;
  /** The memory of the two `StagingBuffer`s that carry tasks to the thread, and the results of commands back. */
  readonly staging: { readonly tasks: SharedArrayBuffer; readonly results: SharedArrayBuffer };
}

export interface ApplyTask {
  readonly kind: 'apply';
  readonly run: number;
  readonly batches: readonly PlacedBatch[];
  readonly bytes: Uint8Array;
}

export interface ReadTask {
  readonly kind: 'read';
  readonly run: number;
  /** The log index that the thread must have applied before it answers. The thread only asserts this. */
  readonly minimumIndex: number;
  readonly queries: readonly Uint8Array[];
}

/** Asks for the next block of a snapshot. */
export interface SnapshotTask {
  readonly kind: 'snapshot';
  readonly run: number;
  /** The number of the task that asked for the first block. If it equals `run`, this task begins a new snapshot. */
  readonly firstRun: number;
}

/** Freezes the state (frozen-state.ts). Its outcome is the index of the frozen state, or null if it cannot be frozen. */
export interface FreezeTask {
  readonly kind: 'freeze';
  readonly run: number;
  /** The packed hashes of the pieces that the scribes have already. */
  readonly reusable: Uint8Array;
}

/** Asks for the next slice of a frozen state's snapshot (slicer.ts). Its outcome is a `SliceOutcome`. */
export interface SliceTask {
  readonly kind: 'slice';
  readonly run: number;
  /** The number of the `FreezeTask`. */
  readonly freezeRun: number;
  /** How long the thread may work on the slice. */
  readonly millis: number;
}

/** Releases a frozen state whose remaining slices are not needed. */
interface ReleaseTask {
  readonly kind: 'release';
  readonly run: number;
  /** The number of the `FreezeTask`. */
  readonly freezeRun: number;
}

export interface RestoreTask {
  readonly kind: 'restore';
  readonly run: number;
  /** Index of the last log entry whose effects the snapshot contains. */
  readonly index: number;
  readonly source: BlockSource;
}

/** Loads new code and hands the state to it. Its outcome is a `LoadOutcome`. Must not overlap with an `ApplyTask`. */
export interface CodeUpgradeTask {
  readonly kind: 'codeUpgrade';
  readonly run: number;
  /** The log index of the code upgrade; 0 if the code is loaded for a snapshot that is about to be restored. */
  readonly index: number;
  readonly program: Program;
  readonly home: string;
  readonly services: readonly string[] | undefined;
  /** True if no command has been applied yet. The new state machine then begins in its own initial state. */
  readonly isFirst: boolean;
  /** The code that has run until this upgrade, as recorded in the log. */
  readonly from: MachineCode;
  /** The `name` of the state machine that has run so far; null if it has none. */
  readonly name: string | null;
  /** The hash of the code that the log names from now on. Undefined if the log has no such upgrade, as in a dry run. */
  readonly logged: string | undefined;
}

/**
 * A task, and the hashes of the code that the log has named since the previous task. The log often names the code that
 * is loaded already. There is then no `CodeUpgradeTask` that could carry the hash.
 */
export interface TaskAfterCodes {
  readonly loggedCodes: readonly string[];
  /** A `Task`, or a `PackedTask`. */
  readonly task: unknown;
}

/** Asks for a garbage collection, after which the thread updates its `gauge` with the memory that the state needs. */
interface CollectTask {
  readonly kind: 'collect';
  readonly run: number;
}

/** Asks for the current state hash, or for the state machine's report to its services. */
interface InspectTask {
  readonly kind: 'stateHash' | 'report';
  readonly run: number;
}

/** Asks for the `StateBounds` at the time `nowMillis` of the log's clock. */
interface BoundsTask {
  readonly kind: 'bounds';
  readonly run: number;
  readonly nowMillis: number;
}

export type Task =
  | LoadTask
  | ApplyTask
  | ReadTask
  | SnapshotTask
  | FreezeTask
  | SliceTask
  | ReleaseTask
  | RestoreTask
  | CodeUpgradeTask
  | CollectTask
  | InspectTask
  | BoundsTask;

/**
 * What the state machine reports to its services: the result of `StateMachine.report`. Null if there is no report. A
 * string is the text of the error that `report` threw.
 */
export type Reports = Readonly<Record<string, unknown>> | string | null;

/** The bounds of the replicated state. */
export interface StateBounds {
  /** The bounds of the session table. */
  readonly ofKernel: readonly Bound[];
  /** The unchecked result of `StateMachine.measureBounds`. A string is the text of the error that the method threw. */
  readonly ofMachine: readonly Bound[] | string;
}

/** An `ApplyOutcome` as a flat array, which is cheaper to send to the host. See flat-messages.ts. */
export type FlatResults = [
  bytes: Parcel,
  stateHashes: readonly StateHash[] | null,
  thrown: readonly ThrownError[] | null,
  reports: Reports,
  ...sectionBytes: (number | null)[],
];

/**
 * The thread's reply to a task. It has one of three forms:
 * - `FlatResults`. They need no task number, because they always answer the oldest unanswered `ApplyTask`.
 * - The `outcome` of task `run`. If set, `moved` is a buffer in the outcome that is transferred rather than copied.
 * - An `error` that the thread has thrown. The thread then takes no more tasks.
 */
export type Reply =
  | FlatResults
  | { readonly run: number; readonly outcome: unknown; readonly moved?: ArrayBuffer | undefined }
  | { readonly error: unknown };

export interface LoadOutcome {
  /** Why the module has no usable state machine; null if it is loaded. */
  readonly refusal: string | null;
  /** The state machine's `name`. Null if it has none, or could not be created. */
  readonly name: string | null;
  readonly canSnapshot: boolean;
  readonly hasDigest: boolean;
  readonly requiredServices: readonly string[];
  readonly handlerRevisions?: ReadonlyMap<string, number> | undefined;
}

/** `bytes` holds the results of all batches. `sectionBytes` has the size of each batch's results, or null if none. */
export interface ApplyOutcome {
  readonly bytes: Uint8Array;
  readonly sectionBytes: readonly (number | null)[];
  /** The state hash after each batch that has `nodeMajor`, oldest first. Null if there was no such batch. */
  readonly stateHashes: readonly StateHash[] | null;
  readonly thrown: readonly ThrownError[];
  readonly reports: Reports;
}

/** The answers to the first `count` queries of a `ReadTask`, where `count` ≥ 1. The caller must resend the others. */
export interface ReadOutcome {
  readonly count: number;
  readonly bytes: Uint8Array<ArrayBuffer>;
  readonly thrown: readonly ThrownError[];
}

/** The next block of a snapshot, which is null after the last block, or the reason why the snapshot has failed. */
export type SnapshotOutcome = { readonly block: Uint8Array<ArrayBuffer> | null } | { readonly failure: string };

/** Some consecutive pieces of a frozen state's snapshot. */
export interface Slice {
  readonly kind: 'slice';
  readonly hashes: readonly PieceHash[];
  /** For each piece, the number of its bytes in `buffer`; null if the scribes have the piece already. */
  readonly lengths: readonly (number | null)[];
  readonly buffer: ArrayBuffer;
  readonly isLast: boolean;
  /** How long the thread has worked on the slice. */
  readonly workMillis: number;
}

/**
 * A slice, or the reason why no further slice comes:
 * - `interrupted`: a code upgrade or another snapshot has released the frozen state.
 * - `faulty`: the frozen state cannot be encoded, or has failed its check.
 * - `noMemory`: an allocation has failed.
 */
export type SliceOutcome =
  | Slice
  | { readonly kind: 'interrupted' }
  | { readonly kind: 'faulty' | 'noMemory'; readonly reason: string };

/**
 * A query with which the worker verifies snapshots, by comparing the answers of the original and the restored state.
 * Many state machines answer an empty query with a summary of their state. Others throw an error. The host recognizes
 * this query by its object identity, and does not log that error.
 */
export const EMPTY_QUERY = new Uint8Array(0);
