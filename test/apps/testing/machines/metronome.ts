/** A state machine whose timer sets itself again, and notes when it has fired. */
import { defineMachine } from 'scriptorium/machine';
import { z } from 'zod';

export default defineMachine({
  name: 'metronome',
  state: () => ({ ticks: [] as number[] }),
  commands: (command) => ({
    tick: command(z.int().positive(), (state, millis, context) => {
      state.ticks.push(context.now);
      context.after(millis, 'tick', millis, { id: 'next' });
    }),
  }),
  queries: (query) => ({ ticks: query((state) => state.ticks) }),
});
