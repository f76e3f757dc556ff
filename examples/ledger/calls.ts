/**
 * Calls and invariants of the ledger for `bench`, `tune` and `stress`. Pass them with
 * `--machine examples/ledger/ledger.ts --calls examples/ledger/calls.ts`.
 */
import type { State } from './ledger.ts';

export const commands = {
  deposit: (round: number) => ({ account: `a${round % 100}`, cents: 500 }),
  hold: (round: number) => ({ id: `h${round}`, account: `a${round % 100}`, cents: 300 }),
  capture: (round: number) => `h${round - 10}`,
};

export const invariants = {
  'no account is overdrawn': ({ accounts }: State) => {
    return [...accounts.values()].every((funds) => funds.held <= funds.balance);
  },
  'all that is held has a hold': ({ accounts, holds }: State) => {
    const heldInAccounts = [...accounts.values()].reduce((sum, funds) => sum + funds.held, 0);
    const heldByHolds = [...holds.values()].reduce((sum, hold) => sum + hold.cents, 0);
    return heldInAccounts === heldByHolds;
  },
};
