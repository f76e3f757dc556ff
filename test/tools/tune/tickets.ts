/** A typed machine with a small state, which refuses some of its calls. */
import { defineMachine, Refusal } from 'scriptorium/machine';
import * as z from 'zod';

export default defineMachine({
  name: 'tickets',
  state: () => ({ sold: 0 }),
  commands: (command) => ({
    sell: command(z.number().int().min(0).max(9), (state, count) => {
      if (count === 0) throw new Refusal('NOTHING_ASKED');
      state.sold += count;
    }),
  }),
  queries: (query) => ({ sold: query((state) => state.sold) }),
});
