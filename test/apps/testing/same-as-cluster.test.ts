/** Makes the same calls on `testMachine` and on a real cluster, and compares every result and error. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import type { MachineClient } from '../../../src/machine.ts';
import { testCluster, testMachine } from '../../../src/testing.ts';
import unruly from './machines/unruly.ts';

/** A compiled file and its source have other names and lines, and a worker knows the line of a write to a built-in. */
const withoutPlace = (message: string): string => message.replace(/ \(unruly\.[jt]s:\d+\)/, '');

async function transcriptOf({ commands, queries, logs }: MachineClient<typeof unruly>): Promise<unknown[]> {
  const calls = [
    () => commands.add(2, { idempotencyKey: 'a' }),
    () => commands.add(2, { idempotencyKey: 'a' }),
    () => commands.add(3, { idempotencyKey: 'a' }),
    () => commands.add(3, { idempotencyKey: 'a', idempotencyScope: 'tenant' }),
    () => commands.add('2' as never),
    () => commands.add(1, { signal: AbortSignal.abort() }),
    () => Reflect.get(commands, 'missing')(),
    () => commands.deposit('ann'),
    () => commands.deposit('constructor'),
    ...(['isEntryTime', 'local', 'clone', 'refuse', 'crash', 'keepClass'] as const).map((name) => commands[name]),
    ...(['id', 'webId', 'uptime', 'later', 'soon', 'sleep'] as const).map((name) => commands[name]),
    ...(['now', 'write', 'unstorable', 'count'] as const).map((name) => queries[name]),
    () => logs.log('notes').append(Buffer.alloc(100_000, 1)),
  ];
  const seen = [];
  for (const call of calls)
    try {
      seen.push(await call());
    } catch (error) {
      const { name, code, outcome, message, data, issues } = error as Error & Record<string, unknown>;
      seen.push({ name, code, outcome, data, issues, message: withoutPlace(message) });
    }
  return seen;
}

test('testMachine gives the results and errors that a cluster gives', { timeout: 120_000 }, async () => {
  await using cluster = await testCluster(unruly);
  assert.deepEqual(await transcriptOf(testMachine(unruly)), await transcriptOf(cluster.client));
});
