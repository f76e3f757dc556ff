/** A machine that differs between versions of Node.js, in the value of `10 ** -5` and in the errors of `JSON.parse`. */

import { defineMachine } from 'scriptorium/machine';
import * as z from 'zod';

export default defineMachine({
  name: 'coins',
  state: () => ({ credits: [] as number[] }),
  commands: (command) => ({
    parse: command(z.string(), (_state, text) => void JSON.parse(text)),
    credit: command(z.number(), (state, decimals) => {
      const coins = Math.floor(700_000 * 10 ** -decimals);
      return { position: state.credits.push(coins) - 1, coins };
    }),
  }),
  queries: (query) => ({ credits: query((state) => [...state.credits]) }),
});
