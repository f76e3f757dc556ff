/**
 * Tests `upgrade-code --dry-run` with a real bundler and real threads. The scenario `typedDeploys` covers more mistakes
 * in new code.
 */
import assert from 'node:assert/strict';
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { test } from 'node:test';
import { pathToFileURL } from 'node:url';
import { TYPED_QUERY } from '../../../src/apps/typed/format/calls.ts';
import { type MachineType, machineClient, readState } from '../../../src/machine.ts';
import { runHere } from '../../cli/in-process.ts';
import { writeTree } from '../../harness/temporary.ts';
import { LONG, startCluster } from '../../node/worker/releases.ts';
import { FIRST, SECOND } from './bank-releases.ts';

test('a dry run', async (context) => {
  const home = writeTree({ 'bank.mjs': FIRST });
  const cluster = await startCluster(context);
  const worker = await cluster.start(0, pathToFileURL(join(home, 'bank.mjs')));
  const { commands, queries } = machineClient<MachineType>(worker);
  await assert.rejects(commands.add!({ id: 'nobody' }, LONG), { code: 'COMMAND_FAILED' });
  await commands.open!('ada', LONG);
  await commands.add!({ id: 'ada', cents: 500 }, { ...LONG, idempotencyKey: 'k' });
  const next = join(home, 'next.mjs');
  writeFileSync(next, SECOND.replace('it.balance', 'null'));
  const place = ['--cluster', join(home, 'cluster.json')];
  writeFileSync(place[1]!, JSON.stringify(cluster.file));
  const dryRun = (...flags: string[]) => runHere('upgrade-code', '--dry-run', '--machine', next, ...flags, ...place);
  await context.test('refuses code under which a recent call fails', async () => {
    const refused = await dryRun();
    assert.equal(refused.code, 5, refused.stderr);
    assert.match(
      refused.stdout,
      /^before \(version 1\).*500.*after \(version 2\).*refused: .*fails with the new code: add: .*\(next\.mjs:12\)/s,
    );
  });
  await context.test('shows the state before and after the migration', async () => {
    writeFileSync(next, SECOND);
    const { before, after, refusal } = JSON.parse((await dryRun('--path', 'accounts.ada', '--json')).stdout);
    assert.deepEqual(
      [before.value, after.value, refusal],
      [{ balance: { cents: 500 } }, { money: { cents: 500 } }, null],
    );
  });
  await context.test('leaves the running code and its state unchanged', async () => {
    assert.deepEqual([(await readState(worker, LONG)).version, await queries.cents!('ada', LONG)], [1, 500]);
  });
  await context.test('uses queries that a client cannot send', async () => {
    for (const kind of [TYPED_QUERY.probe, TYPED_QUERY.fit, TYPED_QUERY.definitionSummary])
      await assert.rejects(worker.read(Uint8Array.of(kind)), /only the dry run/);
  });
});
