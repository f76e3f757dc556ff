/** A ledger whose `hold` does all that a command can: it changes two Maps, sets a timer and emits an event. */
import { defineMachine, Refusal } from 'scriptorium/machine';
import { z } from 'zod';

const HOUR_MILLIS = 3_600_000;

const Id = z.object({ id: z.string() });
const Hold = Id.extend({ account: z.string(), cents: z.number().int().positive() });

export default defineMachine({
  name: 'ledger',
  state: () => ({
    accounts: new Map<string, { balance: number; held: number }>(),
    holds: new Map<string, { account: string; cents: number }>(),
  }),
  events: { ledger: Hold.extend({ type: z.literal('held') }) },
  timers: (command) => ({
    expire: command(Id, (state, { id }) => {
      const { account, cents } = state.holds.get(id)!;
      state.accounts.get(account)!.held -= cents;
      state.holds.delete(id);
    }),
  }),
  commands: (command) => ({
    open: command(z.string(), (state, account) => void state.accounts.set(account, { balance: 1e9, held: 0 })),
    hold: command(Hold, (state, { id, account, cents }, context) => {
      const funds = state.accounts.get(account);
      if (funds === undefined || funds.balance - funds.held < cents) throw new Refusal('NO_FUNDS');
      funds.held += cents;
      state.holds.set(id, { account, cents });
      context.after(HOUR_MILLIS, 'expire', { id }, { id });
      context.emit('ledger', { type: 'held', id, account, cents });
      return { until: context.now + HOUR_MILLIS };
    }),
  }),
});
