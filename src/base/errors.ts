/**
 * All errors of this package. Every failure that a caller can see is a `ScriptoriumError` with a `code` from this
 * table. Match on `code`, never on `instanceof` or the message. A test compares docs/reference/errors.md with this table.
 */

/** Whether the failed operation took effect. `unknown`: it may have taken effect, or may still do so. */
export type Outcome = 'not-executed' | 'executed' | 'unknown';

/** What holds for all errors with one code. */
export interface ErrorEntry {
  /** Whether a command that fails with this code took effect. */
  readonly outcome: Outcome;
  /** True if the same call may succeed when it is repeated later, without any other change. */
  readonly retriable: boolean;
  /** One sentence that says what the error means and what to do. Printed in docs/reference/errors.md. */
  readonly meaning: string;
}

const row = (outcome: Outcome, retriable: boolean, meaning: string): ErrorEntry => ({ outcome, retriable, meaning });

/** Every error code, with its usual outcome and its meaning. */
export const ERRORS = {
  // Errors of proposals and reads
  NOT_LEADER: row('not-executed', true, 'This worker does not lead; the client follows the hint to the leader.'),
  NO_LEADER: row('not-executed', true, 'No worker leads at the moment; retry after a moment.'),
  NO_QUORUM: row(
    'not-executed',
    true,
    'Too few scribes can be reached to elect a leader; bring them back, see `unsafe-recover` if they are lost for ever.',
  ),
  HALTED: row(
    'not-executed',
    true,
    'A committed entry cannot be read or is missing, or it ends every state machine; the message names it and the remedy.',
  ),
  OVERLOADED: row('not-executed', true, 'A bounded queue is full; slow down and retry.'),
  MEMORY_FULL: row(
    'not-executed',
    false,
    'The state needs most of the memory of the leading worker; remove data with `evenIfFull`, or give workers more memory.',
  ),
  TOO_LARGE: row(
    'not-executed',
    false,
    'A command, a batch, a query or what is answered is beyond its bound; the message names it. Ask for less at a time.',
  ),
  DEADLINE_EXCEEDED: row(
    'unknown',
    false,
    'The deadline passed before an answer came; the command may still take effect.',
  ),
  DEADLINE_BEFORE_SEND: row(
    'not-executed',
    false,
    'The deadline had passed, or the call was aborted, before anything was sent.',
  ),
  ABORTED: row('unknown', false, 'The caller stopped waiting after the command was sent; it may still take effect.'),
  LEADERSHIP_LOST: row(
    'unknown',
    false,
    'The leader stepped down after it had appended the command; it may still commit.',
  ),
  SUPERSEDED: row(
    'not-executed',
    true,
    'Another leader put a different entry at this index; the command never took effect.',
  ),
  CONNECTION_LOST: row('unknown', false, 'The connection broke after the command was sent; it may still take effect.'),
  SESSION_EXPIRED: row(
    'unknown',
    false,
    'The workers have forgotten the session of the call; the command may have taken effect. Check with a read.',
  ),
  UNREACHABLE: row('not-executed', true, 'Nobody answers; check the addresses, and that the servers run.'),
  COMMAND_FAILED: row(
    'executed',
    false,
    'The state machine threw a deterministic error; that is the result of this entry.',
  ),
  INVALID_INPUT: row(
    'not-executed',
    false,
    'The input of a command or query of a typed state machine does not match its schema; `issues` says where.',
  ),
  STATE_MACHINE_FAILED: row('unknown', true, 'The state machine thread died; it is being rebuilt from the log.'),
  CHANGE_REFUSED: row(
    'not-executed',
    false,
    'The members cannot be changed like that, or another change is under way; the message says which.',
  ),
  SNAPSHOT_REFUSED: row('not-executed', false, 'A snapshot cannot be taken, stored or given; the message says why.'),
  CODE_MISSING: row(
    'not-executed',
    false,
    'This worker does not have the state-machine module that the log names; the message says what is missing.',
  ),
  BAD_SNAPSHOT: row(
    'not-executed',
    false,
    'The blocks of a snapshot are not those that its manifest describes; it is neither stored nor loaded.',
  ),
  CLOSED: row('not-executed', false, 'The object was closed.'),
  // Errors of configuration and command line
  NOT_BUILT: row(
    'not-executed',
    false,
    'The native journal is not there or was built for another system; the message says how to build it.',
  ),
  BAD_OPTION: row(
    'not-executed',
    false,
    'An option is unknown, malformed or out of bounds; the message names it and the rule.',
  ),
  PORT_IN_USE: row('not-executed', false, 'Another process listens on this address; choose another port or stop it.'),
  ADDRESS_UNAVAILABLE: row(
    'not-executed',
    true,
    'This machine has no such address, or the name does not resolve; wait for the network, or correct it.',
  ),
  // Errors of the network protocol
  BAD_FRAME: row('not-executed', false, 'A peer sent bytes that do not decode; the link is closed.'),
  BAD_BATCH: row(
    'not-executed',
    false,
    'A batch failed its checksum or its shape; it is never stored, sent on or applied.',
  ),
  WRONG_CLUSTER: row('not-executed', false, 'The other side belongs to another cluster; check the addresses.'),
  WRONG_PROTOCOL: row('not-executed', false, 'No protocol version is spoken by both sides; upgrade the older one.'),
  HANDSHAKE_FAILED: row('not-executed', false, 'The other side refused the handshake; the message carries its reason.'),
  BAD_CERTIFICATE: row(
    'not-executed',
    false,
    'A certificate, its key or its authority is missing, malformed, withdrawn or for somebody else; the message says which.',
  ),
  FORBIDDEN: row('not-executed', false, 'The certificate of the caller does not allow this; use one of role admin.'),
  // Errors of the storage engine
  NOT_FORMATTED: row(
    'not-executed',
    false,
    'The directory is not a journal; create it with `scriptorium init` or the option `create`.',
  ),
  NOT_EMPTY: row('not-executed', false, 'The directory is not empty; nothing is ever formatted over.'),
  WRONG_IDENTITY: row('not-executed', false, 'The directory belongs to another cluster or scribe; both are named.'),
  LOCKED: row(
    'not-executed',
    false,
    'Another process has this directory open, named by pid, or a killed one still writes to it after two minutes.',
  ),
  UNSUPPORTED_FORMAT: row(
    'not-executed',
    false,
    'This version does not read the format of the files; use the version that wrote them.',
  ),
  CORRUPT: row('not-executed', false, 'A record that was durable fails its checksum; file and offset are named.'),
  UNCERTAIN_TAIL: row(
    'not-executed',
    false,
    'The last block fails its checksum and could have been acknowledged; file and offset are named.',
  ),
  NO_DIRECT_IO: row(
    'not-executed',
    false,
    'The file system has no O_DIRECT, or keeps nothing through a power cut; use a disk, or allow buffered writes.',
  ),
  NO_SPACE: row('not-executed', true, 'The disk is full; free space. What is running goes on by itself.'),
  INDEX_TAKEN: row(
    'not-executed',
    false,
    'Another entry has the index that was asked for, or will have it; read the log and decide again.',
  ),
  FENCED: row(
    'not-executed',
    false,
    'Another writer or the state machine has the named log, or the call carries no fence; stop writing, or acquire it again.',
  ),
  LOG_CLOSED: row('not-executed', false, 'The named log was closed for good; append to another one, or to a fork.'),
  CURSOR_MOVED: row(
    'not-executed',
    false,
    'The cursor of the append is not where it was expected, so the work may be done; read the cursor and go on from there.',
  ),
  GROUP_GONE: row(
    'not-executed',
    false,
    'The consumer group or its log was deleted; to begin anew, call `group` again.',
  ),
  FULL: row(
    'not-executed',
    true,
    'There are as many named logs, or a log has as many cursors or groups, as are allowed; delete some.',
  ),
  TOO_MANY_LOGS: row(
    'not-executed',
    false,
    'The directory has 65,536 logs, emptied ones among them; append to an emptied one, or use another directory.',
  ),
  RESOURCE_EXHAUSTED: row(
    'not-executed',
    true,
    'The process or the machine has no file descriptor, memory or thread left; raise its limits. What is running goes on by itself.',
  ),
  READ_ONLY: row('not-executed', false, 'The directory cannot be written; check the mount and the permissions.'),
  IO_ERROR: row(
    'not-executed',
    false,
    'The operating system reported an I/O error; nothing more is acknowledged from this directory.',
  ),
  JOURNAL_FAILED: row(
    'unknown',
    false,
    'An earlier write or fsync failed; this directory acknowledges nothing more until reopened.',
  ),
  RANGE_GONE: row(
    'not-executed',
    false,
    'The entries asked for were dropped, or a stored object is missing; begin with what is left.',
  ),
  LOG_DELETED: row(
    'not-executed',
    false,
    'The named log was deleted, or a restore has lost what was read of it; read it anew.',
  ),
  BEYOND_TAIL: row('not-executed', true, 'The entries asked for do not exist yet.'),

  // Errors of the archive
  STORE_FAILED: row(
    'not-executed',
    true,
    'The bucket or folder of the archive refused or did not answer; the message says why. Check the URL and the credentials.',
  ),
  WRONG_KEY: row(
    'not-executed',
    false,
    'The archive was written with another key, or with none; give the one that is named.',
  ),
} as const satisfies Record<string, ErrorEntry>;

