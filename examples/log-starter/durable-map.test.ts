/** Tests the store on a log with one disk, which has the same interface as the replicated log and starts faster. */
import assert from 'node:assert/strict';
import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { after, test } from 'node:test';
import { DurableLog } from 'scriptorium/journal';
import { DurableMap } from './durable-map.ts';

const folder = await mkdtemp(join(tmpdir(), 'durable-map-'));
after(() => rm(folder, { recursive: true }));

/** Opens the log `name`, and gives `use` a function that makes a copy of the map. Closes the log afterwards. */
async function withLog(
  name: string,
  use: (newCopy: () => DurableMap, log: DurableLog) => Promise<void>,
): Promise<void> {
  // The folder for temporary files may be in memory, where there is no direct I/O.
  const log = await DurableLog.open({ directory: join(folder, name), create: true, allowBuffered: true });
  const following: Promise<void>[] = [];
  try {
    await use(() => {
      const map = new DurableMap(log);
      following.push(map.follow());
      return map;
    }, log);
  } finally {
    await log.close();
    await Promise.all(following);
  }
}

test('every key survives a restart', async () => {
  const keys = Array.from({ length: 2500 }, (_, number) => `key ${number}`);
  await withLog('restart', async (newCopy) => {
    const map = newCopy();
    await Promise.all(keys.map((key) => map.set(key, key.toUpperCase())));
  });
  await withLog('restart', async (newCopy, log) => {
    assert.ok(await log.loadSnapshot(), 'the restart begins with a snapshot');
    const map = newCopy();
    for (const key of keys) assert.equal(await map.get(key), key.toUpperCase());
  });
});

test('a copy sees the writes of another copy, and a former writer is refused', () =>
  withLog('copies', async (newCopy) => {
    const [first, second] = [newCopy(), newCopy()];
    await first.becomeWriter();
    await first.set('tea', '5');
    assert.equal(await second.get('tea'), '5');
    await second.becomeWriter();
    await assert.rejects(first.set('tea', '6'), { code: 'FENCED' });
  }));
