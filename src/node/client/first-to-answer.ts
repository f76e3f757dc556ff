/** Dials addresses a few milliseconds apart and uses the first that answers. So a server that hangs costs no time. */
import { setStallAwareTimeout, systemClock } from '../../base/clock.ts';
import { DIAL_MILLIS } from '../../net/rpc/connection.ts';

const HEAD_START_MILLIS = 10;

export interface Timeouts {
  /** Milliseconds to wait for the first address before trying the second as well; default 10. */
  readonly headStartMillis?: number;
  /** Milliseconds after which an attempt to connect is given up; default 10000. */
  readonly dialMillis?: number;
}

/** Resolves with the first connection that opens, and passes later ones to `late`. Rejects if all attempts fail. */
export function firstToAnswer<T>(
  addresses: readonly string[],
  open: (address: string, signal: AbortSignal) => Promise<T>,
  late: (connection: T) => void,
  { headStartMillis = HEAD_START_MILLIS, dialMillis = DIAL_MILLIS }: Timeouts = {},
): Promise<T> {
  return new Promise((resolve, reject) => {
    let dialled = 0;
    let failed = 0;
    let over = false;
    let cancelNext = (): void => {};

    const finish = (settle: () => void): void => {
      over = true;
      cancelNext();
      settle();
    };
    const dialNext = (): void => {
      cancelNext();
      const address = addresses[dialled];
      if (over || address === undefined) return;
      const controller = new AbortController();
      dialled += 1;
      const cancelDial = setStallAwareTimeout(systemClock, dialMillis, () => controller.abort());
      cancelNext = setStallAwareTimeout(systemClock, dialled === 1 ? headStartMillis : HEAD_START_MILLIS, dialNext);
      open(address, controller.signal).then(
        (connection) => {
          cancelDial();
          if (over) return late(connection);
          finish(() => resolve(connection));
        },
        (error: unknown) => {
          cancelDial();
          if (over) return;
          failed += 1;
          if (failed === addresses.length) finish(() => reject(error));
          else dialNext();
        },
      );
    };
    dialNext();
  });
}
