/** The HTTP interface for tenants. It works on a node, and just as well on a test machine. */
import { createHash } from 'node:crypto';
import type { FastifyInstance, FastifyRequest } from 'fastify';
import type { MachineClient } from 'scriptorium/machine';
import * as z from 'zod';
import { replyWithError } from './errors.ts';
import type machine from './machine.ts';
import { NewOrder, NewStock, Sku } from './machine.ts';

interface RouteOptions {
  shop: MachineClient<typeof machine>;
  /** The bearer token of each tenant, by the tenant's name. */
  tokens: Record<string, string>;
}

const KeyHeader = z.object({ 'idempotency-key': z.string().regex(/^[!-~]{1,255}$/) });

// Tokens are looked up by their hash, so that the time of a lookup tells nothing about a token.
const hashOf = (text: string) => createHash('sha256').update(text).digest('hex');

const tenantOf = (request: FastifyRequest) => request.getDecorator<string>('tenant');

/** Of all requests of one tenant with the same key, only the first takes effect. The others get its answer. */
function keyOf(request: FastifyRequest) {
  return { idempotencyKey: KeyHeader.parse(request.headers)['idempotency-key'], idempotencyScope: tenantOf(request) };
}

export async function routes(app: FastifyInstance, { shop, tokens }: RouteOptions): Promise<void> {
  const tenants = new Map(Object.entries(tokens).map(([tenant, token]) => [hashOf(`Bearer ${token}`), tenant]));

  app.setErrorHandler(replyWithError);
  app.decorateRequest('tenant', '');
  app.addHook('onRequest', async (request, reply) => {
    const tenant = tenants.get(hashOf(request.headers.authorization ?? ''));
    if (tenant !== undefined) return request.setDecorator('tenant', tenant);
    return reply.code(401).header('www-authenticate', 'Bearer').send({ code: 'UNAUTHORIZED', outcome: 'not-executed' });
  });

  // The schemas of the bodies are strict. During a deploy, an old copy may get a request with a field of the next
  // version. That copy must refuse the request, because it would otherwise do something else than the caller asked.
  app.post('/stock', async (request) => {
    return shop.commands.restock({ ...NewStock.parse(request.body), tenant: tenantOf(request) }, keyOf(request));
  });

  app.post('/orders', async (request) => {
    return shop.commands.order({ ...NewOrder.parse(request.body), tenant: tenantOf(request) }, keyOf(request));
  });

  app.get('/stock/:sku', async (request) => {
    const { sku } = z.object({ sku: Sku }).parse(request.params);
    return shop.queries.item({ tenant: tenantOf(request), sku });
  });

  app.get('/orders/:id', async (request) => {
    const { id } = z.object({ id: z.coerce.number().int() }).parse(request.params);
    return shop.queries.order({ tenant: tenantOf(request), id });
  });
}
