/** Tests with a real scribe that a worker that is cut off from the leader stores no snapshot with a skipped entry. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { listSnapshots } from '../../../src/net/rpc/snapshots.ts';
import type { RunningWorker } from '../../../src/node/worker/running-worker.ts';
import { SnapshotStorage } from '../../../src/node/worker/snapshots/storage.ts';
import { encodeSkipBatch } from '../../../src/wire/batch/batch.ts';
import { createRig } from '../../harness/cluster.ts';
import { makeBatch, TestJournal } from '../../storage/temporary.ts';

test('a worker that has not heard of a skip order stores only snapshots from before the entry', async (context) => {
  const rig = await createRig(context, { scribes: 1 });
  await rig.format();
  const { journal } = await TestJournal.open(rig.pathOf('s0'));
  for (const firstIndex of [2, 3, 4]) journal.append(makeBatch({ term: 2, firstIndex }));
  journal.append(encodeSkipBatch({ term: 2, firstIndex: 5, timestampMillis: Date.now() }, 3).bytes);
  journal.saveCommitHint(0, { index: 5, term: 2 });
  await journal.close();
  const { scribes: members } = (await rig.startScribe(0)).status().configuration;
  const configuration = { id: { index: 1, term: 1 }, configuration: { scribes: members } };
  const { clusterId, scribes } = rig.contacts;
  const worker = {
    options: { access: { clusterId }, poison: { skipped: new Set() } },
    members: { voterAddresses: scribes },
    signal: context.signal,
    driver: {
      core: { configuration },
      clusterView: { leader: null },
      applier: { isDiscarded: false },
      tally: { lastOutOfLineEntry: null },
    },
  } as unknown as RunningWorker;
  const snapshotAt = (index: number) =>
    SnapshotStorage.marking(worker, (storage) =>
      storage.store({ id: { index, term: 2 }, timestampMillis: 1, configuration, machine: 'list', code: null }, [
        Buffer.from('state'),
      ]),
    );
  for (const index of [3, 4]) await assert.rejects(snapshotAt(index), { code: 'SNAPSHOT_REFUSED', message: /skipped/ });
  await snapshotAt(2);
  const verified = await listSnapshots({ clusterId }, scribes);
  assert.deepEqual(
    verified.map(({ snapshot }) => snapshot.id.index),
    [2],
  );
});
