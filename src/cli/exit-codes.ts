/** Exit codes of the process; documented in docs/reference/cli.md and in `scriptorium --help`. */
import type { ErrorCode } from '../base/errors.ts';

export const EXIT = {
  done: 0,
  failed: 1,
  usage: 2,
  refusedData: 3,
  environment: 4,
  foundWrong: 5,
  refusedCall: 6,
} as const;

const BY_CODE: Partial<Record<ErrorCode, number>> = {
  BAD_OPTION: EXIT.usage,
  INVALID_INPUT: EXIT.usage,
  NOT_FORMATTED: EXIT.refusedData,
  NOT_EMPTY: EXIT.refusedData,
  WRONG_IDENTITY: EXIT.refusedData,
  WRONG_CLUSTER: EXIT.refusedData,
  LOCKED: EXIT.refusedData,
  UNSUPPORTED_FORMAT: EXIT.refusedData,
  CORRUPT: EXIT.refusedData,
  UNCERTAIN_TAIL: EXIT.refusedData,
  NOT_BUILT: EXIT.environment,
  PORT_IN_USE: EXIT.environment,
  ADDRESS_UNAVAILABLE: EXIT.environment,
  NO_DIRECT_IO: EXIT.environment,
  NO_SPACE: EXIT.environment,
  RESOURCE_EXHAUSTED: EXIT.environment,
  READ_ONLY: EXIT.environment,
  IO_ERROR: EXIT.environment,
  UNREACHABLE: EXIT.environment,
  STORE_FAILED: EXIT.environment,
  NO_LEADER: EXIT.environment,
  NO_QUORUM: EXIT.environment,
  HALTED: EXIT.environment,
  MEMORY_FULL: EXIT.environment,
};

export const exitCodeOf = (code: ErrorCode): number => BY_CODE[code] ?? EXIT.failed;
