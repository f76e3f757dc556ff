/**
 * Creates the logger of a server. This is a separate file so that only commands that run a server load pino, which adds about a tenth to
 * the start-up time of a process.
 */
import { pino } from 'pino';
import { lineOutput } from '../base/line-output.ts';
import type { Logger } from '../base/log.ts';

type LogLevel = 'debug' | 'info' | 'warn' | 'error' | 'silent';

/**
 * Returns a logger that writes one JSON object per line to standard error. If standard error is not being read, lines
 * are dropped and counted, so that logging never blocks the server (O06).
 */
export function createLogger(name: string, level: LogLevel): Logger {
  const output = lineOutput(2);
  const log = pino({ name, level }, output);
  output.onResumed = (dropped) => log.warn({ dropped }, 'log lines were dropped because standard error was blocked');
  return log;
}
