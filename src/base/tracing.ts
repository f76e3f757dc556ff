/**
 * Reaches the application's OpenTelemetry SDK through `@opentelemetry/api`, an optional peer dependency.
 *
 * An application turns tracing on by registering a tracer provider with that API. The API stores the provider in a
 * global object, which is how its copies in one process find each other. This file takes the API's types, and reads
 * that object. It does not import the API's code, for three reasons:
 * - A copy of the API silently traces nothing if the provider was registered through a copy of an older minor version.
 * - An optional package can only be imported asynchronously, so the first calls would get no spans.
 * - A bundled client may have no way to import the package at all.
 *
 * Only methods of version 1.0 of the API are used. While tracing is off, a call costs one lookup of a global property.
 */
import type { Context, ContextManager, Span, SpanContext, SpanOptions, TracerProvider } from '@opentelemetry/api';
import { idsOf, TRACEPARENT } from './traceparent.ts';

export type { Span };

const REGISTRATION = Symbol.for('opentelemetry.js.api.1');
/** The key under which every copy of the API stores the active span in a context. */
const SPAN_KEY = Symbol.for('OpenTelemetry Context Key SPAN');

/** The values of the API's enumerations `SpanKind`, `SpanStatusCode` and `TraceFlags`. */
export const SPAN_KIND = { client: 2, consumer: 4 } as const;
const STATUS_ERROR = 2;
const SAMPLED = 1;

interface Registration {
  readonly trace?: TracerProvider;
  readonly context?: ContextManager;
}

const registration = (): Registration | undefined => (globalThis as { [REGISTRATION]?: Registration })[REGISTRATION];

/** Whether the application has registered a tracer provider. It may do so at any time. */
export const isTracing = (): boolean => registration()?.trace !== undefined;

/** Starts a span as a child of `parent`. Returns null if tracing is off, or if the SDK throws. */
export function startSpan(name: string, options: SpanOptions, parent = activeContext()): Span | null {
  try {
    return registration()?.trace?.getTracer('scriptorium').startSpan(name, options, parent) ?? null;
  } catch {
    return null;
  }
}

/** Ends a span. A span processor that throws must not turn the outcome of a call into an error, so it is ignored. */
export function endSpan(span: Span, failure?: { readonly error: unknown }): void {
  try {
    if (failure !== undefined) {
      const { code, name, message = String(failure.error) } = Object(failure.error);
      span.setAttribute('error.type', String(code ?? name ?? typeof failure.error));
      span.setStatus({ code: STATUS_ERROR, message: String(message) });
      if (failure.error instanceof Error) span.recordException(failure.error);
    }
    span.end();
  } catch {}
}

/** Returns the traceparent of a span that is sampled, and otherwise undefined. */
export function traceparentOf(span: Span): string | undefined {
  const { traceId, spanId, traceFlags } = span.spanContext();
  const traceparent = `00-${traceId}-${spanId}-01`;
  return (traceFlags & SAMPLED) !== 0 && TRACEPARENT.test(traceparent) ? traceparent : undefined;
}

/** Returns the active context with the span of `traceparent` in place of the active span, or with no span. */
export function contextOf(traceparent: string | undefined): Context {
  if (traceparent === undefined) return activeContext().deleteValue(SPAN_KEY);
  const { trace_id: traceId, span_id: spanId } = idsOf(traceparent);
  const traceFlags = Number.parseInt(traceparent.slice(-2), 16);
  const remote: SpanContext = { traceId, spanId, traceFlags, isRemote: true };
  return activeContext().setValue(SPAN_KEY, { spanContext: () => remote, isRecording: () => false });
}

/** Runs `work` with `span` as the active span. */
export function withSpan<Result>(span: Span, work: () => Result): Result {
  const manager = registration()?.context;
  return manager === undefined ? work() : manager.with(manager.active().setValue(SPAN_KEY, span), work);
}

const activeContext = (): Context => registration()?.context?.active() ?? contextWith(new Map());

/** Makes a context for an application that has registered no context manager. */
function contextWith(values: ReadonlyMap<symbol, unknown>): Context {
  return {
    getValue: (key) => values.get(key),
    setValue: (key, value) => contextWith(new Map(values).set(key, value)),
    deleteValue: (key) => contextWith(new Map(values).set(key, undefined)),
  };
}
