/** The options that a caller can pass with a call to the cluster. */

/** Options of a call to the cluster. */
export interface CallOptions {
  /**
   * Milliseconds to wait for the answer: 1 to 600000. After that, the call rejects with DEADLINE_EXCEEDED, or with
   * DEADLINE_BEFORE_SEND if nothing was sent. 0 rejects at once.
   * @defaultValue 5000 ms
   */
  readonly deadlineMillis?: number;
  /** Signal to stop waiting. A command that was already sent may still take effect (ABORTED, outcome `unknown`). */
  readonly signal?: AbortSignal;
}

/** Options of a call that appends commands. */
export interface ProposeOptions extends CallOptions {
  /**
   * Append the command even if the leader refuses others with MEMORY_FULL. For commands that remove data.
   * @defaultValue false
   */
  readonly evenIfFull?: boolean;
}
