/** Serves the port with `node:http`. */
import { createServer, type IncomingMessage, type ServerResponse } from 'node:http';
import { listen } from '../../net/listen.ts';
import { ANYBODY } from './access.ts';
import type { Exchange, Handler } from './exchange.ts';

const MAX_BODY_BYTES = 1024 * 1024;

function exchangeOf(request: IncomingMessage, response: ServerResponse, body: Buffer): Exchange {
  const [path = '', ...query] = request.url!.split('?');
  const isOver = (): boolean => exchange.isAborted || response.writableEnded;
  const exchange: Exchange & { isAborted: boolean } = {
    method: request.method!,
    path,
    query: query.join('?'),
    body,
    caller: ANYBODY,
    isAborted: false,
    onAbort: null,
    onDrain: null,
    header: (name) => request.headers[name] as string | undefined,
    respond: (status, headers, content) => void (isOver() || response.writeHead(status, headers).end(content)),
    begin: (status, headers) => void (isOver() || response.writeHead(status, headers).flushHeaders()),
    write: (chunk) => !isOver() && response.write(chunk),
    end: () => void (isOver() || response.end()),
  };
  response.on('drain', () => exchange.onDrain?.());
  response.on('close', () => {
    if (isOver()) return;
    exchange.isAborted = true;
    exchange.onAbort?.();
  });
  return exchange;
}

export async function listenWithNode(host: string, port: number, handler: Handler) {
  const server = createServer((request, response) => {
    const chunks: Buffer[] = [];
    let bytes = 0;
    request.on('data', (chunk: Buffer) => {
      bytes += chunk.length;
      if (bytes <= MAX_BODY_BYTES) chunks.push(chunk);
    });
    request.on('end', async () => {
      const exchange = exchangeOf(request, response, Buffer.concat(chunks));
      if (bytes > MAX_BODY_BYTES) return exchange.respond(413, {});
      try {
        await handler.handle(exchange);
      } catch (error) {
        if (response.headersSent) response.destroy();
        else exchange.respond(500, {}, `${error}`);
      }
    });
  });
  const close = (): Promise<void> =>
    new Promise((resolve) => {
      server.close(() => resolve());
      server.closeAllConnections();
    });
  return { port: await listen(server, host, port), close };
}
