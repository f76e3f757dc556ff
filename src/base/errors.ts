/**
 * All errors of this package. Every failure that a caller can see is a `ScriptoriumError` with a `code` from the table
 * `ERRORS`. Tell errors apart by `code`, never by their class or message. A test compares docs/reference/errors.md with
 * the table.
 */

/** Whether the failed operation took effect. `unknown`: it may have taken effect, or may still do so. */
export type Outcome = 'not-executed' | 'executed' | 'unknown';

/** The properties that all errors with the same code share. */
export interface ErrorEntry {
  /** Whether a command that fails with this code took effect. */
  readonly outcome: Outcome;
  /** True if the same call may succeed when it is repeated later, without any other change. */
  readonly retriable: boolean;
}

/** Every error code, with its usual outcome. docs/reference/errors.md gives its cause and its remedy. */
export const ERRORS = {
  // Errors of proposals and reads
  NOT_LEADER: { outcome: 'not-executed', retriable: true },
  NO_LEADER: { outcome: 'not-executed', retriable: true },
  NO_QUORUM: { outcome: 'not-executed', retriable: true },
  HALTED: { outcome: 'not-executed', retriable: true },
  OVERLOADED: { outcome: 'not-executed', retriable: true },
  MEMORY_FULL: { outcome: 'not-executed', retriable: false },
  TOO_LARGE: { outcome: 'not-executed', retriable: false },
  DEADLINE_EXCEEDED: { outcome: 'unknown', retriable: false },
  DEADLINE_BEFORE_SEND: { outcome: 'not-executed', retriable: false },
  ABORTED: { outcome: 'unknown', retriable: false },
  LEADERSHIP_LOST: { outcome: 'unknown', retriable: false },
  SUPERSEDED: { outcome: 'not-executed', retriable: true },
  CONNECTION_LOST: { outcome: 'unknown', retriable: false },
  SESSION_EXPIRED: { outcome: 'unknown', retriable: false },
  UNREACHABLE: { outcome: 'not-executed', retriable: true },
  COMMAND_FAILED: { outcome: 'executed', retriable: false },
  INVALID_INPUT: { outcome: 'not-executed', retriable: false },
  CODE_DIFFERS: { outcome: 'not-executed', retriable: true },
  STATE_MACHINE_FAILED: { outcome: 'unknown', retriable: true },
  CHANGE_REFUSED: { outcome: 'not-executed', retriable: false },
  SNAPSHOT_REFUSED: { outcome: 'not-executed', retriable: false },
  CODE_MISSING: { outcome: 'not-executed', retriable: false },
  BAD_SNAPSHOT: { outcome: 'not-executed', retriable: false },
  CLOSED: { outcome: 'not-executed', retriable: false },
  // Errors of configuration and command line
  NOT_BUILT: { outcome: 'not-executed', retriable: false },
  BAD_OPTION: { outcome: 'not-executed', retriable: false },
  PORT_IN_USE: { outcome: 'not-executed', retriable: false },
  ADDRESS_UNAVAILABLE: { outcome: 'not-executed', retriable: true },
  // Errors of the network protocol
  BAD_FRAME: { outcome: 'not-executed', retriable: false },
  BAD_BATCH: { outcome: 'not-executed', retriable: false },
  WRONG_CLUSTER: { outcome: 'not-executed', retriable: false },
  NO_SUCH_MACHINE: { outcome: 'not-executed', retriable: false },
  WRONG_SHARD: { outcome: 'not-executed', retriable: true },
  WRONG_PROTOCOL: { outcome: 'not-executed', retriable: false },
  HANDSHAKE_FAILED: { outcome: 'not-executed', retriable: false },
  BAD_CERTIFICATE: { outcome: 'not-executed', retriable: false },
  FORBIDDEN: { outcome: 'not-executed', retriable: false },
  // Errors of the storage engine
  NOT_FORMATTED: { outcome: 'not-executed', retriable: false },
  NOT_EMPTY: { outcome: 'not-executed', retriable: false },
  WRONG_IDENTITY: { outcome: 'not-executed', retriable: false },
  LOCKED: { outcome: 'not-executed', retriable: false },
  UNSUPPORTED_FORMAT: { outcome: 'not-executed', retriable: false },
  CORRUPT: { outcome: 'not-executed', retriable: false },
  ENTRIES_LOST: { outcome: 'not-executed', retriable: false },
  UNCERTAIN_TAIL: { outcome: 'not-executed', retriable: false },
  NO_DIRECT_IO: { outcome: 'not-executed', retriable: false },
  NO_SPACE: { outcome: 'not-executed', retriable: true },
  INDEX_TAKEN: { outcome: 'not-executed', retriable: false },
  EARLIER_FAILED: { outcome: 'not-executed', retriable: true },
  FENCED: { outcome: 'not-executed', retriable: false },
  LOG_CLOSED: { outcome: 'not-executed', retriable: false },
  CURSOR_MOVED: { outcome: 'not-executed', retriable: false },
  GROUP_GONE: { outcome: 'not-executed', retriable: false },
  FULL: { outcome: 'not-executed', retriable: true },
  TOO_MANY_LOGS: { outcome: 'not-executed', retriable: false },
  RESOURCE_EXHAUSTED: { outcome: 'not-executed', retriable: true },
  READ_ONLY: { outcome: 'not-executed', retriable: false },
  IO_ERROR: { outcome: 'not-executed', retriable: false },
  JOURNAL_FAILED: { outcome: 'unknown', retriable: false },
  RANGE_GONE: { outcome: 'not-executed', retriable: false },
  LOG_DELETED: { outcome: 'not-executed', retriable: false },
  BEYOND_TAIL: { outcome: 'not-executed', retriable: true },

  // Errors of the archive
  STORE_FAILED: { outcome: 'not-executed', retriable: true },
  WRONG_KEY: { outcome: 'not-executed', retriable: false },
} as const satisfies Record<string, ErrorEntry>;

