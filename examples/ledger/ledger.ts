/** Accounts in cents. A hold sets money aside until it is captured, or gives it back after 15 minutes. */
import { defineMachine, Refusal } from 'scriptorium/machine';
import * as z from 'zod';

const HOLD_MILLIS = 15 * 60_000;

const Name = z.string().min(1).max(100);
const Money = z.object({ account: Name, cents: z.int().positive() });
const Hold = Money.extend({ id: Name });
const LedgerEvent = Money.extend({ kind: z.enum(['deposited', 'held', 'captured', 'expired']) });

type Money = z.infer<typeof Money>;

interface Funds {
  /** Includes the money that is held, so a hold that expires cannot make the balance overflow. */
  balance: number;
  held: number;
}

export interface State {
  accounts: Map<string, Funds>;
  /** The open holds, by their ids. */
  holds: Map<string, Money>;
}

/** Removes a hold, and returns the event that reports it. Only a capture takes the money out of the account. */
function endHold(state: State, id: string, kind: 'captured' | 'expired') {
  const hold = state.holds.get(id);
  const funds = hold && state.accounts.get(hold.account);
  if (!hold || !funds) throw new Refusal('NO_HOLD', { id });

  state.holds.delete(id);
  funds.held -= hold.cents;
  if (kind === 'captured') funds.balance -= hold.cents;
  return { kind, ...hold };
}

export default defineMachine({
  name: 'ledger',

  state: (): State => ({ accounts: new Map(), holds: new Map() }),

  events: { ledger: LedgerEvent },

  timers: (command) => ({
    expire: command(Name, (state, id, context) => {
      const event = endHold(state, id, 'expired');
      context.emit('ledger', event);
    }),
  }),

  commands: (command) => ({
    deposit: command(Money, ({ accounts }, { account, cents }, context) => {
      const funds = accounts.get(account) ?? { balance: 0, held: 0 };
      const balance = funds.balance + cents;
      if (!Number.isSafeInteger(balance)) throw new Refusal('TOO_MUCH', { account });

      accounts.set(account, { balance, held: funds.held });
      context.emit('ledger', { kind: 'deposited', account, cents });
    }),

    hold: command(Hold, ({ accounts, holds }, { id, account, cents }, context) => {
      if (holds.has(id)) throw new Refusal('ID_TAKEN', { id });
      const funds = accounts.get(account);
      if (!funds || funds.balance - funds.held < cents) throw new Refusal('NO_FUNDS', { account });

      funds.held += cents;
      holds.set(id, { account, cents });
      // The timer takes the id of the hold, so that `capture` can cancel it.
      context.after(HOLD_MILLIS, 'expire', id, { id });
      context.emit('ledger', { kind: 'held', account, cents });
    }),

    capture: command(Name, (state, id, context) => {
      const event = endHold(state, id, 'captured');
      context.cancel(id);
      context.emit('ledger', event);
    }),
  }),

  queries: (query) => ({
    funds: query(Name, ({ accounts }, account) => accounts.get(account)),
  }),
});
