/**
 * Sends random commands to one Redis server, replays their effects later on another, and compares the contents. The
 * variable REDIS_SERVER names another server program to test.
 */
import assert from 'node:assert/strict';
import { describe, type TestContext, test } from 'node:test';
import { missing } from '../../../../test/harness/missing.ts';
import { rotation } from '../../../../test/harness/rotation.ts';
import type { Guard } from '../../src/exactness/table.ts';
import { type Outcome, type RunOptions, runDifferential } from './differential/run.ts';
import { REDIS_SERVER } from './servers.ts';

type Control = Pick<RunOptions, 'only' | 'count' | 'pauseMillis' | 'scripted'>;

/**
 * For each guard and each refused command, a run that must find a difference without the protection, and none with it.
 * The guard `empty-node` has no such run, because the server would crash without it.
 */
const CONTROLS: Readonly<Record<Exclude<Guard, 'empty-node'> | 'bitfield' | 'vadd' | 'xdelex', Control>> = {
  sort: { only: /^(?:SADD \$set \$m \$m|SORT)/, count: 3000 },
  consumers: { only: /^X(?:GROUP CREATE |READGROUP|CLAIM|AUTOCLAIM|ADD \$stream \$next)/, count: 600, scripted: 0 },
  'field-expiry': { only: /^H/, count: 4000 },
  'idempotent-add': { only: /\$once/, count: 3000, pauseMillis: 2500 },
  trim: { only: /^X(?:ADD \$stream|TRIM)/, count: 4000 },
  bitfield: { only: /^(?:BITFIELD|GETSET)/, count: 300 },
  vadd: { only: /^V|^INCRBYFLOAT/, count: 600 },
  xdelex: { only: /^X(?:GROUP CREATE |READGROUP GROUP \$group \$m _|DEL|ADD \$stream \$next)/, count: 12_000 },
};

/** Fails with the first difference, and the last commands on its keys. */
function assertSame({ differences: [first], history }: Outcome): void {
  if (first === undefined) return;
  const family = /^\d\/(\d+:\w+:)/.exec(first)?.[1];
  assert.fail([first, ...(family === undefined ? [] : history(family).slice(-25))].join('\n').replaceAll('\r\n', ' '));
}

async function compareOn(program: string, context: TestContext): Promise<void> {
  let guards: readonly string[] = [];
  for (const seed of rotation.seeds(rotation.hasCommit ? 1 : 8)) {
    const outcome = await runDifferential({ program, seed, count: 25_000 });
    assertSame(outcome);
    guards = [...outcome.policy.guards, ...outcome.policy.refused.keys()];
  }
  await context.test('the contents are equal when only scripts create consumers', async () =>
    assertSame(await runDifferential({ program, seed: 1, ...CONTROLS.consumers, scripted: 1 })),
  );
  // Which other guards there are depends on the server's version.
  assert.ok(guards.includes('sort'), `${guards}`);
  for (const [without, control] of Object.entries(CONTROLS).filter(([name]) => guards.includes(name)))
    await context.test(`the contents differ only without the guard for ${without}`, async () => {
      const run = { program, seed: 1, ...control };
      const [guarded, unguarded] = await Promise.all([runDifferential(run), runDifferential({ ...run, without })]);
      assertSame(guarded);
      assert.notDeepEqual(unguarded.differences, []);
    });
}

describe('random commands that are replayed late give the same contents', () => {
  for (const program of rotation.shareOf([...new Set([REDIS_SERVER, 'redis-server-8.8', 'valkey-server-9.1'])]))
    test(`on ${program}`, { skip: missing(program) }, (context) => compareOn(program, context));
});
