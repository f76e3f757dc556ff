/** Sets up OpenTelemetry. Scriptorium finds the registered SDK by itself, and adds spans for calls and jobs. */
import { context, propagation, SpanKind, SpanStatusCode, trace } from '@opentelemetry/api';
import { OTLPTraceExporter } from '@opentelemetry/exporter-trace-otlp-http';
import { resourceFromAttributes } from '@opentelemetry/resources';
import { BatchSpanProcessor, NodeTracerProvider } from '@opentelemetry/sdk-trace-node';
import type { onRequestHookHandler } from 'fastify';

/** The exporter reads its address from the variable OTEL_EXPORTER_OTLP_ENDPOINT. */
export function startTracing(): NodeTracerProvider {
  const provider = new NodeTracerProvider({
    resource: resourceFromAttributes({ 'service.name': 'shop' }),
    spanProcessors: [new BatchSpanProcessor(new OTLPTraceExporter())],
  });
  provider.register();
  return provider;
}

/** Gives each request a span, in the caller's trace. Leave this hook out if you already instrument HTTP. */
export const traceRequest: onRequestHookHandler = (request, reply, next) => {
  const parent = propagation.extract(context.active(), request.headers);
  const name = `${request.method} ${request.routeOptions.url}`;
  trace.getTracer('shop').startActiveSpan(name, { kind: SpanKind.SERVER }, parent, (span) => {
    reply.raw.once('close', () => {
      if (reply.raw.headersSent) span.setAttribute('http.response.status_code', reply.statusCode);
      if (reply.statusCode >= 500) span.setStatus({ code: SpanStatusCode.ERROR });
      span.end();
    });
    next();
  });
};
