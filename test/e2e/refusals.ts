/**
 * How calls, commands and workers refuse. A command prints one line on standard error that begins with the code, has a
 * documented exit code, and shows no stack.
 */
import assert from 'node:assert/strict';
import { readdirSync, statSync } from 'node:fs';
import { join } from 'node:path';
import { isScriptoriumError } from '../../src/base/errors.ts';
import { workerStatus } from '../../src/net/rpc/status-queries.ts';
import type { Cluster } from '../../src/tools/cluster/cluster.ts';
import { scriptorium } from '../../src/tools/cluster/command.ts';
import { until } from '../../src/tools/cluster/until.ts';

/** Runs `scriptorium ARGS` and checks that it is refused with `exit` and a line `scriptorium: CODE: …` matching `reason`. */
export async function assertRefused(
  args: readonly string[],
  expected: { readonly exit: number; readonly code: string; readonly reason: RegExp },
): Promise<void> {
  const { code, stdout, stderr } = await scriptorium(...args);
  const said = `${args.join(' ')} ended with ${code} and said: ${stdout}${stderr}`;
  assert.equal(code, expected.exit, said);
  const lines = stderr.trimEnd().split('\n');
  // A server's log, JSON lines, may stand before it.
  assert.ok(
    lines.slice(0, -1).every((line) => line.startsWith('{')),
    said,
  );
  assert.ok(lines.at(-1)?.startsWith(`scriptorium: ${expected.code}: `), said);
  assert.match(lines.at(-1) ?? '', expected.reason, said);
}

/** Names, sizes and times of all files of a directory: a refusal must leave them as they were. The lock is not data. */
export function snapshot(directory: string): readonly string[] {
  return readdirSync(directory)
    .filter((name) => name !== 'LOCK')
    .map((name) => {
      const { size, mtimeMs } = statSync(join(directory, name));
      return `${name} ${size} ${mtimeMs}`;
    });
}

/** How a call ended: `done`, or the outcome that its error claims. */
export async function ending(call: Promise<unknown>): Promise<string> {
  try {
    await call;
    return 'done';
  } catch (error) {
    if (!isScriptoriumError(error)) throw error;
    return error.outcome;
  }
}

/**
 * Workers that have stopped before a log entry that their state machines cannot apply. Resolves with the index of the
 * entry before which all workers have stopped.
 */
export const whereAllStopped = (cluster: Cluster): Promise<number> =>
  until('all workers have stopped before one entry', async () => {
    const statuses = await Promise.all(cluster.workers.map(({ address }) => workerStatus(address)));
    const named = statuses.map((status) => /past the entry at index (\d+)/.exec(status?.notReady ?? '')?.[1]);
    return named[0] !== undefined && named.every((one) => one === named[0]) ? Number(named[0]) : undefined;
  });
