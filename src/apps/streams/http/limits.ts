/**
 * The limits on the resources that clients of the HTTP port may use. docs/reference/http-port.md lists the same values.
 */
const MIB = 1024 * 1024;

export const HTTP_LIMITS = {
  /** The most bytes in a request's path and query together. */
  targetBytes: 4096,
  /** The most bytes in the names and values of all headers of a request. */
  headerBytes: 16 * 1024,
  bodyBytes: 16 * MIB,
  /** The most bytes in the bodies of all unanswered requests together, including partly received bodies. */
  bufferedBytes: 64 * MIB,
  /**
   * The most response bytes that may wait to be sent, summed over all clients. Above this limit, a client that does
   * not read its response is disconnected after only `tickMillis`, instead of `slowMillis`.
   */
  unsentBytes: 64 * MIB,
  /** The most open connections. The port lowers this if the process has too few file descriptors. */
  connections: 16_384,
  /** The share of `connections` that long polls and event streams may use. The remainder is reserved for writers. */
  waitingShare: 7 / 8,
  /** How long a client may take to send a request's headers, to send its body, or to read what was written to it. */
  slowMillis: 30_000,
  /**
   * How often the port looks for slow clients. It polls, because a timer for each request would cost more than parsing
   * the request.
   */
  tickMillis: 1000,
  /** How long a stopping port waits for the responses in flight. */
  stopMillis: 5000,
};

export type HttpLimits = Readonly<typeof HTTP_LIMITS>;
