/** The logger of a node that was given none. This is a file of its own, so that only such a node loads pino. */
import { pino } from 'pino';
import type { Logger } from '../base/log.ts';
import { print } from './channel/output.ts';

/** Returns a logger that writes warnings and errors to standard error, as one JSON object on each line. */
export const defaultLogger = (address: string | undefined): Logger =>
  pino({ name: 'scriptorium', level: 'warn' }, { write: (line) => print(process.stderr, line) }).child({
    node: address,
  });
