/** Counts commands. Like a database with an open cursor, it fails a command while a snapshot is in progress. */
import type { StateMachine } from '../../../../src/node/machine/contract.ts';

export default function createCursor(): StateMachine {
  let open = 0;
  let applied = 0;
  return {
    apply() {
      if (open > 0) throw new Error('a cursor is open');
      applied++;
      return undefined;
    },
    read: () => Buffer.from(String(applied)),
    *snapshot() {
      open++;
      try {
        for (;;) yield new Uint8Array(100_000);
      } finally {
        open--;
      }
    },
    restore() {},
  };
}
