/** Structured logs. The library logs nothing unless given a `Logger`. The command line uses pino. Never log secrets. */
import { pino } from 'pino';
import { lineOutput } from './line-output.ts';

export interface Logger {
  debug(fields: object, message: string): void;
  info(fields: object, message: string): void;
  warn(fields: object, message: string): void;
  error(fields: object, message: string): void;
}

const nothing = (): void => {};

export const silentLogger: Logger = { debug: nothing, info: nothing, warn: nothing, error: nothing };

export type LogLevel = 'debug' | 'info' | 'warn' | 'error' | 'silent';

/** Logs one JSON object per line to standard error. Lines that cannot be written are dropped and counted (O06). */
export function createLogger(name: string, level: LogLevel): Logger {
  const output = lineOutput(2);
  const log = pino({ name, level }, output);
  output.onResumed = (dropped) => log.warn({ dropped }, 'log lines were dropped because standard error took none');
  return log;
}
