/**
 * The `traceparent` of W3C Trace Context: a text of 55 characters that names a span and its trace. It is the form in
 * which a trace context is stored in the log.
 */

/** Matches a traceparent of version 0: the trace id, the span id and the flags. */
export const TRACEPARENT = /^00-[0-9a-f]{32}-[0-9a-f]{16}-[0-9a-f]{2}$/;

/** The ids in a traceparent, under the names that OpenTelemetry gives them in log lines. */
export const idsOf = (traceparent: string): { trace_id: string; span_id: string } => ({
  trace_id: traceparent.slice(3, 35),
  span_id: traceparent.slice(36, 52),
});
