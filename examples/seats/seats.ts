/** The rules of a seat reservation: a hold lasts a minute, and only the user who holds a seat can buy it. */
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
}

export default defineMachine({
  name: 'seats',

  state: () => ({ seats: new Map<string, Reservation>() }),

  timers: (command) => ({
    expire: command(z.string(), ({ seats }, seat) => {
      seats.delete(seat);
    }),
  }),

  commands: (command) => ({
    hold: command(Claim, ({ seats }, { seat, user }, context) => {
      if (seats.has(seat)) throw new Refusal('TAKEN', { seat });
      seats.set(seat, { user, sold: false });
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
