/** Tests that a run's report is saved in order, and that a full disk does not end the run. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { setImmediate as nextTurn } from 'node:timers/promises';
import { ReportSaver } from '../../../src/tools/stress/report-saver.ts';

test('saves never overlap, and a recent report is replaced only on demand', async (context) => {
  let now = 0;
  context.mock.method(performance, 'now', () => now);
  const steps: string[] = [];
  const saver = new ReportSaver(async (report: string) => {
    steps.push(`begin ${report}`);
    await nextTurn();
    steps.push(`end ${report}`);
  }, assert.fail);
  saver.saveIfDue(() => 'first');
  saver.saveIfDue(() => 'during a save');
  await saver.save(() => 'demanded');
  saver.saveIfDue(() => 'too soon');
  now += 5000;
  saver.saveIfDue(() => 'due');
  await saver.settled();
  assert.deepEqual(steps, ['begin first', 'end first', 'begin demanded', 'end demanded', 'begin due', 'end due']);
});

test('a series of failed saves is noted once, and later saves are still tried', async () => {
  const notes: string[] = [];
  const write = async (hasRoom: boolean): Promise<void> => assert.ok(hasRoom, 'the disk is full');
  const saver = new ReportSaver(write, (text) => notes.push(text));
  for (const hasRoom of [false, false, true, false]) assert.equal(await saver.save(() => hasRoom), hasRoom);
  assert.deepEqual(notes, Array(2).fill('the report was not updated: the disk is full'));
});
