/** Loaded into a worker's process before its program: with each signal its wall clock jumps an hour ahead, or back again. */
import { isMainThread } from 'node:worker_threads';

const HOUR_MILLIS = 3_600_000;

if (isMainThread && process.send !== undefined) {
  const truth = Date.now;
  let ahead = 0;
  Date.now = () => truth() + ahead;
  process.on('SIGUSR2', () => {
    ahead = ahead === 0 ? HOUR_MILLIS : 0;
  });
}
