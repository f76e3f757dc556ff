/**
 * Gives a closing link time to send its queued data. That can take a long time on a slow network, so there is no fixed
 * timeout: the link is aborted only when it stops making progress.
 */
import type { Link } from './transport.ts';

const POLL_MILLIS = 1000;

/** Calls `abort` if `link` neither sends nor receives data for a second. The returned function stops the checks. */
export function watchDrain(link: Pick<Link, 'outboxBytes' | 'received'>, abort: () => void): () => void {
  let seen = '';
  const timer = setInterval(() => {
    const now = `${link.outboxBytes} ${link.received}`;
    if (now === seen) abort();
    seen = now;
  }, POLL_MILLIS);
  return () => clearInterval(timer);
}
