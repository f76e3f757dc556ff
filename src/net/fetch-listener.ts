/**
 * Lets a `node:http` server call a handler that takes a `Request` and returns a `Response`. The library
 * `@hono/node-server` converts in both directions, and applies back-pressure to streamed bodies.
 *
 * Importing this file makes Node load its `fetch` classes. To avoid that cost, a program that does not always serve
 * HTTP should import this file dynamically.
 */
import type { IncomingMessage, ServerResponse } from 'node:http';
import { getRequestListener, type HttpBindings, RequestError } from '@hono/node-server';

type Answer = (request: Request, incoming: IncomingMessage, outgoing: ServerResponse) => Promise<Response>;

function failure(error: unknown): Response {
  if (error instanceof RequestError)
    return new Response('not executed: the URL or the host is malformed\n', { status: 400 });
  return new Response('outcome unknown: an internal error\n', { status: 500 });
}

/** Returns a listener for `http.createServer` that passes each request to `answer`. */
export function fetchListener(answer: Answer): (incoming: IncomingMessage, outgoing: ServerResponse) => Promise<void> {
  return getRequestListener(
    (request, bindings) => {
      const { incoming, outgoing } = bindings as HttpBindings;
      return answer(request, incoming, outgoing);
    },
    {
      // Do not replace the global `Request` and `Response`: this code may run inside a user's application.
      overrideGlobalObjects: false,
      // Turn the cleanup off, so that a client that is still uploading does not lose the response. The cleanup would
      // reset that client's connection half a second after the response.
      autoCleanupIncoming: false,
      // The host for the URL of a request without a `Host` header, which HTTP/1.0 allows.
      hostname: 'localhost',
      errorHandler: failure,
    },
  );
}
