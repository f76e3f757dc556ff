/** The machine that `npm run bench -- keys` measures. Its state stays small, so all growth is that of its keys. */
import { defineMachine } from 'scriptorium/machine';
import { z } from 'zod';

const Order = z.object({ item: z.string(), count: z.number() });
const hex = (random: () => number): string => (2 ** 32 * (1 + random())).toString(16).slice(1, 9);

export default defineMachine({
  name: 'receipts',
  state: () => ({ orders: 0 }),
  commands: (command) => ({
    number: command(Order, (state) => ++state.orders),
    /** Returns 200 bytes of the kind that services return: property names, constants, random ids, numbers and a time. */
    receipt: command(Order, (state, { item, count }, { random, now }) => ({
      id: `${hex(random)}-${hex(random)}-${hex(random)}-${hex(random)}`,
      number: ++state.orders,
      status: 'confirmed',
      customer: `customer-${hex(random)}`,
      item,
      count,
      totalCents: Math.floor(100_000 * random()),
      currency: 'EUR',
      createdAt: new Date(now),
    })),
    /** Returns 200 bytes that cannot be compressed, which is the worst case. */
    noise: command(Order, (_state, _input, { random }) => new Uint8Array(196).map(() => 256 * random())),
  }),
});
