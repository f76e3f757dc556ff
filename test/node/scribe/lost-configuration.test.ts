/** One scribe of three is gone, and another cannot read who the members are. No leader can be elected without its vote. */

import assert from 'node:assert/strict';
import { describe, test } from 'node:test';
import { until } from '../../../src/tools/cluster/until.ts';
import { createRig } from '../../harness/cluster.ts';
import { damage } from '../../storage/objects.ts';

/** A proven snapshot has its manifest in two labels, each written twice. */
const LABELS = 4;
const CALL_OPTIONS = { deadlineMillis: 60_000 };

describe('a scribe that has lost its configuration', { concurrency: true }, () => {
  for (const place of ['log', 'manifest'])
    test(`R29: gets the ${place} from a peer without a leader, and then elects one`, async (context) => {
      const rig = await createRig(context, { scribes: 3 });
      const machine = { module: new URL('../machine/machines/list.js', import.meta.url) };
      const startWorker = () => rig.startWorker('w', { machine });
      await rig.format();
      const [hurt] = await Promise.all([rig.startScribe(0), rig.startScribe(1)]);
      const first = await startWorker();
      await first.propose(Buffer.from('one'), CALL_OPTIONS);
      if (place === 'manifest') {
        await first.takeSnapshot({ compact: true });
        await until('the log to be dropped', () => hurt.status().logStart.index > 0 || undefined);
      }
      await first.propose(Buffer.from('two'), CALL_OPTIONS);
      await first.stop();
      await hurt.stop();

      damage(rig.pathOf('s0'), Buffer.from(rig.contacts.scribes[2]!), place === 'manifest' ? LABELS : 1);
      const again = await rig.startScribe(0);
      assert.equal(again.status().state, 'unsure');
      const { result } = await (await startWorker()).propose(Buffer.from('three'), CALL_OPTIONS);
      assert.deepEqual([Buffer.from(result).toString(), again.status().state], ['3', 'ok']);
    });
});
