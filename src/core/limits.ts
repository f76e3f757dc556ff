/** Hard limits of the file formats and the protocol. An option may set a lower limit, never a higher one. */

/** Largest index, term or sequence number. JavaScript cannot represent every larger integer exactly. */
export const MAX_INTEGER = Number.MAX_SAFE_INTEGER;

/** Maximum size of an encoded batch in bytes, including its header. */
export const MAX_BATCH_BYTES = 4 * 1024 * 1024;

/** Maximum size of one command in bytes. */
export const MAX_ENTRY_BYTES = 1024 * 1024;

/** Maximum size of a command's out-of-line value in bytes: 16 MiB, plus 1 MiB for an application's own framing. */
export const MAX_OUT_OF_LINE_BYTES = 17 * 1024 * 1024;

/** Maximum size in bytes of a command's result or a query's answer. Either must fit into one frame. */
export const MAX_RESULT_BYTES = 4 * 1024 * 1024;
/**
 * Maximum total size in bytes of the results of the commands in one batch. A result that would exceed it is replaced by
 * an error. All workers apply the same batches, so they all replace the same results.
 */
export const MAX_BATCH_RESULTS_BYTES = 16 * 1024 * 1024;

/** Maximum size in bytes of one frame, the unit in which messages are sent over a link. */
export const MAX_FRAME_BYTES = 8 * 1024 * 1024;

export const MAX_SCRIBES = 15;
/** The most addresses of one DNS name that count as peers. Those that are no voters are spares. */
export const MAX_PEERS = 64;

/** Maximum length of a scribe or worker id. Allowed characters: letters, digits, `.`, `_` and `-`. */
export const MAX_ID_LENGTH = 64;

/**
 * A message is ignored if its term is more than this far above the local term (P26). Otherwise one faulty message could
 * use up all terms. docs/internals/protocol.md has the two exceptions.
 */
export const MAX_TERM_JUMP = 2 ** 32;

/** Upper limit on the election timeout, in milliseconds. Any leader that is silent for this long may be replaced. */
export const MAX_LEADER_TIMEOUT_MILLIS = 60_000;

/**
 * Maximum number of concurrent reads with which a worker fetches the entries that it lacks. A scribe also serves at
 * most this many such reads to each peer at a time.
 */
export const MAX_CATCH_UP_READS = 4;

/** The fewest and the most bytes of log entries that a scribe which is catching up asks for with one request. */
export const FETCH_STEP_BYTES = { min: 128 * 1024, max: 16 * 1024 * 1024 } as const;

/**
 * A worker's memory counts as full when the state uses this fraction of it. The rest is a safety margin, because the
 * heap is measured only after each garbage collection, and keeps growing between collections.
 */
export const FULL_SHARE = 3 / 4;

/** The most workers in `Configuration.archiveWorkers`. */
export const MAX_ARCHIVE_WORKERS = 32;

/** The most shards that the named machines of a cluster can have together. Shard 0 does not count. */
export const MAX_SHARDS = 64;

/** The highest number of a shard. Numbers are never reused, so this bounds the shards that are ever created. */
export const MAX_SHARD_NUMBER = 0xffff;
