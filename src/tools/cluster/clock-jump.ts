/**
 * Loaded into a server's process before its program: with each signal its wall clock jumps an hour ahead, or back again. With
 * `?shared=FILE` it is also ahead by the milliseconds in that file, which steps the clocks of many servers, and outlasts their restarts.
 */
import { readFileSync, watchFile } from 'node:fs';
import { isMainThread } from 'node:worker_threads';

const HOUR_MILLIS = 3_600_000;
const WATCH_MILLIS = 100;

if (isMainThread && process.send !== undefined) {
  const truth = Date.now;
  const ahead = { own: 0, shared: 0 };
  Date.now = () => truth() + ahead.own + ahead.shared;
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
