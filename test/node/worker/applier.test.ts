/** Tests `Applier`, which gives committed batches, code upgrades and queries to a real state machine. */

import assert from 'node:assert/strict';
import { test } from 'node:test';
import type { ScriptoriumError } from '../../../src/base/errors.ts';
import type { Batch } from '../../../src/core/types.ts';
import { namingCommand } from '../../../src/node/machine/code.ts';
import { CodeLibrary } from '../../../src/node/machine/programs/library.ts';
import { Applier } from '../../../src/node/worker/apply/applier.ts';
import { PoisonEntries } from '../../../src/node/worker/apply/poison-entries.ts';
import { encodeBatch, encodeCodeUpgradeBatch } from '../../../src/wire/batch/batch.ts';
import { encodeEntry } from '../../../src/wire/batch/entries.ts';
import { ManualClock } from '../../harness/manual-clock.ts';
import { startHost } from '../machine/hosts.ts';

const RECORDER = new URL('../machine/machines/recorder.js', import.meta.url);

const TIMEOUT = 1_000;

const command = (firstIndex: number, text: string): Batch =>
  encodeBatch({
    kind: 'command',
    term: 1,
    firstIndex,
    timestampMillis: 1,
    count: 1,
    section: encodeEntry(Buffer.from(text)),
  });

const ask = (applier: Applier, index: number, query: string, until: number): Promise<Uint8Array> =>
  new Promise((resolve, reject) => applier.query(index, Buffer.from(query), until, { resolve, reject }));

async function start() {
  const host = await startHost({ module: RECORDER, settings: { prefix: '#' } });
  const clock = new ManualClock();
  let settle: (index: number) => void = () => undefined;
  let fail: (error: unknown) => void = () => undefined;
  const applied = new Promise<number>((resolve, reject) => {
    settle = resolve;
    fail = reject;
  });
  let died: (error: unknown) => void = () => undefined;
  const crash = new Promise<unknown>((resolve) => {
    died = resolve;
  });
  const applier = new Applier(host, clock, 0, new PoisonEntries(), {
    wantsResults: () => true,
    applied: () => settle(applier.applied),
    failed: (error) => {
      applier.stop(error); // as its owner does
      died(error);
      fail(error);
    },
  });
  return { host, clock, applier, applied, crash };
}

test('M12: a flood of reads does not keep a committed batch from being applied', async () => {
  const { applier, applied } = await start();
  const reads: Promise<Uint8Array>[] = [];
  for (let count = 0; count < 1100; count++) {
    reads.push(ask(applier, 0, '?', TIMEOUT));
    await new Promise<void>((resolve) => process.nextTick(resolve)); // each query in a call of its own
  }
  applier.push([command(1, 'x')]);
  assert.equal(await applied, 1);
  await Promise.all(reads);
});

const TALLY = new URL('../../e2e/tally/tally-1.js', import.meta.url);
const TALLIES = await Promise.all(
  [1, 2].map((version) => CodeLibrary.open({ module: new URL(`tally-${version}.js`, TALLY) })),
);
const tally = (version: number) => TALLIES[version - 1]!.own;

for (const isSkipped of [false, true]) {
  test(`M07: a code upgrade ${isSkipped ? 'that is skipped changes no' : 'changes every later'} result`, async () => {
    const host = await startHost({ module: TALLY });
    const poison = new PoisonEntries();
    if (isSkipped) poison.skip(2);
    const answers: string[] = [];
    const applier = await new Promise<Applier>((resolve, reject) => {
      const applied = (batches: readonly Batch[], results: readonly (Uint8Array | null)[]): void => {
        for (const [position, { kind }] of batches.entries())
          if (kind === 'command')
            answers.push(
              Buffer.from(results[position] as Uint8Array)
                .toString('latin1')
                .slice(-3),
            );
        if (started.applied === 3) resolve(started);
      };
      const started = new Applier(host, new ManualClock(), 0, poison, {
        wantsResults: () => true,
        applied,
        failed: reject,
      });
      const place = { term: 1, firstIndex: 2, timestampMillis: 1 };
      started.push([command(1, 'x'), encodeCodeUpgradeBatch(place, { from: tally(1), to: tally(2) }), command(3, 'x')]);
    });
    assert.deepEqual(answers, ['1 1', isSkipped ? '1 2' : '2 2']);
    assert.equal(host.loggedCode?.file ?? null, isSkipped ? null : 'tally-2.js');
    applier.stop(null);
  });
}

