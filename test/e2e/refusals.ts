/**
 * Helpers that check how calls, commands and workers refuse. A refused command prints one line with the error code on
 * standard error, exits with a documented code, and shows no stack trace.
 */
import assert from 'node:assert/strict';
import { readdirSync, statSync } from 'node:fs';
import { join } from 'node:path';
import { isScriptoriumError } from '../../src/base/errors.ts';
import { workerStatus } from '../../src/net/rpc/status-queries.ts';
import type { Cluster } from '../../src/tools/cluster/cluster.ts';
import { until } from '../../src/tools/cluster/until.ts';
import { runAnywhere } from '../cli/in-process.ts';

/** Runs `scriptorium ARGS`. It must exit with `exit`, and print `scriptorium: CODE: …` that matches `reason`. */
export async function assertRefused(
  args: readonly string[],
  expected: { readonly exit: number; readonly code: string; readonly reason: RegExp },
): Promise<void> {
  const { code, stdout, stderr } = await runAnywhere(...args);
  const said = `${args.join(' ')} ended with ${code} and said: ${stdout}${stderr}`;
  assert.equal(code, expected.exit, said);
  const lines = stderr.trimEnd().split('\n');
  // Before the error, a server may log JSON lines, and a command that takes long shows its progress.
  assert.ok(
    lines.slice(0, -1).every((line) => line.startsWith('{') || /: \d+ s so far$/.test(line)),
    said,
  );
  assert.ok(lines.at(-1)?.startsWith(`scriptorium: ${expected.code}: `), said);
  assert.match(lines.at(-1)!.replace(/ \(see \S+\)$/, ''), expected.reason, said);
}

/** Lists the name, size and time of each file but the lock file, to check that a refusal has changed nothing. */
export function snapshot(directory: string): readonly string[] {
  return readdirSync(directory)
    .filter((name) => name !== 'LOCK')
    .map((name) => {
      const { size, mtimeMs } = statSync(join(directory, name));
      return `${name} ${size} ${mtimeMs}`;
    });
}

/** Resolves with `done` if the call succeeds, or else with the outcome that its error reports. */
export async function ending(call: Promise<unknown>): Promise<string> {
  try {
    await call;
    return 'done';
  } catch (error) {
    if (!isScriptoriumError(error)) throw error;
    return error.outcome;
  }
}

/** Waits until all workers have stopped before the same poison entry. Resolves with the index of that entry. */
export const whereAllStopped = (cluster: Cluster): Promise<number> =>
  until('all workers have stopped before one entry', async () => {
    const statuses = await Promise.all(cluster.workers.map(({ address }) => workerStatus(address)));
    const named = statuses.map((status) => /past the entry at index (\d+)/.exec(status?.notReady ?? '')?.[1]);
    return named[0] !== undefined && named.every((one) => one === named[0]) ? Number(named[0]) : undefined;
  });
