/** The replicated log. Do not change the bytes of a command or query during its call: a retry sends them again. */

export interface CallOptions {
  /**
   * Milliseconds to wait for the answer: 1 to 600000, default 5000. After that, the call rejects with
   * DEADLINE_EXCEEDED, or with DEADLINE_BEFORE_SEND if nothing was sent. 0 rejects at once. Other values cause BAD_OPTION.
   */
  readonly deadlineMillis?: number;
  /** Signal to stop waiting. A command that was already sent may still take effect (ABORTED, outcome `unknown`). */
  readonly signal?: AbortSignal;
}

export interface ProposeOptions extends CallOptions {
  /**
   * True: append the command even if the leader refuses others with MEMORY_FULL. For commands that remove data. Default
   * false.
   */
  readonly evenIfFull?: boolean;
}

/** The log index of a committed command, and the result that the state machine returned for it. */
export interface Applied {
  readonly index: number;
  readonly result: Uint8Array;
}

export interface AppliedBatch {
  readonly firstIndex: number;
  /** For each command its result, or its COMMAND_FAILED or TOO_LARGE error. */
  readonly results: readonly (Uint8Array | Error)[];
}

export interface LogService {
  /**
   * Append one command to the log. Resolves when a quorum of scribes has fsynced the command and the state machine has
   * applied it. Rejects with a ScriptoriumError; its `outcome` says whether the command took effect. COMMAND_FAILED
   * carries the state machine's error. TOO_LARGE with outcome `executed`: the command took effect, but its result was
   * dropped. Commands sent together may have 8 MiB of results in total, and all commands of a log batch 16 MiB.
   */
  propose(command: Uint8Array, options?: ProposeOptions): Promise<Applied>;
  /** Append several commands in order, with no others between them. `results` has the errors of single commands. */
  proposeBatch(commands: readonly Uint8Array[], options?: ProposeOptions): Promise<AppliedBatch>;
  /**
   * Linearizable read: the answer reflects every command acknowledged before the call (R19, R20). Rejects with
   * TOO_LARGE if the query exceeds 4 MiB, and with COMMAND_FAILED if the state machine throws.
   */
  read(query: Uint8Array, options?: CallOptions): Promise<Uint8Array>;
}
