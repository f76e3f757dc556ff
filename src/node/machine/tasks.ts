/** Messages between the host and the state machine's thread. Their buffer is moved to the other thread, not copied. */
import type { Batch, Configuration, MachineCode, RestoreMark } from '../../core/types.ts';
import { batchSection } from '../../wire/batch/batch.ts';
import type { BlockSource } from './block-feed.ts';
import { nodeMajorIn, type Program } from './code.ts';
import type { StateHash } from './state-hash.ts';
import type { ThrownError } from './thrown-errors.ts';

export interface MachineBatch {
  readonly firstIndex: number;
  readonly term: number;
  readonly timestampMillis: number;
  readonly count: number;
  /** The encoded entries; null for a batch without commands, such as a no-op or a configuration. */
  readonly section: Uint8Array | null;
  readonly wantsResults: boolean;
  /** Indexes of entries that are not to be applied. Their result is an error. */
  readonly skipped?: readonly number[] | undefined;
  /** Set if this batch opens a data blob for out-of-line values, or with 0, if it closes any that is open. */
  readonly opens?: number | undefined;
  /** Set if this batch ends a restore or a recovery. */
  readonly restored?: RestoreMark | undefined;
  /** Set if this batch says which version of Node.js answers from here on. A state hash is made after it. */
  readonly nodeMajor?: number | undefined;
  /** Set if this batch is the state hash of an engine. */
  readonly engineHashes?: Uint8Array | undefined;
  /** The members that this batch names, if it is a configuration. */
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
  opens: kind === 'noop' ? 0 : kind === 'outOfLineValue' && place?.offset === 0 ? place.dataBlob : undefined,
  restored,
  nodeMajor: note?.kind === 'mark' ? note.nodeMajor : codeUpgrade && nodeMajorIn(codeUpgrade),
  engineHashes: note?.kind === 'engine' ? note.hashes : undefined,
  configuration,
});

export interface PlacedBatch extends Omit<MachineBatch, 'section' | 'configuration' | 'engineHashes'> {
  /** Bytes of this batch's commands, in a buffer shared with other batches. Null if it has none, as in a no-op. */
  readonly sectionBytes: number | null;
}

export interface LoadTask {
  readonly kind: 'load';
  readonly run: number;
  readonly program: Program;
  /** URL of the module that the worker was started with. */
  readonly home: string;
  readonly services: readonly string[] | undefined;
  /** It is a second copy of the state, and serves nobody. */
  readonly isCopy: boolean;
  /** Its thread has a lower priority than the process. */
  readonly isBackground: boolean;
  /** Shared memory where the thread records which command or query it is working on. */
  readonly crashLocation: SharedArrayBuffer;
  /** Shared memory where the thread shows how much memory the state needs. */
  readonly gauge: SharedArrayBuffer;
}

export interface ApplyTask {
  readonly kind: 'apply';
  /** Number of this task, at least 1. After a crash, it shows which task was running. */
  readonly run: number;
  readonly batches: readonly PlacedBatch[];
  readonly bytes: Uint8Array;
}

export interface ReadTask {
  readonly kind: 'read';
  readonly run: number;
  readonly minimumIndex: number;
  readonly queries: readonly Uint8Array[];
}

/** Asks for the next block of a snapshot. */
export interface SnapshotTask {
  readonly kind: 'snapshot';
  readonly run: number;
  /** Number of the task that asked for the first block. The snapshot begins if this is `run`. */
  readonly firstRun: number;
}

export interface RestoreTask {
  readonly kind: 'restore';
  readonly run: number;
  /** Index of the last log entry whose effects the snapshot contains. */
  readonly index: number;
  readonly source: BlockSource;
}

/** Loads other code, and hands the state over to it. Its outcome is a `LoadOutcome`. Must not overlap with an `ApplyTask`. */
export interface CodeUpgradeTask {
  readonly kind: 'codeUpgrade';
  readonly run: number;
  /** Index of the log entry that orders this; 0 before the first one. */
  readonly index: number;
  readonly program: Program;
  readonly home: string;
  readonly services: readonly string[] | undefined;
  /** True if no command has come yet, so that the new state machine begins in its own initial state. */
  readonly isFirst: boolean;
  /** The code that has run so far, as the log names it. */
  readonly from: MachineCode;
  /** The `name` of the state machine that has run so far; null if it has none. */
  readonly name: string | null;
}

/** Asks for a garbage collection, after which the thread shows how much memory the state needs now. */
interface CollectTask {
  readonly kind: 'collect';
  readonly run: number;
}

/** Asks about the state as it is now. */
interface InspectTask {
  readonly kind: 'stateHash' | 'report';
  readonly run: number;
}

export type Task =
  | LoadTask
  | ApplyTask
  | ReadTask
  | SnapshotTask
  | RestoreTask
  | CodeUpgradeTask
  | CollectTask
  | InspectTask;

/** What `StateMachine.report` has returned; null without it, and the text of the error if it has failed. */
export type Reports = Readonly<Record<string, unknown>> | string | null;

/** An `ApplyOutcome` on its way to the host. */
export type FlatResults = [
  bytes: ArrayBuffer,
  stateHashes: readonly StateHash[] | null,
  thrown: readonly ThrownError[] | null,
  reports: Reports,
  ...sectionBytes: (number | null)[],
];

/**
 * The outcome of a task, or what the thread has thrown; it then takes no more tasks. Results carry no number: they belong
 * to the oldest unanswered `ApplyTask`.
 */
export type Reply =
  | FlatResults
  | { readonly run: number; readonly outcome: unknown; readonly moved?: ArrayBuffer | undefined }
  | { readonly error: unknown };

export interface LoadOutcome {
  /** Why the module has no usable state machine; null if it is loaded. */
  readonly refusal: string | null;
  /** Null if the state machine has no `name`, or could not be made. */
  readonly name: string | null;
  readonly canSnapshot: boolean;
  readonly requiredServices: readonly string[];
}

/** The results of all batches, joined in `bytes`. `sectionBytes[i]`: size of the results of batch i; null if none. */
export interface ApplyOutcome {
  readonly bytes: Uint8Array<ArrayBuffer>;
  readonly sectionBytes: readonly (number | null)[];
  /** The state hashes at the marks among these batches, the oldest first; null if there was no mark. */
  readonly stateHashes: readonly StateHash[] | null;
  readonly thrown: readonly ThrownError[];
  readonly reports: Reports;
}

/** The answers to the first `count` queries of a `ReadTask`, at least one. The caller must resend the other queries. */
export interface ReadOutcome {
  readonly count: number;
  readonly bytes: Uint8Array<ArrayBuffer>;
  readonly thrown: readonly ThrownError[];
}

/** The next block of a snapshot, null after the last one; or why there is none. */
export type SnapshotOutcome = { readonly block: Uint8Array<ArrayBuffer> | null } | { readonly failure: string };

/**
 * The worker asks this to verify snapshots, since many state machines answer it with a summary of their state. It is no mistake
 * to throw for this very object, so that is not logged.
 */
export const EMPTY_QUERY = new Uint8Array(0);
