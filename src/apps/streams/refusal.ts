/**
 * The error responses of the Durable Streams protocol. Request handlers throw a `Refusal`, and server.ts sends it. This
 * file also maps the cluster's errors and the state machine's status codes to refusals.
 */
import { isScriptoriumError } from '../../base/errors.ts';
import { type Answer, STATUS } from '../logs/format/operations.ts';
import { type Absence, STREAM_STATUS } from '../logs/format/streams.ts';
import type { Exchange, ResponseHeaders } from './http/exchange.ts';

export class Refusal extends Error {
  readonly status: number;
  readonly headers: ResponseHeaders;

  constructor(status: number, reason: string, headers: ResponseHeaders = {}, outcome = 'not executed') {
    super(`${outcome}: ${reason}`);
    this.status = status;
    this.headers = headers;
  }
}

export const malformed = (reason: string): Refusal => new Refusal(400, reason);

export const absent = (absence: Absence): Refusal =>
  absence === 'missing'
    ? new Refusal(404, 'there is no such stream; create it with PUT')
    : new Refusal(410, 'the stream was deleted; its name can be reused once all its forks are deleted');

export const busy = (reason: string): Refusal => new Refusal(429, `${reason}; try again`, { 'retry-after': '1' });

/**
 * Converts an error into the response for the client. Rethrows an error that is neither a Refusal nor a
 * ScriptoriumError.
 */
export function refusalOf(error: unknown, { via }: Exchange): Refusal {
  if (error instanceof Refusal) return error;
  if (!isScriptoriumError(error)) throw error;
  const { code, outcome } = error;
  // If the streams are mounted in an application's HTTP server, callers may be the general public. They get only the
  // error code, because messages may name the cluster's servers.
  const message = via === 'mount' ? code : error.message;
  if (outcome !== 'not-executed')
    return new Refusal(504, `${message}; read the stream before you repeat this request`, {}, 'outcome unknown');
  if (code === 'TOO_LARGE') return new Refusal(413, message);
  return new Refusal(code === 'MEMORY_FULL' ? 507 : 503, message);
}

const BY_STATUS: Readonly<Record<number, readonly [status: number, reason: string]>> = {
  [STATUS.indexTaken]: [412, 'the stream does not end at the offset in if-match; read the new data before you retry'],
  [STATUS.fenced]: [409, 'a writer has acquired this log, and only that writer may change it'],
  [STATUS.owned]: [409, 'only the state machine writes this event log; call a command of the state machine instead'],
  [STATUS.onlyDeadLetters]: [409, 'this log takes only the dead letters of a consumer group; write to another log'],
  [STATUS.neededBySnapshot]: [409, 'this log has a snapshot, which needs all later records; it can have no retention'],
  [STATUS.full]: [507, 'the maximum number of named logs is reached; delete some logs'],
  [STREAM_STATUS.closed]: [409, 'the stream is closed'],
  [STREAM_STATUS.differs]: [409, 'the stream exists with another type, expiry, retention, closed state or fork source'],
  [STREAM_STATUS.otherType]: [409, 'the stream has another content type; a HEAD request shows which'],
  [STREAM_STATUS.sequenceRegressed]: [409, 'stream-seq must be greater than the last one, compared as text'],
  [STREAM_STATUS.staleEpoch]: [403, 'the producer has begun a later epoch'],
  [STREAM_STATUS.epochNotBegun]: [400, 'a new epoch must begin with producer-seq 0'],
  [STREAM_STATUS.gap]: [
    409,
    'an earlier append of this producer is missing; send that first, or after an hour of silence raise the epoch',
  ],
  [STREAM_STATUS.tooManyProducers]: [429, 'too many producers have written within an hour; reuse a producer id'],
};

/** Returns the response for an operation that the state machine has refused. */
export function refusalOfAnswer({ status }: Answer, headers: ResponseHeaders = {}): Refusal {
  if (status === STREAM_STATUS.missing) return absent('missing');
  if (status === STREAM_STATUS.softDeleted) return absent('softDeleted');
  const known = BY_STATUS[status];
  if (known === undefined) throw new Error(`the state machine of the named logs returned the unknown status ${status}`);
  return new Refusal(...known, headers);
}
