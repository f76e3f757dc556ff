/** Opens what earlier releases have stored (stored.ts), and goes on with it. */
import assert from 'node:assert/strict';
import { execFileSync } from 'node:child_process';
import { readdirSync } from 'node:fs';
import { join } from 'node:path';
import { test } from 'node:test';
import { ABILITY, QUERY } from '../../../src/apps/logs/format/queries.ts';
import { silentLogger } from '../../../src/base/log.ts';
import { ReplicatedLog, type ReplicatedLogOptions } from '../../../src/index.ts';
import { freePorts } from '../../../src/net/free-ports.ts';
import { mustRun } from '../../../src/tools/cluster/command.ts';
import { until } from '../../../src/tools/cluster/until.ts';
import { temporaryDirectory } from '../../harness/temporary.ts';
import { CURSOR, FIRST_INDEX, LAST_INDEX, RELEASES, recordAt } from './stored.ts';

async function assertRecords(log: ReplicatedLog, lastIndex: number): Promise<void> {
  const { firstIndex, cursors } = await log.status();
  assert.deepEqual([firstIndex, cursors], [FIRST_INDEX, new Map([[CURSOR.name, CURSOR.position]])]);
  let next = FIRST_INDEX;
  let millis = 1;
  for await (const { index, bytes, timestampMillis } of log.read()) {
    assert.equal(index, next++);
    assert.ok(recordAt(index).equals(bytes), `record ${index} has changed`);
    assert.ok(timestampMillis >= millis, `record ${index} has lost its time`);
    millis = timestampMillis;
  }
  assert.equal(next - 1, lastIndex);
}

/** Checks the old records, appends until records travel in bodies, and checks all of them after a restart. */
async function goOn(given: ReplicatedLogOptions, storedIndex: number): Promise<void> {
  const options = { ...given, logger: silentLogger };
  let lastIndex = storedIndex;
  {
    await using log = await ReplicatedLog.open(options);
    await assertRecords(log, lastIndex);
    await until('the first body', async () => {
      lastIndex = await log.append(recordAt(lastIndex + 1));
      const [ability] = await log.node.read(Uint8Array.of(QUERY.abilities, ABILITY.hasBodies));
      return ability === ABILITY.hasBodies || undefined;
    });
    for (let left = 150; left > 0; left--) lastIndex = await log.append(recordAt(lastIndex + 1));
  }
  await using log = await ReplicatedLog.open(options);
  await assertRecords(log, lastIndex);
}

for (const file of readdirSync(RELEASES)) {
  const version = file.replace('.tar.gz', '');
  const stored = temporaryDirectory();
  execFileSync('tar', ['-xzf', join(RELEASES, file), '-C', stored, '--no-same-owner']);

  test(`the directory of a node of ${version} opens whole, in place`, () =>
    goOn({ directory: join(stored, 'directory') }, LAST_INDEX.directory));

  for (const kind of ['backup', 'archive'] as const)
    test(`the ${kind} of ${version} is restored whole`, async () => {
      const address = `127.0.0.1:${(await freePorts(1))[0]}`;
      const restored = temporaryDirectory();
      await mustRun(['init', '--from', join(stored, kind), '--dir', restored, '--scribe', `a=${address}`]);
      await goOn({ directory: join(restored, 'a'), address }, LAST_INDEX[kind]);
    });
}
