/** Orders of operators that this worker, as leader, has put into the log, and that have not taken effect yet. */
import type { Index } from '../../core/types.ts';
import type { ScriptoriumError } from '../../errors.ts';

/** An order to skip an entry takes effect when it is committed, one to swap the state machine when it is applied. */
type OrderKind = 'skip' | 'swap';

interface Order {
  readonly kind: OrderKind;
  readonly index: Index;
  resolve(): void;
  reject(error: ScriptoriumError): void;
}

export class PendingOrders {
  #orders: Order[] = [];

  /** `index`: where the order is in the log. */
  add(kind: OrderKind, index: Index): Promise<void> {
    return new Promise((resolve, reject) => {
      this.#orders.push({ kind, index, resolve, reject });
    });
  }

  /** All orders of this kind up to `index` have taken effect. */
  done(kind: OrderKind, index: Index): void {
    if (this.#orders.length === 0) return;
    const isDone = (order: Order): boolean => order.kind === kind && order.index <= index;
    for (const order of this.#orders) if (isDone(order)) order.resolve();
    this.#orders = this.#orders.filter((order) => !isDone(order));
  }

  fail(error: () => ScriptoriumError): void {
    for (const { reject } of this.#orders.splice(0)) reject(error());
  }
}
