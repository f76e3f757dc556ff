/** The queue consumer. It hands each order to the warehouse. All copies of the service share the jobs. */
import type { Logger } from 'pino';
import type { MachineClient } from 'scriptorium/machine';
import type machine from './machine.ts';

const WAREHOUSE_TIMEOUT_MILLIS = 20_000;

/** Works until the node stops. An order that has failed ten times moves to the log `unshipped`. */
export function shipOrders(shop: MachineClient<typeof machine>, warehouseUrl: string, logger: Logger): Promise<void> {
  return shop.logs.orders.group('shipping', { maxDeliveries: 10, deadLetter: 'unshipped' }).work(
    async ({ value: order, signal }) => {
      const response = await fetch(warehouseUrl, {
        method: 'POST',
        // A job may run twice, for example after a crash. The key lets the warehouse drop the second request.
        headers: { 'content-type': 'application/json', 'idempotency-key': `${order.tenant}:${order.id}` },
        body: JSON.stringify(order),
        // `signal` is aborted when this copy stops, or has lost the job. Another copy then takes the job.
        signal: AbortSignal.any([signal, AbortSignal.timeout(WAREHOUSE_TIMEOUT_MILLIS)]),
      });
      await response.body?.cancel();
      if (!response.ok) throw new Error(`the warehouse has answered with status ${response.status}`);
      await shop.commands.markShipped({ tenant: order.tenant, id: order.id }, { signal });
    },
    {
      concurrency: 16,
      onError: (error, { value, deliveries }) => logger.warn({ err: error, ...value, deliveries }, 'shipping failed'),
    },
  );
}
