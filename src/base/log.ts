/**
 * The interface for structured logging. The library logs nothing unless it is given a `Logger`. The command line
 * passes a pino logger. Never log secrets.
 */

export interface Logger {
  /** Details that help to find a fault. */
  debug(fields: object, message: string): void;
  /** A normal event, such as an election. */
  info(fields: object, message: string): void;
  /** Something has gone wrong, but the server keeps running. */
  warn(fields: object, message: string): void;
  /** Something has failed and needs attention. */
  error(fields: object, message: string): void;
}

const nothing = (): void => {};

/** A `Logger` that drops everything. */
export const silentLogger: Logger = { debug: nothing, info: nothing, warn: nothing, error: nothing };
