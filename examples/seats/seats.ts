/** The rules of a seat reservation: a hold lasts a minute, and only who holds a seat can buy it. */
import { defineMachine, Refusal } from 'scriptorium/machine';
import { z } from 'zod';

const Claim = z.object({ seat: z.string().regex(/^[A-Z]\d\d?$/), user: z.string().min(1).max(100) });

export default defineMachine({
  name: 'seats',
  state: () => ({ seats: new Map<string, { user: string; sold: boolean }>() }),
  timers: (command) => ({ expire: command(z.string(), ({ seats }, seat) => seats.delete(seat)) }),
  commands: (command) => ({
    hold: command(Claim, ({ seats }, { seat, user }, context) => {
      if (seats.has(seat)) throw new Refusal('TAKEN', { seat });
      seats.set(seat, { user, sold: false });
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
