/**
 * Tests late writes. A process that is killed on a slow disk leaves writes that the kernel has already accepted. They
 * could land after the next process has recovered the log and acknowledged new entries. Each round kills a writer whose
 * I/O is throttled by a control group, and at once continues in this process, which is not throttled.
 */

import assert from 'node:assert/strict';
import { execFileSync, spawn } from 'node:child_process';
import { once } from 'node:events';
import { readdirSync } from 'node:fs';
import { join } from 'node:path';
import { createInterface } from 'node:readline';
import { test } from 'node:test';
import { DurableLog } from '../../src/journal.ts';
import { scratchDirectory } from '../../src/tools/cluster/scratch.ts';
import { ControlGroup } from '../harness/control-group.ts';
import { LoopDisk, noLoopDisks } from '../harness/loop-disk.ts';
import { SEGMENT_BYTES } from './temporary.ts';

const ROUNDS = 10;
const DISK_MEBIBYTES = 256;
/** A few blocks in flight take a quarter of a second. */
const BYTES_PER_SECOND = 16 * 1024 * 1024;
const ACKNOWLEDGED_BEFORE_KILL = 20;
const APPENDED_AFTERWARDS = 60;
const KEPT = 100;

/** The first bytes of each acknowledged entry, by index. */
type Acknowledged = Map<number, string>;

/** Starts late-writer.ts in the throttled control group, and kills it while it appends. */
async function killWriter(directory: string, limit: ControlGroup, acknowledged: Acknowledged): Promise<void> {
  const join = 'echo $$ > "$0" && exec "$@"';
  const program = `${import.meta.dirname}/late-writer.js`;
  const writer = spawn('sh', ['-c', join, limit.processes, process.execPath, program, directory], {
    stdio: ['ignore', 'pipe', 'inherit'],
  });
  const exited = once(writer, 'exit');
  let count = 0;
  for await (const line of createInterface({ input: writer.stdout })) {
    const [index, name] = line.split(' ') as [string, string];
    acknowledged.set(Number(index), name);
    count += 1;
    if (count === ACKNOWLEDGED_BEFORE_KILL) writer.kill('SIGKILL');
  }
  await exited;
  assert.equal(writer.signalCode, 'SIGKILL', 'the writer was refused its directory');
}

async function check(log: DurableLog, acknowledged: Acknowledged): Promise<void> {
  for (const index of acknowledged.keys()) if (index < log.firstIndex) acknowledged.delete(index);
  let found = 0;
  for await (const { index, bytes } of log.read({ from: log.firstIndex })) {
    const name = acknowledged.get(index);
    if (name === undefined) continue;
    assert.equal(Buffer.from(bytes.subarray(0, 8)).toString('hex'), name, `entry ${index} is another one`);
    found += 1;
  }
  assert.equal(found, acknowledged.size, 'acknowledged entries are gone');
}

/**
 * Waits until no direct write to the directory's files is in flight. Even a redundant fallocate waits for those writes.
 */
function settle(directory: string): void {
  for (const name of readdirSync(directory).filter((file) => /\.(log|seg|tmp)$/.test(file)))
    execFileSync('fallocate', ['--keep-size', '--length', String(SEGMENT_BYTES), join(directory, name)]);
}

test(`S38 S42: late writes of a killed process never overwrite entries of the next process (${ROUNDS} rounds)`, {
  skip: noLoopDisks(),
}, async (context) => {
  const scratch = scratchDirectory();
  const disk = LoopDisk.create(join(scratch.path, 'disk'), DISK_MEBIBYTES);
  context.after(() => {
    disk.remove();
    scratch.remove();
  });
  const limit = ControlGroup.forWrites(disk.path, BYTES_PER_SECOND);
  if (typeof limit === 'string') return context.skip(limit);
  context.after(() => limit.remove());
  const directory = join(disk.path, 'log');
  const acknowledged: Acknowledged = new Map();
  await (await DurableLog.open({ directory, create: true, segmentBytes: SEGMENT_BYTES })).close();
  for (let round = 0; round < ROUNDS; round += 1) {
    await killWriter(directory, limit, acknowledged);
    const next = await DurableLog.open({ directory });
    await check(next, acknowledged);
    for (let entry = 0; entry < APPENDED_AFTERWARDS; entry += 1) {
      const name = Buffer.alloc(8, round);
      acknowledged.set(await next.append(name), name.toString('hex'));
    }
    await next.close();
    settle(directory);
    const again = await DurableLog.open({ directory });
    await check(again, acknowledged);
    // Truncates the log, so that old segments are reused.
    await again.truncatePrefix(Math.max(again.firstIndex - 1, again.lastIndex - KEPT));
    await again.close();
  }
});
