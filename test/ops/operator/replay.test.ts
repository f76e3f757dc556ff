/** Tests `replay` of a log whose start was dropped, so that the state machines must begin with the snapshot. */

import assert from 'node:assert/strict';
import { join } from 'node:path';
import { test } from 'node:test';
import { pathToFileURL } from 'node:url';
import { encodeCommand } from '../../../src/apps/kv/format.ts';
import { KEY_VALUE_STORE } from '../../../src/apps/kv/machine.ts';
import { MachineHost } from '../../../src/node/machine/host.ts';
import { machineBatch } from '../../../src/node/machine/tasks.ts';
import type { History } from '../../../src/ops/operator/control/history.ts';
import { withClusterHistory, withDirectoryHistory } from '../../../src/ops/operator/control/log-source.ts';
import { replay } from '../../../src/ops/operator/control/replay.ts';
import { decodeBatches, encodeBatch } from '../../../src/wire/batch/batch.ts';
import { EntryWriter } from '../../../src/wire/batch/entries.ts';
import { createRig } from '../../harness/cluster.ts';
import { TestJournal } from '../../storage/temporary.ts';
import { coverStart, sourceOf } from './snapshot-sources.ts';

const MACHINE = KEY_VALUE_STORE;
const WITHOUT_RESTORE = pathToFileURL(join(import.meta.dirname, '../../node/machine/machines/counter.js'));
const INCREMENTS = 6;
const COVERED = 4;

/** One command in each batch, after the first entry. */
const increments = Array.from({ length: INCREMENTS }, (_, at) => {
  const entries = new EntryWriter();
  entries.append(encodeCommand([Buffer.from('incr'), Buffer.from('n')]));
  const { count, section } = entries.take();
  return encodeBatch({ kind: 'command', term: 1, firstIndex: 2 + at, timestampMillis: 1, count, section });
});

/** Returns the snapshot that the state machine makes after the entry at index `COVERED`. */
async function snapshotOf(genesis: Uint8Array) {
  const host = await MachineHost.start(MACHINE);
  try {
    const covered = [...decodeBatches(genesis), ...increments.slice(0, COVERED - 1)];
    await host.apply(covered.map((batch) => machineBatch(batch, false)));
    const blocks: Uint8Array[] = [];
    for await (const block of host.snapshot()) blocks.push(block);
    return sourceOf({ id: { index: COVERED, term: 1 } }, blocks);
  } finally {
    await host.stop();
  }
}

test('M08: replay starts from the snapshot if the log start is gone, for stopped and live scribes', async (context) => {
  const rig = await createRig(context);
  const directory = rig.pathOf('s0');
  await rig.format();
  const { journal } = await TestJournal.open(directory);
  const genesis = await journal.read(0, 1, 1);
  for (const { bytes } of increments) journal.append(bytes);
  journal.saveCommitHint(0, { index: 1 + INCREMENTS, term: 1 });
  await journal.close();

  const both = (history: History) => replay(history, MACHINE, MACHINE);
  const whole = await withDirectoryHistory(directory, false, both);
  assert.deepEqual([whole.restoredIndex, whole.commands, whole.firstDifference], [0, INCREMENTS, null]);

  await coverStart(directory, await snapshotOf(genesis));
  const left = {
    ...whole,
    restoredIndex: COVERED,
    entries: 1 + INCREMENTS - COVERED,
    commands: 1 + INCREMENTS - COVERED,
  };
  assert.deepEqual(await withDirectoryHistory(directory, false, both), left);
  const without = (history: History) => replay(history, { module: WITHOUT_RESTORE }, null);
  await assert.rejects(withDirectoryHistory(directory, false, without), { code: 'SNAPSHOT_REFUSED' });

  const { address } = await rig.startScribe(0);
  assert.deepEqual(await withClusterHistory(rig.file, [address], both), left);
});
