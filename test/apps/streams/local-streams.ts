/** Durable Streams without a cluster: a real HTTP port and the real handler, on top of `LocalLogs`. */
import type { TestContext } from 'node:test';
import type { Handler } from '../../../src/apps/streams/http/exchange.ts';
import type { HttpPortOptions } from '../../../src/apps/streams/http/port.ts';
import { StreamsHandler } from '../../../src/apps/streams/server.ts';
import type { StateMachineFactory } from '../../../src/machine.ts';
import { LocalLogs } from '../logs/local-logs.ts';
import { openHttp } from './http/ports.ts';

export const TEXT = { 'content-type': 'text/plain' };
export const JSON_TYPE = { 'content-type': 'application/json' };

export const producer = (epoch: number, sequence: number, id = 'p') => ({
  ...TEXT,
  'producer-id': id,
  'producer-epoch': String(epoch),
  'producer-seq': String(sequence),
});

export async function localStreams(
  context: TestContext,
  options: Partial<HttpPortOptions> = {},
  machine?: StateMachineFactory,
) {
  const local = new LocalLogs(machine);
  local.now = Date.now();
  const handler: Handler = new StreamsHandler(local.service);
  const port = await openHttp(
    context,
    options,
    (exchange) => handler.handle(exchange),
    () => handler.close(),
  );
  context.after(() => local.server.stop());
  const url = (name: string): string => `http://${port.address}/v1/stream/${name}`;
  const ask = async (method: string, name: string, headers: Record<string, string> = {}, body?: string | Buffer) => {
    const response = await fetch(url(name), { method, headers, ...(body !== undefined && { body }) });
    const { status } = response;
    const header = (wanted: string): string => response.headers.get(wanted) ?? '';
    return { status, header, offset: header('stream-next-offset'), text: await response.text() };
  };
  return { local, handler, port, url, ask };
}
