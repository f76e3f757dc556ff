/** Tests `compareLogs` on real scribes with prepared logs, some of which have dropped their start. */

import assert from 'node:assert/strict';
import { type TestContext, test } from 'node:test';
import { ORIGIN } from '../../../src/core/types.ts';
import { ScribeLog } from '../../../src/node/scribe/log.ts';
import { compareLogs } from '../../../src/ops/operator/control/compare-logs.ts';
import type { ClusterFile } from '../../../src/ops/operator/files/cluster-file.ts';
import { createRig } from '../../harness/cluster.ts';
import { makeBatch, TestJournal } from '../../storage/temporary.ts';
import { coverStart, sourceOf } from './snapshot-sources.ts';

const LAST = 9;

interface Shape {
  /** Index of the last entry. */
  readonly last: number;
  /** Term of the entries from `since` on; those before have term 2. */
  readonly term?: number;
  readonly since?: number;
  /** Last entry that a snapshot covers, and that was dropped. */
  readonly dropped?: number;
}

/** Starts a scribe for each shape. Each scribe knows that all of its entries are committed. */
async function startScribes(context: TestContext, shapes: readonly Shape[]) {
  const rig = await createRig(context, { scribes: shapes.length });
  await rig.format();
  for (const [at, { last, term = 2, since = 2, dropped }] of shapes.entries()) {
    const directory = rig.pathOf(`s${at}`);
    const { journal } = await TestJournal.open(directory);
    const termOf = (index: number): number => (index < since ? 2 : term);
    for (let index = 2; index <= last; index++) journal.append(makeBatch({ term: termOf(index), firstIndex: index }));
    journal.saveCommitHint(0, { index: last, term: termOf(last) });
    await journal.close();
    if (dropped !== undefined) await coverStart(directory, sourceOf({ id: { index: dropped, term: termOf(dropped) } }));
    await rig.startScribe(at);
  }
  return rig;
}

async function compared({ clusterId, scribes }: ClusterFile) {
  const { droppedIndex, sound, ...found } = await compareLogs({ clusterId }, { scribes });
  return { droppedIndex, sound, scribes: found.scribes.map(({ state, through }) => [state, through]) };
}

test('logs are compared from their latest start, and classified as equal, behind or differing', async (context) => {
  const contradicting = { last: LAST, term: 3, since: 5 };
  const { file } = await startScribes(context, [
    { last: LAST },
    { last: LAST, dropped: 5 },
    { last: 4 },
    contradicting,
    { ...contradicting, dropped: 5 },
  ]);
  const consistent = await compared({ ...file, scribes: file.scribes.slice(0, 3) });
  const scribes = [
    ['equal', LAST],
    ['equal', LAST],
    ['behind', consistent.scribes[2]?.[1] === 5 ? 5 : 0], // it may have fetched the snapshot by now
  ];
  assert.deepEqual(consistent, { droppedIndex: 5, sound: true, scribes });
  const { sound, scribes: all } = await compared(file);
  assert.deepEqual([sound, all[3]?.[0], all[4]?.[0]], [false, 'differs', 'differs']);
});

test('the comparison retries a limited number of times when a scribe drops entries meanwhile', async (context) => {
  const { file } = await startScribes(context, [{ last: LAST, dropped: 5 }]);
  const { status } = ScribeLog.prototype;
  let early = 1;
  // Reports the status that the scribe had before it dropped the start of its log.
  context.mock.method(ScribeLog.prototype, 'status', function (this: ScribeLog) {
    return { ...status.call(this), ...(early-- > 0 ? { logStart: ORIGIN } : {}) };
  });
  assert.deepEqual(await compared(file), { droppedIndex: 5, sound: true, scribes: [['equal', LAST]] });
  early = Number.POSITIVE_INFINITY;
  await assert.rejects(compared(file), { code: 'RANGE_GONE' });
});
