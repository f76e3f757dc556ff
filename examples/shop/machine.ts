/** The rules of a shop with many tenants. Each tenant has its own stock and its own orders. */
import { defineMachine, Refusal } from 'scriptorium/machine';
import * as z from 'zod';

const Tenant = z.string().min(1);
export const Sku = z.string().regex(/^[\w-]{1,40}$/);

export const NewStock = z.strictObject({
  sku: Sku,
  units: z.int().min(1).max(1_000_000),
  priceCents: z.int().min(0).max(100_000_000),
});

export const NewOrder = z.strictObject({
  sku: Sku,
});

const OrderId = z.object({ tenant: Tenant, id: z.int() });

interface Order {
  id: number;
  sku: string;
  quantity: number;
  totalCents: number;
  isShipped: boolean;
}

interface Shop {
  stock: Map<string, { units: number; priceCents: number }>;
  orders: Map<number, Order>;
  lastOrderId: number;
}

export default defineMachine({
  name: 'shop',

  // A machine must not read `process.env`. The server reads it, and passes the values in as settings.
  settings: z.object({ shippingCents: z.int().min(0) }),

  // A caller may safely repeat a request for this long.
  idempotency: { windowMillis: 10 * 60_000 },

  state: () => ({ shops: new Map<string, Shop>() }),

  events: { orders: OrderId.extend({ sku: Sku, quantity: z.int() }) },

  commands: (command) => ({
    restock: command(NewStock.extend({ tenant: Tenant }), ({ shops }, { tenant, sku, units, priceCents }) => {
      const shop: Shop = shops.get(tenant) ?? { stock: new Map(), orders: new Map(), lastOrderId: 0 };
      if (!shops.has(tenant)) shops.set(tenant, shop);
      const item = { units: units + (shop.stock.get(sku)?.units ?? 0), priceCents };
      shop.stock.set(sku, item);
      return item;
    }),

    order: command(NewOrder.extend({ tenant: Tenant }), ({ shops }, input, context) => {
      const { tenant, sku } = input;
      const quantity = 1;
      const shop = shops.get(tenant);
      const item = shop?.stock.get(sku);
      if (!shop || !item) throw new Refusal('NOT_FOUND', { sku });
      if (item.units < quantity) throw new Refusal('OUT_OF_STOCK', { sku, units: item.units });

      item.units -= quantity;
      const id = ++shop.lastOrderId;
      const totalCents = quantity * item.priceCents + context.settings.shippingCents;
      shop.orders.set(id, { id, sku, quantity, totalCents, isShipped: false });
      // The event is stored together with the order, so there is no order without its job.
      context.emit('orders', { tenant, id, sku, quantity });
      context.log.info({ tenant, id, sku, quantity }, 'order placed');
      return { id, quantity, totalCents };
    }),

    // A job may run twice. This command needs no idempotency key, because a second call changes nothing.
    markShipped: command(OrderId, ({ shops }, { tenant, id }) => {
      const order = shops.get(tenant)?.orders.get(id);
      if (!order) throw new Refusal('NOT_FOUND', { id });
      order.isShipped = true;
    }),
  }),

  queries: (query) => ({
    item: query(z.object({ tenant: Tenant, sku: Sku }), ({ shops }, { tenant, sku }) => {
      const item = shops.get(tenant)?.stock.get(sku);
      if (!item) throw new Refusal('NOT_FOUND', { sku });
      return item;
    }),

    order: query(OrderId, ({ shops }, { tenant, id }) => {
      const order = shops.get(tenant)?.orders.get(id);
      if (!order) throw new Refusal('NOT_FOUND', { id });
      return order;
    }),
  }),
});
