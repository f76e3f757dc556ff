/** Version 2 of the seat reservation: seats have prices. To deploy it, put it in the place of version 1. */
import { defineMachine, Refusal } from 'scriptorium/machine';
import * as z from 'zod';

const HOLD_MILLIS = 60_000;

const Claim = z.object({
  seat: z.string().regex(/^[A-Z]\d\d?$/),
  user: z.string().min(1).max(100),
});

interface Reservation {
  user: string;
  sold: boolean;
  price: number;
}

export default defineMachine({
  name: 'seats',
  version: 2,

  state: () => ({ seats: new Map<string, Reservation>() }),

  migrations: {
    2: (old: { seats: Map<string, { user: string; sold: boolean }> }) => {
      const seats = new Map<string, Reservation>();
      for (const [seat, reservation] of old.seats) {
        seats.set(seat, { ...reservation, price: 50 });
      }
      return { seats };
    },
  },

  timers: (command) => ({
    expire: command(z.string(), ({ seats }, seat) => {
      seats.delete(seat);
    }),
  }),

  commands: (command) => ({
    hold: command(Claim, ({ seats }, { seat, user }, context) => {
      if (seats.has(seat)) throw new Refusal('TAKEN', { seat });
      const price = seat.startsWith('A') ? 80 : 50;
      seats.set(seat, { user, sold: false, price });
      // The timer takes the seat as its id, so that `buy` can cancel it.
      context.after(HOLD_MILLIS, 'expire', seat, { id: seat });
      return { held: seat };
    }),

    buy: command(Claim, ({ seats }, { seat, user }, context) => {
      const reservation = seats.get(seat);
      if (reservation?.user !== user || reservation.sold) throw new Refusal('NOT_HELD', { seat });
      reservation.sold = true;
      context.cancel(seat);
      return { sold: seat };
    }),
  }),

  queries: (query) => ({
    view: query(({ seats }) => Object.fromEntries(seats)),
  }),
});
