/**
 * Gives each call of a typed state machine an OpenTelemetry span.
 *
 * A sampled command carries the span's context in the annotation `trace`. The state machine passes that context on to
 * the command's events, timers and log lines, and the leader appends the command's stage times to its answer
 * (../telemetry). A sampled query is wrapped in a `timed` query for the same purpose.
 */
import { systemClock } from '../../../base/clock.ts';
import { endSpan, isTracing, SPAN_KIND, type Span, startSpan, traceparentOf } from '../../../base/tracing.ts';
import { MAX_ENTRY_BYTES } from '../../../core/limits.ts';
import type { LogService } from '../../../node/client/log-service.ts';
import { type Call, type CallOutcome, decodeOutcomes, TYPED_QUERY } from '../format/calls.ts';
import { isRefusal } from '../format/refusal.ts';
import { type StageTimes, stageTimesIn } from '../format/telemetry.ts';
import type { Reader } from './outcomes.ts';

/** A call with a larger input carries no context, because the annotation could make the call too large. */
const MAX_TRACED_BYTES = MAX_ENTRY_BYTES - 2048;

interface Timed {
  readonly span: Span;
  readonly beganAt: number;
}

/** The sampled commands that wait for their answers, by traceparent. */
const waiting = new Map<string, Timed>();

const startCallSpan = (kind: 'command' | 'query', name: string): Span | null =>
  startSpan(`${kind} ${name}`, {
    kind: SPAN_KIND.client,
    attributes: { 'rpc.system': 'scriptorium', 'rpc.method': name },
  });

/** A method of the client. It may reject, but never throws. `extra` is a command's traceparent, or a query's reader. */
type Method<Options, Extra> = (name: string, input: unknown, options?: Options, extra?: Extra) => Promise<unknown>;

/** Wraps the method that sends commands. The method gets the traceparent to send, if any. */
export function withCommandSpans<Options>(command: Method<Options, string>): Method<Options, never> {
  const traced: Method<Options, never> = (name, input, options) =>
    traceCommand(name, (traceparent) => command(name, input, options, traceparent));
  return (name, input, options) => (isTracing() ? traced(name, input, options) : command(name, input, options));
}

/** Wraps the method that sends queries. If the method gets a reader, it must use that in place of `service`. */
export function withQuerySpans<Options>(service: LogService, query: Method<Options, Reader>): Method<Options, never> {
  const traced: Method<Options, never> = (name, input, options) =>
    traceQuery(service, name, (reader) => query(name, input, options, reader));
  return (name, input, options) => (isTracing() ? traced(name, input, options) : query(name, input, options));
}

function traceCommand(name: string, send: (traceparent?: string) => Promise<unknown>): Promise<unknown> {
  const span = startCallSpan('command', name);
  if (span === null || !span.isRecording()) return send();
  const traceparent = traceparentOf(span);
  if (traceparent !== undefined) waiting.set(traceparent, { span, beganAt: systemClock.now() });
  return endingSpan(span, send(traceparent), traceparent);
}

export const withTrace = (call: Call, trace: string | undefined): Call =>
  trace === undefined || call.input.length > MAX_TRACED_BYTES
    ? call
    : { ...call, annotations: { ...call.annotations, trace } };

/**
 * Adds to the spans of one log entry's calls how long they spent in the queue, in replication and in the machine. The
 * leader sends these times as one extra `outcome`, after the outcomes of the calls.
 */
export function noteStageTimes(calls: readonly Call[], outcome: CallOutcome | undefined): void {
  const times = stageTimesIn(outcome);
  if (times === null) return;
  for (const { position, micros } of times.handlers) {
    const timed = waiting.get(calls[position]?.annotations?.trace ?? '');
    if (timed === undefined) continue;
    setTimes(timed, times);
    timed.span.setAttribute('scriptorium.handler_millis', micros / 1000);
    timed.span.setAttribute('scriptorium.log_index', times.index);
  }
}

function traceQuery(service: LogService, name: string, ask: (reader: Reader) => Promise<unknown>): Promise<unknown> {
  const span = startCallSpan('query', name);
  if (span === null || !span.isRecording()) return ask(service);
  const timed = { span, beganAt: systemClock.now() };
  const read: LogService['read'] = async (query, options) => {
    const isTimed = query[0] === TYPED_QUERY.query && query.length <= MAX_TRACED_BYTES;
    if (!isTimed) return await service.read(query, options);
    const answer = await service.read(Buffer.concat([Uint8Array.of(TYPED_QUERY.timed), query]), options);
    const times = stageTimesIn(decodeOutcomes(answer, 1)[1]);
    if (times !== null) setTimes(timed, times);
    return answer;
  };
  return endingSpan(span, ask({ read }));
}

function setTimes({ span, beganAt }: Timed, { queueMicros, replicationMicros, machineMicros }: StageTimes): void {
  // The leader measures the wait of a batch from its first call. A call that joined the batch later has waited less.
  const restMicros = Math.floor((systemClock.now() - beganAt) * 1000) - replicationMicros - machineMicros;
  span.setAttribute('scriptorium.queue_millis', Math.max(0, Math.min(queueMicros, restMicros)) / 1000);
  span.setAttribute('scriptorium.replication_millis', replicationMicros / 1000);
  span.setAttribute('scriptorium.machine_millis', machineMicros / 1000);
}

/** Ends `span` when `call` settles. A refusal is an answer that the machine gives on purpose, so it is no error. */
function endingSpan(span: Span, call: Promise<unknown>, traceparent = ''): Promise<unknown> {
  return call.then(
    (result) => {
      waiting.delete(traceparent);
      span.setAttribute('scriptorium.outcome', 'executed');
      endSpan(span);
      return result;
    },
    (error: unknown) => {
      waiting.delete(traceparent);
      span.setAttribute('scriptorium.outcome', Object(error).outcome ?? 'unknown');
      if (isRefusal(error)) span.setAttribute('scriptorium.refusal', error.code);
      endSpan(span, isRefusal(error) ? undefined : { error });
      throw error;
    },
  );
}
