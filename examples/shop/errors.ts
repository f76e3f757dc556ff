/** Turns errors into HTTP answers. Each answer has an `outcome`, which says whether the request has taken effect. */
import type { FastifyError, FastifyReply, FastifyRequest } from 'fastify';
import { isScriptoriumError } from 'scriptorium';
import { isRefusal } from 'scriptorium/machine';
import * as z from 'zod';

export function replyWithError(error: FastifyError | Error, request: FastifyRequest, reply: FastifyReply) {
  const refuse = (status: number, code: string, details?: unknown) =>
    reply.code(status).send({ code, outcome: 'not-executed', details });

  if (isRefusal(error)) return refuse(error.code === 'NOT_FOUND' ? 404 : 409, error.code, error.data);
  if (error instanceof z.ZodError) return refuse(400, 'INVALID_INPUT', error.issues);

  if (!isScriptoriumError(error)) {
    // Fastify refuses some requests by itself, such as those whose body is not JSON.
    if ('statusCode' in error && error.statusCode !== undefined && error.statusCode < 500)
      return refuse(error.statusCode, 'INVALID_INPUT', error.message);
    request.log.error(error);
    return reply.code(500).send({ code: 'INTERNAL', outcome: 'unknown' });
  }

  if (error.code === 'INVALID_INPUT') return refuse(400, error.code, error.issues);
  // The route has checked the form of the key, so this key was used before, for another request.
  if (error.code === 'BAD_OPTION') return refuse(422, 'KEY_REUSED');
  // A command has a bug. Its changes were undone, and the leader has logged the stack.
  if (error.code === 'COMMAND_FAILED') return refuse(500, error.code);

  // The message may name the addresses of nodes, so it goes to the log and not to the tenant.
  request.log.warn({ code: error.code, outcome: error.outcome }, error.message);
  reply.header('retry-after', Math.max(1, Math.ceil((error.retryAfterMillis ?? 0) / 1000)));
  if (error.retryAfterMillis !== undefined) return refuse(429, error.code);
  if (error.outcome === 'not-executed') return refuse(503, error.code);
  return reply.code(504).send({ code: error.code, outcome: error.outcome });
}
