/** The state machine of bench/shards.ts. The first byte of a command or query says what it does. */
import type { StateMachine } from '../../src/node/machine/contract.ts';

export const COMMAND = { nothing: 1, hold: 2 } as const;
export const QUERY = { instance: 1, hang: 2, crash: 3 } as const;
const HOLD_MILLIS = 1;
export const HANG_MILLIS = 1000;

export default function create(): StateMachine {
  const neverSet = new Int32Array(new SharedArrayBuffer(4));
  const instance = Buffer.from(String(process.hrtime.bigint()));
  return {
    apply(command) {
      // Waiting takes no processor, so a host with few cores can show what many cores would do for a machine that computes.
      if (command[0] === COMMAND.hold) Atomics.wait(neverSet, 0, 0, HOLD_MILLIS);
      return undefined;
    },
    read(query) {
      // The query names the instance that it ends, because a worker refuses a query that has caused a crash before.
      if (query[0] === QUERY.crash && instance.equals(query.subarray(1))) process.exit(1);
      if (query[0] === QUERY.hang) for (const end = performance.now() + HANG_MILLIS; performance.now() < end; );
      return Buffer.from(instance);
    },
  };
}
