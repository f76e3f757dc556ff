/** Tests the routes and the rules together, in this process and without a cluster. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import Fastify from 'fastify';
import { testMachine } from 'scriptorium/testing';
import machine from './machine.ts';
import { routes } from './routes.ts';

/** Starts a shop in which the tenants `acme` and `bolt` each have two mugs. */
async function openShop() {
  const shop = testMachine(machine, { settings: { shippingCents: 500 } });
  const app = Fastify().register(routes, { shop, tokens: { acme: 'acme-token', bolt: 'bolt-token' } });
  for (const tenant of ['acme', 'bolt']) await shop.commands.restock({ tenant, sku: 'mug', units: 2, priceCents: 900 });

  const order = (tenant: string, key: string, body: object = { sku: 'mug' }) => {
    const headers = { authorization: `Bearer ${tenant}-token`, 'idempotency-key': key };
    return app.inject({ method: 'POST', url: '/orders', headers, body });
  };
  const mugsOf = async (tenant: string) => (await shop.queries.item({ tenant, sku: 'mug' })).units;
  return { shop, order, mugsOf };
}

test('a repeated order takes effect once, also after a restart', async () => {
  const { shop, order, mugsOf } = await openShop();
  const placed = { id: 1, quantity: 1, totalCents: 1400 };
  assert.deepEqual((await order('acme', 'a')).json(), placed);
  await shop.restart();
  assert.deepEqual((await order('acme', 'a')).json(), placed);
  assert.equal(await mugsOf('acme'), 1);
  assert.equal(shop.logLines.length, 1);
});

test('two tenants may use the same key', async () => {
  const { order, mugsOf } = await openShop();
  await order('acme', 'a');
  await order('bolt', 'a');
  assert.deepEqual([await mugsOf('acme'), await mugsOf('bolt')], [1, 1]);
});

test('a request that is refused gets a status that says why, and takes nothing', async () => {
  const { order, mugsOf } = await openShop();
  await order('acme', 'a');
  assert.equal((await order('nobody', 'b')).statusCode, 401);
  assert.equal((await order('acme', '')).statusCode, 400);
  assert.equal((await order('acme', 'b', { sku: 'mug', tenant: 'bolt' })).statusCode, 400);
  assert.equal((await order('acme', 'c', { sku: 'hat' })).statusCode, 404);
  assert.equal((await order('acme', 'a', { sku: 'hat' })).statusCode, 422);
  assert.deepEqual([await mugsOf('acme'), await mugsOf('bolt')], [1, 2]);

  await order('acme', 'd');
  assert.equal((await order('acme', 'e')).statusCode, 409);
  assert.equal(await mugsOf('acme'), 0);
});
