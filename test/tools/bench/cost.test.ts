/**
 * Tests what a write costs on a real cluster. The costs are counted, not timed, so that a slow machine cannot fail the
 * tests. If a change is worth a higher cost, say so in its commit and raise the bound.
 */
import assert from 'node:assert/strict';
import { spawnSync } from 'node:child_process';
import { join } from 'node:path';
import { describe, it } from 'node:test';
import { fileURLToPath } from 'node:url';
import { inspectDirectory } from '../../../src/journal.ts';
import { COUNTER } from '../../../src/tools/bench/target-cluster.ts';
import { runCommand } from '../../../src/tools/cluster/command.ts';
import { appendWorkload } from '../../../src/tools/load/workload.ts';
import { missing } from '../../harness/missing.ts';
import type { Count } from './cost-main.ts';
import { startEmbeddedCluster } from './embedded-cluster.ts';

/**
 * The heap allocation for each call on the leader's main thread, with 1,000 calls in flight. It covers the call's
 * promise, its result of eight bytes and its share of the batch. It does not cover the caller's `await`, the state
 * machine's thread or the bytes inside buffers.
 */
const MAX_ALLOCATED_BYTES = 500;

/**
 * The system calls of all threads of the leader and three scribes, for each of a series of writes. Calls that only wait
 * or wake are left out, because their number depends on the machine's load: 11 on a quiet machine. Measured: 17.
 */
const MAX_SYSTEM_CALLS = 18;
/** The system calls of one scribe: it waits, receives, writes and answers, and waits again if its disk is slow. */
const MAX_SCRIBE_CALLS = 5;

const SEAL_BYTES = 24;

async function count(what: string): Promise<Count & { readonly stdout: string }> {
  const program = fileURLToPath(new URL('cost-main.js', import.meta.url));
  // The memory reducer starts full collections by the clock, whatever was allocated.
  const flags = ['--no-memory-reducer', '--expose-gc'];
  const { code, stdout, stderr } = await runCommand(process.execPath, ...flags, program, what);
  assert.equal(code, 0, stderr);
  return { ...(JSON.parse(stderr) as Count), stdout };
}

/** Returns why system calls cannot be counted, or false. A container may forbid tracing, also in CI. */
function cannotTrace(): string | false {
  const { status, error } = spawnSync('perf', ['stat', '-e', 'raw_syscalls:sys_enter', 'true']);
  if (error !== undefined) return missing('perf');
  return status !== 0 && "perf may not read the kernel's tracepoints here";
}

describe('the cost of a write', { timeout: 600_000 }, () => {
  it(`allocates at most ${MAX_ALLOCATED_BYTES} bytes in the leader`, async () => {
    const { total, parts } = await count('bytes');
    assert.ok(total > 0 && total <= MAX_ALLOCATED_BYTES, `${total.toFixed(0)} bytes: ${parts.join(', ')}`);
  });

  it('causes no full collection in any thread of the leader in a million calls after the warm-up', async () => {
    const lines = (await count('collections')).stdout.split('\n');
    assert.ok(
      lines.some((line) => line.includes('Scavenge')),
      'V8 reported no collection at all',
    );
    assert.deepEqual(
      lines.filter((line) => /Mark-(Compact|sweep)/.test(line)),
      [],
    );
  });

  it(`takes at most ${MAX_SYSTEM_CALLS} system calls, besides waits, and no JavaScript of a scribe`, {
    skip: cannotTrace(),
  }, async () => {
    const { total, parts, scribe } = await count('system-calls');
    assert.ok(total <= MAX_SYSTEM_CALLS, `${total} calls: ${parts.join(', ')}`);
    assert.ok(scribe!.total <= MAX_SCRIBE_CALLS, `${scribe!.total} calls of a scribe: ${parts.join(', ')}`);
    // An event loop that has run makes a system call to wait again.
    assert.equal(scribe!.eventLoop, 0, parts.join(', '));
  });

  it('takes one block of the disk when it comes alone', async (context) => {
    // With more scribes, a slow one could fall behind and store several writes at once.
    const cluster = await startEmbeddedCluster({ machine: COUNTER, scribes: 1 });
    context.after(() => cluster.close());
    const command = appendWorkload(256);
    for (let sequence = 0; sequence < 1000; sequence++) await cluster.service.propose(command(sequence));
    const { blocks } = await inspectDirectory(join(cluster.directory as string, 'a'), 500);
    const larger = blocks.filter(({ blockBytes }) => blockBytes > 4096);
    assert.deepEqual(larger, []);
    // After a pause of some milliseconds, the journal writes a seal, which records that earlier blocks are durable.
    // Seals are allowed here. But the commit index travels with the next command, and must not take its own block.
    const empty = blocks.filter(({ contentBytes }) => contentBytes > SEAL_BYTES && contentBytes < command(0).length);
    assert.ok(empty.length <= blocks.length / 10, `${empty.length} of ${blocks.length} blocks hold no command`);
  });
});
