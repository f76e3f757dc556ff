/** Resource limits: what the clients of the HTTP port may cost. docs/reference/http-port.md has the same values. */
const MIB = 1024 * 1024;

export const HTTP_LIMITS = {
  /** Path and query together. */
  targetBytes: 4096,
  /** Names and values of all headers of a request. */
  headerBytes: 16 * 1024,
  bodyBytes: 16 * MIB,
  /** All bodies that have arrived, in part or whole, and are not answered. */
  bufferedBytes: 64 * MIB,
  /** All responses that wait for their clients. Beyond this, those who have stalled for a tick lose their connections. */
  unsentBytes: 64 * MIB,
  /** Fewer if file descriptors are short. */
  connections: 16_384,
  /** The share of the connections that live reads may hold. The rest stays free for writers. */
  waitingShare: 7 / 8,
  /** How long a client may take to send the head of a request, or its body, or to take what was written to it. */
  slowMillis: 30_000,
  /** Slow clients are looked for this often, because a timer for each request costs more than parsing it. */
  tickMillis: 1000,
  /** How long a stop waits for the answers in flight. */
  stopMillis: 5000,
};

export type HttpLimits = Readonly<typeof HTTP_LIMITS>;
