/** The log of a server. Only servers load pino, which takes a tenth of the time that a process needs to start. */
import { pino } from 'pino';
import { lineOutput } from '../base/line-output.ts';
import type { Logger } from '../base/log.ts';

type LogLevel = 'debug' | 'info' | 'warn' | 'error' | 'silent';

/** Logs one JSON object per line to standard error. Lines that cannot be written are dropped and counted (O06). */
export function createLogger(name: string, level: LogLevel): Logger {
  const output = lineOutput(2);
  const log = pino({ name, level }, output);
  output.onResumed = (dropped) => log.warn({ dropped }, 'log lines were dropped because standard error took none');
  return log;
}
