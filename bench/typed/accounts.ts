/** The typed state machine of ../large-state.ts: many small accounts in one `Map`. */
import { defineMachine } from 'scriptorium/machine';
import { z } from 'zod';

export interface Account {
  owner: string;
  balance: number;
}

/** The number of accounts that one call of `open` adds. */
export const OPENED_AT_ONCE = 1000;

export function openAccounts(accounts: Map<string, Account>, from: number): void {
  for (let id = from; id < from + OPENED_AT_ONCE; id++)
    accounts.set(`account-${id}`, { owner: `owner-${id}`, balance: id });
}

export function totalOf(accounts: ReadonlyMap<string, Readonly<Account>>): number {
  let total = 0;
  for (const account of accounts.values()) total += account.balance;
  return total;
}

export default defineMachine({
  name: 'accounts',
  state: () => ({ accounts: new Map<string, Account>() }),
  commands: (command) => ({
    open: command(z.number(), (state, from) => openAccounts(state.accounts, from)),
    pay: command(z.number(), (state, id) => ++state.accounts.get(`account-${id}`)!.balance),
  }),
  queries: (query) => ({
    size: query((state) => state.accounts.size),
    total: query((state) => totalOf(state.accounts)),
  }),
});
