/** Waits until a server's listening addresses exist. At boot, a server may start before DHCP or DNS is ready. */
import { createServer } from 'node:net';
import { type Clock, systemClock } from '../base/clock.ts';
import { isScriptoriumError } from '../base/errors.ts';
import type { Logger } from '../base/log.ts';
import { splitAddress } from './address.ts';
import { listen } from './listen.ts';

/** The wait is limited, so that a misspelt address makes the process exit and the operator notices. */
export const WAIT_MILLIS = 60_000;
/** Polling is needed, because Node has no event for a new network address or host name. */
const RETRY_MILLIS = 250;

/**
 * Tries to listen on the host of `address`. Returns the error if this machine does not have that address yet. Returns
 * null if listening succeeds, or fails for any other reason.
 */
async function whyUnavailable(address: string): Promise<Error | null> {
  const server = createServer();
  try {
    await listen(server, splitAddress(address).host, 0);
    server.close();
    return null;
  } catch (error) {
    return isScriptoriumError(error) && error.code === 'ADDRESS_UNAVAILABLE' ? (error.cause as Error) : null;
  }
}

/**
 * Resolves when this machine has all `addresses`, or after a minute. It never rejects: the caller's own attempt to
 * listen reports what is wrong.
 */
export async function waitForAddresses(
  addresses: readonly (string | undefined)[],
  log: Logger,
  clock: Pick<Clock, 'now' | 'setTimer'> = systemClock,
): Promise<void> {
  const deadline = clock.now() + WAIT_MILLIS;
  for (const address of addresses) {
    const why = address === undefined ? null : await whyUnavailable(address);
    if (address === undefined || why === null) continue;
    log.warn({ address, reason: why.message }, 'this machine has no such address yet; waiting up to a minute for it');
    do {
      if (clock.now() >= deadline) return;
      await new Promise<void>((resolve) => clock.setTimer(RETRY_MILLIS, resolve));
    } while ((await whyUnavailable(address)) !== null);
  }
}
