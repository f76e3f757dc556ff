/** Defines `LogService`: the public methods that a `Client`, a `WorkerNode` and an embedded node have in common. */
import { BOOLEAN, optionsCheck, type Rules, rule, SIGNAL } from '../../base/options.ts';
import type { CallOptions, ProposeOptions } from '../../net/rpc/call-options.ts';

export type { CallOptions, ProposeOptions };

/** Options of `propose`. */
export interface OutOfLineOptions extends ProposeOptions {
  /**
   * Data of 1 byte to 17 MiB that the scribes store with the command, and that the state machine never sees. Named logs
   * use this for large records. With a state machine of your own, a call with this option rejects with BAD_OPTION. If
   * you wrap a `LogService`, pass this option on.
   */
  readonly outOfLineValue?: Uint8Array;
}

/** The log index of a committed command, and the result that the state machine returned for it. */
export interface Applied {
  /** The command's index in the log. */
  readonly index: number;
  /** The value that the state machine's `apply` returned. */
  readonly result: Uint8Array;
}

/** The log index of the first of several committed commands, and their results. */
export interface AppliedBatch {
  /** The log index of the first command. The others follow without a gap. */
  readonly firstIndex: number;
  /** For each command its result, or its COMMAND_FAILED or TOO_LARGE error. */
  readonly results: readonly (Uint8Array | Error)[];
}

/**
 * The replicated log. Commands are copied immediately, so you may reuse their buffers. Queries are not copied: do not
 * change a query until its call has ended, because a retry sends it again.
 *
 * Calls are independent of each other. A call that is started later can be applied although an earlier call fails, or
 * before an earlier call that has to be sent again. Await a call that must come first, or use `proposeBatch`.
 */
