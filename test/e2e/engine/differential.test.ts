/** The differential test in small. `npm run e2e -- redis-differential` runs it in large, and on other servers. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { CONTROLS } from './differential/controls.ts';
import { runDifferential } from './differential/run.ts';
import { NEEDS_REDIS, REDIS_SERVER } from './servers.ts';

const run = { program: REDIS_SERVER, seed: 1 };

test('random commands that are replayed late give the same contents', NEEDS_REDIS, async () => {
  assert.deepEqual((await runDifferential({ ...run, count: 4000 })).differences, []);
});

for (const without of ['sort', 'consumers'] as const) {
  test(`the contents differ only without the guard for ${without}`, NEEDS_REDIS, async () => {
    const [guarded, unguarded] = await Promise.all([
      runDifferential({ ...run, ...CONTROLS[without] }),
      runDifferential({ ...run, ...CONTROLS[without], without }),
    ]);
    assert.deepEqual(guarded.differences, []);
    assert.notDeepEqual(unguarded.differences, []);
  });
}
