/** Version 2 of the seat reservation: seats have prices. To deploy it, put it in the place of version 1. */
import { defineMachine, Refusal } from 'scriptorium/machine';
import { z } from 'zod';

const Claim = z.object({ seat: z.string().regex(/^[A-Z]\d\d?$/), user: z.string().min(1).max(100) });

export default defineMachine({
  name: 'seats',
  version: 2,
  state: () => ({ seats: new Map<string, { user: string; sold: boolean; price: number }>() }),
  migrations: {
    2: (old: { seats: Map<string, { user: string; sold: boolean }> }) => ({
      seats: new Map([...old.seats].map(([seat, held]) => [seat, { ...held, price: 50 }])),
    }),
  },
  timers: (command) => ({ expire: command(z.string(), ({ seats }, seat) => seats.delete(seat)) }),
  commands: (command) => ({
    hold: command(Claim, ({ seats }, { seat, user }, context) => {
      if (seats.has(seat)) throw new Refusal('TAKEN', { seat });
      seats.set(seat, { user, sold: false, price: seat.startsWith('A') ? 80 : 50 });
      context.after(60_000, 'expire', seat, { id: seat });
      return { held: seat };
    }),
    buy: command(Claim, ({ seats }, { seat, user }, context) => {
      const held = seats.get(seat);
      if (held?.user !== user || held.sold) throw new Refusal('NOT_HELD', { seat });
      held.sold = true;
      context.cancel(seat);
      return { sold: seat };
    }),
  }),
  queries: (query) => ({ view: query(({ seats }) => Object.fromEntries(seats)) }),
});