/** The `code` of a `ScriptoriumError`. */
export type ErrorCode = keyof typeof ERRORS;

/** One reason why an input does not match its schema. */
export interface InputIssue {
  /** In the words of the schema's library. */
  readonly message: string;
  /** The keys that lead to the wrong part of the input. */
  readonly path: readonly (string | number)[];
}

/** The only error class of this package. `cause` holds the original error of the operating system or a peer. */
export class ScriptoriumError extends Error {
  /** What has gone wrong. Test this, since messages may change. */
  readonly code: ErrorCode;
  /** Whether the command took effect. */
  readonly outcome: Outcome;
  /** True if the same call may succeed later, without any other change. */
  readonly retriable: boolean;
  /** With INDEX_TAKEN: the index that the next entry or record gets. With RANGE_GONE after `truncateSuffix`: where it cut. */
  declare readonly nextIndex?: number;
  /** Only with INVALID_INPUT: what the schema has found. */
  declare readonly issues?: readonly InputIssue[];

  /**
   * Makes an error like those of this package, for example for a test double of `LogService`.
   * @example throw new ScriptoriumError('NO_LEADER', 'no worker leads');
   */
  constructor(
    code: ErrorCode,
    message: string,
    options?: { cause?: unknown; outcome?: Outcome; nextIndex?: number; issues?: readonly InputIssue[] },
  ) {
    super(message, options?.cause === undefined ? undefined : { cause: options.cause });
    this.name = 'ScriptoriumError';
    this.code = code;
    this.outcome = options?.outcome ?? ERRORS[code].outcome;
    this.retriable = ERRORS[code].retriable;
    if (options?.nextIndex !== undefined) this.nextIndex = options.nextIndex;
    if (options?.issues !== undefined) this.issues = options.issues;
  }
}
// An application's bundle has its own copy of the class, and its node throws that of the installed package.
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
  // The codes of a `Refusal` are the user's own, and may well be FULL or CLOSED.
  return (
    value instanceof Error &&
    value.name !== 'Refusal' &&
    'code' in value &&
    typeof value.code === 'string' &&
    Object.hasOwn(ERRORS, value.code)
  );
}
