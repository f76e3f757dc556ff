import assert from 'node:assert/strict';
import { Redis } from 'ioredis';
import Redlock from 'redlock';

const HOUR_MILLIS = 3_600_000;

export default async function start({ host, port }) {
  const redlock = new Redlock([new Redis({ host, port }).on('error', () => {})], { retryCount: 0 });
  redlock.on('clientError', () => {});
  await redlock.lock('locks:held', HOUR_MILLIS);
  return {
    async step(number) {
      await assert.rejects(redlock.lock('locks:held', HOUR_MILLIS), { name: 'LockError' });
      const lock = await redlock.lock(`locks:account:${number}`, 1000);
      await lock.unlock();
    },
  };
}
