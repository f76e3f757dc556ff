/** A typed machine whose state is a shelf of numbered texts, which can be made large enough for chunks. */
import { createHash } from 'node:crypto';
import { defineMachine } from 'scriptorium/machine';
import * as z from 'zod';

const TEXT_BYTES = 4096;

/** Returns the text with this number, as the round `round` writes it. */
export const textOf = (number: number, round: number): string => `${number} in ${round};`.padEnd(TEXT_BYTES, '.');

export const hashOf = (texts: Iterable<string>): string =>
  createHash('sha256')
    .update([...texts].join())
    .digest('hex');

export default defineMachine({
  name: 'shelf',
  state: () => ({ texts: new Map<number, string>() }),
  commands: (command) => ({
    /** Writes the texts from 0 to `count - 1`. */
    write: command(z.object({ count: z.int(), round: z.int() }), (state, { count, round }) => {
      for (let number = 0; number < count; number++) state.texts.set(number, textOf(number, round));
    }),
  }),
  queries: (query) => ({ hash: query((state) => hashOf(state.texts.values())) }),
});
