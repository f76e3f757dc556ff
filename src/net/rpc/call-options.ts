/** The options that a caller can pass with a call to the cluster. */

/** Options of a call to the cluster. */
export interface CallOptions {
  /**
   * Milliseconds to wait for the answer: 1 to 600000. After that, the call rejects with DEADLINE_EXCEEDED, or with
   * DEADLINE_BEFORE_SEND if nothing was sent. With the value 0, the call rejects immediately.
   * @defaultValue 5000 ms
   */
  readonly deadlineMillis?: number;
  /**
   * Abort this signal to stop waiting. If a command was already sent, it may still take effect, and the call rejects
   * with ABORTED and the outcome `unknown`.
   */
  readonly signal?: AbortSignal;
}

/** Options of a call that appends commands. */
export interface ProposeOptions extends CallOptions {
  /**
   * Append the command even if the leader refuses other commands with MEMORY_FULL. Use this option for commands that
   * remove data.
   * @defaultValue false
   */
  readonly evenIfFull?: boolean;
}
