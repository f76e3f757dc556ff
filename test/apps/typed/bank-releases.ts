/** The source text of a typed state machine, before and after a migration. */

export const FIRST = `import { defineMachine, Refusal } from 'scriptorium/machine';
  const any = { '~standard': { version: 1, vendor: 'test', validate: (value) => ({ value }) } };
  export default defineMachine({
    name: 'bank', state: () => ({ accounts: new Map() }),
    timers: (command) => ({ charge: command(any, (state, id) => state.accounts.get(id).balance.cents--) }),
    commands: (command) => ({
      open: command(any, ({ accounts }, id, { after }) => {
        if (accounts.has(id)) throw new Refusal('EXISTS');
        accounts.set(id, { balance: { cents: 0 } });
        after(3_600_000, 'charge', id);
      }),
      add: command(any, (state, { id, cents }) => (state.accounts.get(id).balance.cents += cents)),
    }),
    queries: (query) => ({ cents: query(any, (state, id) => 0 + state.accounts.get(id).balance.cents) }),
  });`;
export const SECOND = FIRST.replaceAll('balance', 'money').replace(
  "name: 'bank',",
  "name: 'bank', version: 2, migrations: { 2: (old) => ({ accounts: new Map([...old.accounts].map(([id, it]) => [id, { money: it.balance }])) }) },",
);
