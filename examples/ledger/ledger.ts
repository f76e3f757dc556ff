/** Accounts in cents. A hold sets money aside until it is captured, or gives it back after 15 minutes. */
import { defineMachine, Refusal } from 'scriptorium/machine';
import { z } from 'zod';

const Name = z.string().min(1).max(100);
const Money = z.object({ account: Name, cents: z.int().positive() });
type Money = z.infer<typeof Money>;

/** `balance` includes `held`, so money that comes back always fits. */
const state = () => ({
  accounts: new Map<string, { balance: number; held: number }>(),
  holds: new Map<string, Money>(),
});

function endHold({ accounts, holds }: ReturnType<typeof state>, id: string, kind: 'captured' | 'expired') {
  const hold = holds.get(id);
  const funds = hold && accounts.get(hold.account);
  if (!hold || !funds) throw new Refusal('NO_HOLD', { id });
  holds.delete(id);
  funds.held -= hold.cents;
  if (kind === 'captured') funds.balance -= hold.cents;
  return { kind, ...hold };
}

export default defineMachine({
  name: 'ledger',
  state,
  events: { ledger: Money.extend({ kind: z.enum(['deposited', 'held', 'captured', 'expired']) }) },
  timers: (command) => ({
    expire: command(Name, (state, id, context) => context.emit('ledger', endHold(state, id, 'expired'))),
  }),
  commands: (command) => ({
    deposit: command(Money, ({ accounts }, { account, cents }, context) => {
      const { balance = 0, held = 0 } = accounts.get(account) ?? {};
      if (!Number.isSafeInteger(balance + cents)) throw new Refusal('TOO_MUCH', { account });
      accounts.set(account, { balance: balance + cents, held });
      context.emit('ledger', { kind: 'deposited', account, cents });
    }),
    hold: command(Money.extend({ id: Name }), ({ accounts, holds }, { id, account, cents }, context) => {
      const funds = accounts.get(account);
      if (holds.has(id)) throw new Refusal('ID_TAKEN', { id });
      if (!funds || funds.balance - funds.held < cents) throw new Refusal('NO_FUNDS', { account });
      funds.held += cents;
      holds.set(id, { account, cents });
      context.after(15 * 60_000, 'expire', id, { id });
      context.emit('ledger', { kind: 'held', account, cents });
    }),
    capture: command(Name, (state, id, context) => {
      context.cancel(id);
      context.emit('ledger', endHold(state, id, 'captured'));
    }),
  }),
  queries: (query) => ({ funds: query(Name, ({ accounts }, account) => accounts.get(account)) }),
});
