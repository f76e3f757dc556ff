/** Tests on a real cluster that an operator's commands work while applications hold all the links that they may. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { Client } from '../../../src/index.ts';
import { descriptorLimit, reserveDescriptors } from '../../../src/net/descriptor-budget.ts';
import { completeMembershipChange, findLeader } from '../../../src/ops/operator/control/members.ts';
import { until } from '../../../src/tools/cluster/until.ts';
import { startRig } from '../../harness/cluster.ts';

const machine = {
  module: new URL('../../node/machine/machines/recorder.js', import.meta.url),
  settings: { prefix: '#' },
};

test('N12: members can be changed while idle clients fill the port of the leader', async (context) => {
  const rig = await startRig(context, { scribes: 3 });
  reserveDescriptors(descriptorLimit() - 72); // 32 links, of which 28 are for clients
  context.after(() => reserveDescriptors(null));
  const worker = await rig.startWorker('w', { machine });
  await worker.propose(Buffer.from('a'), { deadlineMillis: 60_000 });
  let served = 0;
  for (let count = 0; count < 29; count++) {
    const client = await Client.connect({ workers: [worker.address] });
    context.after(() => client.close());
    const ready = client.ready({ deadlineMillis: 60_000 }).then(() => served++);
    await (count < 28 ? ready : void ready.catch(() => {}));
  }
  await until('a refused client', async () => worker.status().links?.refusals || undefined);
  const contacts = { ...rig.contacts, workers: [] };
  const leader = await findLeader(contacts);
  const change = { kind: 'remove', scribeId: rig.file.scribes[0]!.scribeId } as const;
  const { status } = await completeMembershipChange(contacts, { leader, change, deadlineMillis: 60_000 });
  assert.deepEqual([status.configuration.scribes.length, served], [2, 28]);
});
