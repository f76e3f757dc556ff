/** A state machine whose initial state, timer, commands and query read its settings. */
import { defineMachine } from 'scriptorium/machine';
import * as v from 'valibot';

export default defineMachine({
  name: 'shop',
  settings: v.object({ priceCents: v.pipe(v.number(), v.integer()), openingCents: v.optional(v.number(), 0) }),
  state: ({ settings }) => ({ totalCents: settings.openingCents }),
  timers: (command) => ({
    charge: command((state, _input, { settings }) => (state.totalCents += settings.priceCents)),
  }),
  commands: (command) => ({
    buy: command((state, _input, { settings }) => (state.totalCents += settings.priceCents)),
    buyLater: command((_state, _input, { after }) => after(1000, 'charge')),
    share: command((state, _input, { settings }) => Number(BigInt(state.totalCents) / BigInt(settings.priceCents))),
  }),
  queries: (query) => ({
    view: query((state, _input, { settings }) => ({ totalCents: state.totalCents, priceCents: settings.priceCents })),
  }),
});