export interface LogService {
  /**
   * Appends one command of at most 1 MiB. Resolves when a quorum of scribes has fsynced it and the state machine has
   * applied it. Commands that are proposed in one tick with equal options are sent together, which is much faster.
   *
   * Results have three size limits:
   * - 4 MiB for one result;
   * - 8 MiB in total for the commands that one caller sends together;
   * - 16 MiB in total for one batch of the log, which may hold the commands of several callers.
   * @example const { index, result } = await client.propose(Buffer.from('add 5'), { deadlineMillis: 2000 });
   * @throws COMMAND_FAILED with the state machine's message, and its `code` as `cause.code`; TOO_LARGE, with outcome
   * `executed` if only the result was dropped; MEMORY_FULL, NO_QUORUM, HALTED, STATE_MACHINE_FAILED, SESSION_EXPIRED,
   * DEADLINE_BEFORE_SEND, DEADLINE_EXCEEDED, ABORTED, BAD_OPTION, CLOSED. The error's `outcome` says whether the
   * command took effect.
   */
  propose(command: Uint8Array, options?: OutOfLineOptions): Promise<Applied>;
  /**
   * Appends commands of at most 4 MiB in total, in order and with no others between them.
   * @example const { results } = await client.proposeBatch([Buffer.from('add 1'), Buffer.from('add 2')]);
   * @throws BAD_OPTION for an empty array; TOO_LARGE, MEMORY_FULL, ABORTED, NO_QUORUM, HALTED, STATE_MACHINE_FAILED,
   * SESSION_EXPIRED, DEADLINE_BEFORE_SEND, DEADLINE_EXCEEDED, CLOSED. The errors of single commands are in `results`.
   */
  proposeBatch(commands: readonly Uint8Array[], options?: ProposeOptions): Promise<AppliedBatch>;
  /**
   * Appends commands in order, from one buffer of at most 4 MiB. Each command is a u32 length (little-endian) followed
   * by its bytes. This is the fastest way to append small commands. `results` is decoded when it is first read.
   * @example const { firstIndex } = await client.proposeEncoded(Buffer.from('\x02\0\0\0hi\x03\0\0\0you'));
   * @throws BAD_OPTION if a command is empty or the lengths do not match the buffer's size; TOO_LARGE, MEMORY_FULL,
   * ABORTED, NO_QUORUM, HALTED, STATE_MACHINE_FAILED, SESSION_EXPIRED, DEADLINE_BEFORE_SEND, DEADLINE_EXCEEDED, CLOSED.
   * The errors of single commands are in `results`.
   */
  proposeEncoded(records: Uint8Array, options?: ProposeOptions): Promise<AppliedBatch>;
  /**
   * Linearizable read: the answer reflects every command that was acknowledged before the call.
   * @example const answer = await client.read(Buffer.from('total'));
   * @throws COMMAND_FAILED if the state machine throws; TOO_LARGE if query or answer exceeds 4 MiB; NO_QUORUM, HALTED,
   * DEADLINE_BEFORE_SEND, DEADLINE_EXCEEDED, ABORTED, BAD_OPTION, CLOSED.
   */
  read(query: Uint8Array, options?: CallOptions): Promise<Uint8Array>;
  /**
   * Fetches large records for named logs. A worker answers a query for such records with a read token, which names
   * ranges of data blobs. This method reads those ranges straight from the scribes, or through a worker if no scribe
   * can be reached. It resolves with the checked bytes of each range, as views of one buffer. If you wrap a
   * `LogService`, forward this method too, or else all records travel through a worker.
   *
   * If the result has the method `release`, you may call it to let the client reuse the buffer. Do not read the views
   * afterwards. Named logs call it, so a wrapper that keeps the views must return a new array without that method.
   * @throws UNREACHABLE if the worker cannot reach a scribe either; FORBIDDEN if the read token has expired;
   * RANGE_GONE, CORRUPT, IO_ERROR, OVERLOADED or CONNECTION_LOST if no scribe delivers all ranges; BAD_FRAME if the
   * bytes are not a read token; DEADLINE_BEFORE_SEND, BAD_OPTION, CLOSED.
   */
  readRanges?(readToken: Uint8Array, options?: CallOptions): Promise<readonly Uint8Array[] & { release?(): void }>;
  /**
   * Registers work, such as a server or a loop, that should finish before an embedded node stops. The node's `stop`
   * calls `end` to ask the work to finish. The node then keeps serving calls until you call the returned function, or
   * until `drainMillis` have passed. Also call the returned function if the work finishes before the node stops.
   * @example const done = node.onStop(() => server.close(done));
   * @throws BAD_OPTION.
   */
  onStop?(end: () => void): () => void;
  /** The `drainMillis` of an embedded node's `stop`, once that has been called. Undefined until then. */
  readonly drainMillis?: number | undefined;
  /**
   * Registers last calls for the moment at which a client closes, a worker stops, or a node's drain ends. Calls are
   * accepted until the promise of `finish` has settled, but for at most a second. Consumers use this to give back their
   * records, so forward this method if you wrap a `LogService`. The returned function cancels the registration.
   * @example const forget = client.onClose(() => client.propose(Buffer.from('goodbye')));
   * @throws BAD_OPTION.
   */
  onClose?(finish: () => Promise<unknown>): () => void;
}

/** Milliseconds that a call waits for its answer, unless its options say otherwise. */
export const DEFAULT_DEADLINE_MILLIS = 5_000;
const MAX_DEADLINE_MILLIS = 600_000;

/** The validation rules for `CallOptions`. Options that extend `CallOptions` include them. */
export const CALL_RULES: Rules<CallOptions> = {
  deadlineMillis: rule(
    `a number of milliseconds, 1 to ${MAX_DEADLINE_MILLIS}`,
    (value) => typeof value === 'number' && value >= 0 && value <= MAX_DEADLINE_MILLIS,
  ),
  signal: SIGNAL,
};
export const checkCallOptions = optionsCheck<CallOptions>(CALL_RULES);
export const checkProposeOptions = optionsCheck<ProposeOptions>({ ...CALL_RULES, evenIfFull: BOOLEAN });
