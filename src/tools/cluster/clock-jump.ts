/**
 * Lets a test shift a server's wall clock. Node loads this module with `--import`, before the server's program.
 *
 * SIGUSR2 moves `Date.now` an hour ahead, and the next SIGUSR2 moves it back. If the module's URL has the query
 * `?shared=FILE`, the number of milliseconds in that file is added to `Date.now` as well. Many servers can share the
 * file, so that their clocks move together and keep the shift after a restart.
 */
import { readFileSync, watchFile } from 'node:fs';
import { isMainThread } from 'node:worker_threads';

const HOUR_MILLIS = 3_600_000;
const WATCH_MILLIS = 100;

if (isMainThread && process.send !== undefined) {
  const realNow = Date.now;
  const ahead = { own: 0, shared: 0 };
  Date.now = () => realNow() + ahead.own + ahead.shared;
  process.on('SIGUSR2', () => {
    ahead.own = ahead.own === 0 ? HOUR_MILLIS : 0;
  });
  const file = new URL(import.meta.url).searchParams.get('shared');
  if (file !== null) {
    const read = (): void => {
      ahead.shared = Number(readFileSync(file, 'utf8'));
    };
    watchFile(file, { persistent: false, interval: WATCH_MILLIS }, read);
    read();
  }
}
