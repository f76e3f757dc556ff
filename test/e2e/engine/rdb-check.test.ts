import assert from 'node:assert/strict';
import { readdirSync } from 'node:fs';
import { test } from 'node:test';
import { connectWhenUp, startServer } from '../../../src/apps/redis/process/server.ts';
import { EMPTY_STATE } from '../../../src/apps/redis/replication/feed.ts';
import { checkedRdb } from '../../../src/apps/redis/replication/snapshot-format.ts';
import { silentLogger } from '../../../src/base/log.ts';
import { NEEDS_REDIS, REDIS_SERVER } from './servers.ts';

test(
  'an RDB that the server cannot load is no snapshot, and the check leaves no file',
  NEEDS_REDIS,
  async (context) => {
    const server = await startServer(REDIS_SERVER, undefined, silentLogger);
    context.after(() => server.stop());
    const control = await connectWhenUp(server);
    context.after(() => control.close());
    const passed = async (rdb: Buffer): Promise<Buffer> => {
      const blocks = (async function* () {
        yield* [rdb.subarray(0, 5), rdb.subarray(5)];
      })();
      const seen: Uint8Array[] = [];
      for await (const block of checkedRdb(blocks, server.directory, control)) seen.push(block);
      return Buffer.concat(seen);
    };
    assert.deepEqual(await passed(EMPTY_STATE), EMPTY_STATE);
    await assert.rejects(passed(EMPTY_STATE.subarray(0, 9)), { code: 'SNAPSHOT_REFUSED', message: /Unexpected EOF/ });
    assert.deepEqual(readdirSync(server.directory).sort(), ['redis.conf', 'redis.sock']);
  },
);
