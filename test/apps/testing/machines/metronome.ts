/** A state machine whose timer reschedules itself, and records each time at which it fires. */
import { defineMachine } from 'scriptorium/machine';
import * as z from 'zod';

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
