/** Structured logs. The library logs nothing unless given a `Logger`. The command line uses pino. Never log secrets. */

export interface Logger {
  /** Details that help to find a fault. */
  debug(fields: object, message: string): void;
  /** A normal event, such as an election. */
  info(fields: object, message: string): void;
  /** Something has gone wrong, and the server goes on. */
  warn(fields: object, message: string): void;
  /** Something has failed and needs attention. */
  error(fields: object, message: string): void;
}

const nothing = (): void => {};

/** A `Logger` that drops everything. */
export const silentLogger: Logger = { debug: nothing, info: nothing, warn: nothing, error: nothing };