test('R33: nothing after a poison entry is applied before a restart, even once the entry is skipped', async () => {
  const host = await startHost({ module: RECORDER, settings: { prefix: '#' } });
  const poison = new PoisonEntries();
  poison.stopBefore(2, 'it dies');
  const failed = (error: unknown): void => assert.fail(String(error));
  const applier = new Applier(host, new ManualClock(), 0, poison, {
    wantsResults: () => false,
    applied: () => undefined,
    failed,
  });
  applier.push([command(1, 'x'), command(2, 'exit')]);
  poison.skip(2);
  applier.discard();
  applier.push([command(3, 'x')]);
  assert.equal(applier.handed, 1);
  applier.stop(null);
});

test('M07: a worker refuses a code upgrade from code that it does not run, or to code that it lacks', async () => {
  const host = await startHost({ module: TALLY });
  const missing = (message: RegExp) => ({ code: 'CODE_MISSING', message });
  const absent = { file: 'tally-9.js', hash: tally(2).hash };
  await assert.rejects(
    host.upgradeCode({ from: tally(2), to: tally(1) }, 7),
    missing(/written for tally-2\.js .*; start/),
  );
  await assert.rejects(
    host.upgradeCode({ from: tally(1), to: absent }, 7),
    missing(/tally-9\.js .* start a worker with that module/),
  );
  const changed = { file: 'tally-2.js', hash: tally(1).hash.replace(/^./, 'x') };
  await assert.rejects(host.upgradeCode({ from: tally(1), to: changed }, 7), missing(/tally-2\.js with the hash x/));
});

test('M07: a worker refuses a log whose first name is that of another state machine', async () => {
  const host = await startHost({ module: TALLY });
  assert.equal(host.isNamed, false);
  await host.upgradeCode(namingCommand('tally'), 2);
  assert.equal(host.isNamed, true);
  await host.upgradeCode(namingCommand('key-value store'), 3); // Only the first name in the log counts.
  await host.stop();

  const wrong = await startHost({ module: TALLY });
  const message = /the log is for the state machine "key-value store", and this worker runs "tally"/;
  await assert.rejects(wrong.upgradeCode(namingCommand('key-value store'), 2), { code: 'CODE_MISSING', message });
  await wrong.stop();
});

test('M12: queries whose answers do not fit in one run are answered in later runs', async () => {
  const { applier } = await start();
  const answers = Array.from({ length: 9 }, () => ask(applier, 0, 'return largest', TIMEOUT));
  for (const { length } of await Promise.all(answers)) assert.equal(length, 4 * 1024 * 1024);
});

test('C11: a query that waits for an index that is never applied fails at its deadline', async () => {
  const { clock, applier, applied } = await start();
  const late = assert.rejects(ask(applier, 9, '?', TIMEOUT), {
    code: 'DEADLINE_EXCEEDED',
    outcome: 'not-executed',
  });
  const patientRead = ask(applier, 1, '?', 10 * TIMEOUT);
  clock.advance(2 * TIMEOUT);
  await late;
  applier.push([command(1, 'x')]);
  await applied;
  assert.equal(Buffer.from(await patientRead).toString(), '1/1/1:x');
  clock.advance(TIMEOUT);
  assert.deepEqual(clock.pending, [], 'nothing is looked through where nothing waits');
});

test('a stopped applier refuses a query at once', async () => {
  const { applier } = await start();
  applier.stop(new Error('over'));
  await assert.rejects(ask(applier, 9, '?', TIMEOUT), { message: 'over' });
});

test('R19 M05: after a query kills the thread, later queries fail instead of reading an empty state', async () => {
  const { applier, applied, crash } = await start();
  applier.push([command(1, 'x')]);
  assert.equal(await applied, 1);
  const dead = { code: 'STATE_MACHINE_FAILED' };
  await assert.rejects(ask(applier, 1, 'exit', TIMEOUT), dead);
  await assert.rejects(ask(applier, 1, '', TIMEOUT), dead);
  assert.equal(((await crash) as ScriptoriumError).code, dead.code);
});

test('the applier keeps its own copy of a recent query, even if the caller reuses the buffer', async () => {
  const { host, applier } = await start();
  const query = Buffer.from('?');
  await new Promise((resolve, reject) => applier.query(0, query, TIMEOUT, { resolve, reject }));
  query.fill(0);
  await host.stop();
  assert.deepEqual(
    applier.recentQueries.map((it) => Buffer.from(it).toString()),
    ['?'],
  );
});
