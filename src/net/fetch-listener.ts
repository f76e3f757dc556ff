/**
 * Lets a server of `node:http` call a function that takes a `Request` and returns a `Response`. The library `@hono/node-server`
 * converts in both directions, and passes back-pressure on to a body that is a stream.
 *
 * To import this file loads Node's classes of `fetch`, so a program that may never serve HTTP imports it when it does.
 */
import type { IncomingMessage, ServerResponse } from 'node:http';
import { getRequestListener, type HttpBindings, RequestError } from '@hono/node-server';

type Answer = (request: Request, incoming: IncomingMessage, outgoing: ServerResponse) => Promise<Response>;

function failure(error: unknown): Response {
  if (error instanceof RequestError)
    return new Response('not executed: the URL or the host is malformed\n', { status: 400 });
  return new Response('outcome unknown: an internal error\n', { status: 500 });
}

export function fetchListener(answer: Answer): (incoming: IncomingMessage, outgoing: ServerResponse) => Promise<void> {
  return getRequestListener(
    (request, bindings) => {
      const { incoming, outgoing } = bindings as HttpBindings;
      return answer(request, incoming, outgoing);
    },
    {
      // The classes `Request` and `Response` belong to the application, which may be what runs us.
      overrideGlobalObjects: false,
      // The library would reset a connection whose refused body takes over half a second, and its client would lose the answer.
      autoCleanupIncoming: false,
      // A request in HTTP/1.0 need not name a host.
      hostname: 'localhost',
      errorHandler: failure,
    },
  );
}
