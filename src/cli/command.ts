/** Defines what a `scriptorium` command consists of, and the exit codes that commands return. */

import type { ErrorCode } from '../base/errors.ts';
import type { Options, Settings } from './options/options.ts';

export interface Command<O extends Options = Options> {
  /** The first word, if the command belongs to a group: `members` for `scriptorium members add`. */
  readonly parent?: string;
  readonly name: string;
  /** One line for `--help`. Only a command with a parent needs it; the other summaries are in commands/index.ts. */
  readonly summary?: string;
  /** Example arguments for `--help`, without the name of the command. */
  readonly examples: readonly [string, ...string[]];
  readonly options: O;
  /** For a command with many options: the headings in `--help`, each with the names of its options. */
  readonly groups?: Readonly<Record<string, readonly string[]>>;
  /** The required positional arguments, in order: `scriptorium COMMAND A B`. Each names an entry of `options`. */
  readonly operands?: readonly (keyof O & string)[];
  /** An optional positional argument that follows `operands`. */
  readonly optionalOperand?: keyof O & string;
  /** True if the command runs until it is stopped. Such a command prints without blocking, even to a full pipe. */
  readonly isServer?: boolean;
  /** Runs the command. Resolves to the exit code of the process. */
  run(settings: Settings<O>): Promise<number>;
}

/** Returns the words that name a command in a shell, such as `dev` or `members add`. */
export const fullNameOf = ({ parent, name }: Command): string => (parent === undefined ? name : `${parent} ${name}`);

/** Returns the name of a command's table in the TOML settings file, such as `dev` or `members-add`. */
export const tableOf = (command: Command): string => fullNameOf(command).replace(' ', '-');

/** Defines a command. The compiler checks that the parameter of `run` matches the command's options. */
export const defineCommand = <O extends Options>(command: Command<O>): Command => command as unknown as Command;

/** Exit codes of the process; documented in docs/reference/cli.md and in `scriptorium --help`. */
export const EXIT = {
  done: 0,
  failed: 1,
  usage: 2,
  refusedData: 3,
  environment: 4,
  foundWrong: 5,
  refusedCall: 6,
  inconclusive: 7,
} as const;

/** The exit code for each error code. An error code that is not listed gives `EXIT.failed`. */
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
  ENTRIES_LOST: EXIT.refusedData,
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
