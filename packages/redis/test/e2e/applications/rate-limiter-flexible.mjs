import assert from 'node:assert/strict';
import { Redis } from 'ioredis';
import { RateLimiterRedis } from 'rate-limiter-flexible';

export default async function start({ host, port }) {
  const storeClient = new Redis({ host, port }).on('error', () => {});
  const limiter = new RateLimiterRedis({ storeClient, points: 1_000_000, duration: 3600 });
  let consumed = 0;
  return {
    async step() {
      const { consumedPoints } = await limiter.consume('192.0.2.1', 2);
      assert.ok(consumedPoints >= consumed + 2, `${consumedPoints} points are consumed, after ${consumed}`);
      consumed = consumedPoints;
    },
  };
}