/** The `code` of a `ScriptoriumError`. */
export type ErrorCode = keyof typeof ERRORS;

/** One reason why an input does not match its schema. */
export interface InputIssue {
  /** The message of the schema library. */
  readonly message: string;
  /** The keys that lead to the wrong part of the input. */
  readonly path: readonly (string | number)[];
}

/** The error class for all codes in `ERRORS`. `cause` holds the original error of the operating system or a peer. */
export class ScriptoriumError extends Error {
  /** Identifies the kind of failure. Match on this field, because messages may change. */
  readonly code: ErrorCode;
  /** Whether the command took effect. */
  readonly outcome: Outcome;
  /** True if the same call may succeed later, without any other change. */
  readonly retriable: boolean;
  /**
   * The entry of the manual with the cause and the remedy, such as `docs/reference/errors.md#no_leader`. The path is
   * relative to the installed package. `scriptorium explain NO_LEADER` prints the entry.
   */
  readonly docs: string;
  /**
   * - With INDEX_TAKEN, this is the index that the next entry or record will get.
   * - With RANGE_GONE, this is the first index that `truncateSuffix` removed. Other causes of RANGE_GONE do not set it.
   */
  declare readonly nextIndex?: number;
  /** With INVALID_INPUT, the reasons why the input does not match its schema. */
  declare readonly issues?: readonly InputIssue[];
  /**
   * With OVERLOADED, if an idempotency key has found no room: in how many milliseconds older keys will have made room.
   * Other calls may take that room first. Other causes of OVERLOADED do not set it.
   * @example
   *   if (isScriptoriumError(error))
   *     reply.code(429).header('retry-after', Math.ceil((error.retryAfterMillis ?? 1000) / 1000));
   */
  declare readonly retryAfterMillis?: number;

  /**
   * Makes an error like those of this package, for example for a test double of `LogService`.
   * @example throw new ScriptoriumError('NO_LEADER', 'no worker leads');
   */
  constructor(
    code: ErrorCode,
    message: string,
    options?: {
      cause?: unknown;
      outcome?: Outcome;
      nextIndex?: number;
      issues?: readonly InputIssue[];
      retryAfterMillis?: number;
    },
  ) {
    super(message, options?.cause === undefined ? undefined : { cause: options.cause });
    this.name = 'ScriptoriumError';
    this.code = code;
    this.outcome = options?.outcome ?? ERRORS[code].outcome;
    this.retriable = ERRORS[code].retriable;
    this.docs = manualEntry('errors', code);
    if (options?.nextIndex !== undefined) this.nextIndex = options.nextIndex;
    if (options?.issues !== undefined) this.issues = options.issues;
    if (options?.retryAfterMillis !== undefined) this.retryAfterMillis = options.retryAfterMillis;
  }
}
// A process may hold two copies of this class: one in an application's bundle, and one in the installed package. This
// shared symbol makes `instanceof` recognize errors from either copy.
const BRAND = Symbol.for('scriptorium.ScriptoriumError');
Object.defineProperty(ScriptoriumError.prototype, BRAND, { value: true });
Object.defineProperty(ScriptoriumError, Symbol.hasInstance, {
  value(this: typeof ScriptoriumError, value: object) {
    return this === ScriptoriumError
      ? BRAND in Object(value)
      : Object.prototype.isPrototypeOf.call(this.prototype, value);
  },
});

/**
 * Whether `value` is a ScriptoriumError. Recognizes it by `code`, even from another copy of this package.
 * @example if (isScriptoriumError(error) && error.outcome === 'unknown') console.log('read before you repeat it');
 */
export function isScriptoriumError(value: unknown): value is ScriptoriumError {
  // A `Refusal` is thrown by a user's state machine with a code of the user's choice, which may equal one of ours.
  return (
    value instanceof Error &&
    value.name !== 'Refusal' &&
    'code' in value &&
    typeof value.code === 'string' &&
    Object.hasOwn(ERRORS, value.code)
  );
}

/** Returns the field `docs` for a log line about `error`, or no field if the error is not a ScriptoriumError. */
export const docsOfError = (error: unknown): { readonly docs?: string } =>
  isScriptoriumError(error) ? { docs: manualEntry('errors', error.code) } : {};

/**
 * Returns the place in the manual that explains an error code or an alarm, such as `docs/reference/errors.md#no_leader`.
 * The path is relative to the root of the package, which contains the manual.
 */
export const manualEntry = (page: 'errors' | 'alarms', code: string): string =>
  `docs/reference/${page}.md#${code.toLowerCase()}`;
