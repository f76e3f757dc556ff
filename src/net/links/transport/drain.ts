/** Lets a closing link send its queue. That may take long on a slow network, so only a link that stalls is cut. */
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
