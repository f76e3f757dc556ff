/** A receiver of OTLP over HTTP, in the JSON encoding that `@opentelemetry/exporter-trace-otlp-http` sends. */
import { once } from 'node:events';
import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import { json } from 'node:stream/consumers';

export interface ReceivedSpan {
  readonly name: string;
  readonly traceId: string;
  readonly spanId: string;
  readonly parentSpanId?: string;
  /** As OTLP numbers them: 3 is a client, and 5 is a consumer. */
  readonly kind: number;
  readonly status: { readonly code: number; readonly message?: string };
  readonly attributes: Readonly<Record<string, string | number | undefined>>;
  readonly millis: number;
}

type SentSpan = Omit<ReceivedSpan, 'attributes' | 'millis'> & {
  readonly attributes: readonly { key: string; value: Record<string, string | number> }[];
  readonly startTimeUnixNano: string;
  readonly endTimeUnixNano: string;
};

const decoded = (span: SentSpan): ReceivedSpan => ({
  ...span,
  attributes: Object.fromEntries(span.attributes.map(({ key, value }) => [key, Object.values(value)[0]])),
  millis: Number(BigInt(span.endTimeUnixNano) - BigInt(span.startTimeUnixNano)) / 1e6,
});

export async function startOtlpReceiver(): Promise<{ url: string; spans: ReceivedSpan[]; close(): void }> {
  const spans: ReceivedSpan[] = [];
  const server = createServer(async (request, response) => {
    const { resourceSpans } = (await json(request)) as { resourceSpans: { scopeSpans: { spans: SentSpan[] }[] }[] };
    for (const scope of resourceSpans.flatMap(({ scopeSpans }) => scopeSpans)) spans.push(...scope.spans.map(decoded));
    response.writeHead(200, { 'content-type': 'application/json' }).end('{}');
  });
  await once(server.listen(0, '127.0.0.1'), 'listening');
  const url = `http://127.0.0.1:${(server.address() as AddressInfo).port}/v1/traces`;
  return { url, spans, close: () => server.close().closeAllConnections() };
}
