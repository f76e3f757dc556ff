/**
 * The interface for structured logging. The command line and `startNode` log with pino by default. The other
 * parts log nothing unless they are given a `Logger`. Never log secrets.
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

/**
 * Writes a line whose fields the logger may be unable to handle. The fields of `context.log` come from commands, and so
 * from clients, and a serializer of pino throws on a field that it does not expect. The line is then written without its
 * fields. This throws only if the logger fails on that line too.
 */
export function writeLine(log: Logger, level: keyof Logger, fields: object, message: string): void {
  try {
    log[level](fields, message);
  } catch (error) {
    log[level]({ loggerError: String(error) }, message);
  }
}

const nothing = (): void => {};

/** A `Logger` that drops everything. */
export const silentLogger: Logger = { debug: nothing, info: nothing, warn: nothing, error: nothing };
