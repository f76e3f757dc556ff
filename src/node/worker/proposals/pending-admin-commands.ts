/** Orders of operators that this worker, as leader, has put into the log, and that have not taken effect yet. */

import type { ScriptoriumError } from '../../../base/errors.ts';
import type { Index } from '../../../core/types.ts';

/** An order to skip an entry takes effect when it is committed, one to swap the state machine when it is applied. */
type AdminCommandKind = 'skip' | 'swap';

interface AdminCommand {
  readonly kind: AdminCommandKind;
  readonly index: Index;
  resolve(): void;
  reject(error: ScriptoriumError): void;
}

export class PendingAdminCommands {
  #adminCommands: AdminCommand[] = [];

  /** `index`: where the order is in the log. */
  add(kind: AdminCommandKind, index: Index): Promise<void> {
    return new Promise((resolve, reject) => {
      this.#adminCommands.push({ kind, index, resolve, reject });
    });
  }

  /** All orders of this kind up to `index` have taken effect. */
  done(kind: AdminCommandKind, index: Index): void {
    if (this.#adminCommands.length === 0) return;
    const isDone = (order: AdminCommand): boolean => order.kind === kind && order.index <= index;
    for (const order of this.#adminCommands) if (isDone(order)) order.resolve();
    this.#adminCommands = this.#adminCommands.filter((order) => !isDone(order));
  }

  fail(error: () => ScriptoriumError): void {
    for (const { reject } of this.#adminCommands.splice(0)) reject(error());
  }
}
