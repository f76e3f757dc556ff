/** Sends the event `sold` for each seat, and a minute later the event of a refund. till.ts receives both. */

import { defineMachine } from 'scriptorium/machine';
import * as v from 'valibot';

const Sale = v.object({ tenant: v.string(), seat: v.string() });

export default defineMachine({
  name: 'box-office',
  state: () => ({ sold: 0 }),
  events: { sold: Sale },
  timers: (command) => ({
    refund: command(Sale, (_, { tenant, seat }, { emit }) => emit('sold', { tenant, seat: `-${seat}` })),
  }),
  commands: (command) => ({
    sell: command(Sale, (state, sale, { emit, after }) => {
      state.sold++;
      emit('sold', sale);
      after(60_000, 'refund', sale);
    }),
  }),
});
