/** The machine behind the typed runtime's golden history. It must never change, so its schemas use no library. */
import type { StandardSchemaV1 } from '@standard-schema/spec';
import { defineMachine, Refusal } from '../../../../src/machine.ts';

interface Transfer {
  readonly account: string;
  readonly amount: number;
}

const Transfer: StandardSchemaV1<Transfer> = {
  '~standard': {
    version: 1,
    vendor: 'test',
    validate: (value) =>
      (value as Transfer).amount > 0
        ? { value: value as Transfer }
        : { issues: [{ message: 'not positive', path: ['amount'] }] },
  },
};

const Anything: StandardSchemaV1 = { '~standard': { version: 1, vendor: 'test', validate: (value) => ({ value }) } };

export default defineMachine({
  name: 'bank',
  state: () => ({ balances: new Map<string, number>() }),
  idempotency: { keepMillis: 6000, maxKeys: 6 },
  events: { ledger: Anything },
  timers: (command) => ({
    refund: command(Transfer, ({ balances }, { account, amount }, { emit }) => {
      balances.set(account, (balances.get(account) ?? 0) + amount);
      emit('ledger', { refunded: amount, at: new Date() });
    }),
  }),
  commands: (command) => ({
    deposit: command(Transfer, ({ balances }, { account, amount }, { emit }) => {
      balances.set(account, (balances.get(account) ?? 0) + amount);
      emit('ledger', { account, amount });
      return { balances, at: new Date(), receipt: Math.random() };
    }),
    withdraw: command(Transfer, ({ balances }, { account, amount }) => {
      const left = (balances.get(account) ?? 0) - 4 * amount;
      balances.set(account, left);
      if (left < 0) throw new Refusal('OVERDRAWN', { left });
      return left;
    }),
    reserve: command(Transfer, (_, input, { after }) =>
      after(400 * input.amount, 'refund', input, { id: input.account }),
    ),
    release: command(Transfer, (_, { account }, { cancel }) => cancel(account)),
  }),
});
