/** The logger of a node that was given none. This is a file of its own, so that only such a node loads pino. */

import { pino } from 'pino';
import { systemClock } from '../base/clock.ts';
import { type Logger, silentLogger } from '../base/log.ts';
import { print } from './channel/output.ts';

const NAME = 'scriptorium';
const write = (line: string): void => print(process.stderr, line);

/** Returns a logger that writes warnings and errors to standard error, as one JSON object on each line. */
export function defaultLogger(address: string | undefined): Logger {
  // pino 10.4.0 assigns this property when it makes a logger, which throws under Node's flag --frozen-intrinsics.
  if (Object.isFrozen(Error)) return loggerWithoutPino(address);
  return pino({ name: NAME, level: 'warn' }, { write }).child({ node: address });
}

/** Writes lines with the fields and the numbers of the levels that pino uses. */
function loggerWithoutPino(node: string | undefined): Logger {
  const asJson = (_key: string, value: unknown): unknown => (typeof value === 'bigint' ? String(value) : value);
  const at = (level: number) => (fields: object, msg: string) =>
    write(
      `${JSON.stringify({ level, time: systemClock.wallMillis(), pid: process.pid, name: NAME, node, ...fields, msg }, asJson)}\n`,
    );
  return { ...silentLogger, warn: at(40), error: at(50) };
}
