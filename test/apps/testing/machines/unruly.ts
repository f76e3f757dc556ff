/** A state machine whose commands use what the guards replace or refuse. A worker accepts its module. */
import { randomUUID } from 'node:crypto';
import { setTimeout as sleep } from 'node:timers/promises';
import { defineMachine, Refusal } from 'scriptorium/machine';
import * as z from 'zod';

export default defineMachine({
  name: 'unruly',
  state: () => ({ count: 0, days: [] as Date[], accounts: {} as Record<string, { cents?: number }> }),
  commands: (command) => ({
    add: command(z.number(), (state, amount) => (state.count += amount)),
    isEntryTime: command((state, _, { now }) => {
      state.days.push(new Date());
      return Date.now() === now && state.days.at(-1)?.getTime() === now;
    }),
    draw: command(() => Math.random()),
    local: command(() => [new Date(2030, 0, 1).toISOString(), new Date(0).getHours(), (1234.5).toLocaleString()]),
    clone: command((state) => structuredClone(state.accounts)),
    refuse: command((state) => {
      state.count++;
      throw new Refusal('NO', { count: state.count });
    }),
    crash: command((state) => {
      state.count++;
      throw new RangeError('a bug');
    }),
    id: command(() => randomUUID()),
    webId: command(() => crypto.randomUUID()),
    uptime: command(() => performance.now()),
    later: command(() => void setTimeout(() => {}, 1)),
    soon: command(() => queueMicrotask(() => {})),
    sleep: command(() => void sleep(1)),
    keepClass: command((state) => {
      state.accounts.ann = new (class Account {})();
    }),
    deposit: command(z.string(), (state, name) => {
      state.count++;
      state.accounts[name] ??= {};
      state.accounts[name].cents = 5;
    }),
  }),
  queries: (query) => ({
    count: query((state) => state.count),
    now: query(() => Date.now()),
    write: query((state) => (state as { count: number }).count++),
    unstorable: query(() => Symbol.iterator),
  }),
});
