/** Receives the events of box-office.ts. */

import { defineMachine } from 'scriptorium/machine';
import { z } from 'zod';

export default defineMachine({
  name: 'till',
  state: () => ({ charges: [] as { tenant: string; seat: string }[] }),
  commands: (command) => ({
    charge: command(z.object({ tenant: z.string(), seat: z.string().min(1) }), ({ charges }, sale) => {
      charges.push(sale);
    }),
  }),
  queries: (query) => ({
    seats: query(z.string(), ({ charges }, tenant) =>
      charges.filter((it) => it.tenant === tenant).map((it) => it.seat),
    ),
  }),
});
