/** Receives the events of box-office.ts. */

import { defineMachine } from 'scriptorium/machine';
import * as v from 'valibot';

export default defineMachine({
  name: 'till',
  state: () => ({ charges: [] as { tenant: string; seat: string }[] }),
  commands: (command) => ({
    charge: command(v.object({ tenant: v.string(), seat: v.pipe(v.string(), v.nonEmpty()) }), ({ charges }, sale) => {
      charges.push(sale);
    }),
  }),
  queries: (query) => ({
    seats: query(v.string(), ({ charges }, tenant) =>
      charges.filter((it) => it.tenant === tenant).map((it) => it.seat),
    ),
  }),
});
