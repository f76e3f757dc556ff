/**
 * `npm run bench -- follow [BYTES]` measures the time from the acknowledgement of an append until a client that follows
 * the otherwise idle named log receives the record. A negative delay means that the following client was first.
 *
 * The delay is measured at each of five workers. The leader replicates to three learners, and the fourth receives only
 * committed entries. Both clients share this process and its clock, but no connection.
 */

import { NamedLogs } from '../src/apps/logs/client/named-logs.ts';
import { pause } from '../src/base/clock.ts';
import { Client } from '../src/node/client/client.ts';
import { Cluster } from '../src/tools/cluster/cluster.ts';

/** A phase ends after `rounds` or after `millis`, whichever comes first. On a busy machine a round takes 50 ms. */
const WARM_UP = { rounds: 100, millis: 1000, quietMillis: 0 };
/** The pause before each append, `quietMillis`, is long enough for every thread to fall asleep. */
const SAMPLING = { rounds: 100, millis: 2500, quietMillis: 10 };
const DEADLINE_MILLIS = 60_000;
const RECORD = Buffer.alloc(Number(process.argv[2] ?? 256));

async function delaysAt(id: string, address: string, writer: NamedLogs): Promise<number[]> {
  // The client stays at this worker. A client moves only when it is refused, and every worker serves reads.
  await using client = await Client.connect({ workers: [address], discover: false });
  const follow = new NamedLogs(client).log(address).follow();
  const log = writer.log(address);
  const measure = async ({ rounds, millis, quietMillis }: typeof SAMPLING): Promise<number[]> => {
    const delays: number[] = [];
    for (const end = performance.now() + millis; delays.length < rounds && performance.now() < end; ) {
      const received = follow.next().then(() => performance.now());
      if (quietMillis > 0) await pause(quietMillis);
      await log.append(RECORD);
      const answeredAt = performance.now();
      delays.push((await received) - answeredAt);
    }
    return delays;
  };
  await measure(WARM_UP);
  const delays = await measure(SAMPLING);
  if ((await client.status()).workerId !== id) throw new Error(`the follower has left ${id}`);
  return delays.sort((one, other) => one - other);
}

await Cluster.with({ workers: 5, machine: 'scriptorium/logs' }, async (cluster) => {
  const leader = await cluster.leader();
  await using client = await Client.connect({ workers: [leader.address] });
  const writer = new NamedLogs(client, { deadlineMillis: DEADLINE_MILLIS });
  for (const { id, address } of cluster.workers) {
    const delays = await delaysAt(id, address, writer);
    const at = (share: number): string => `${delays[Math.floor(share * delays.length)]?.toFixed(2)} ms`;
    const role = id === leader.id ? 'leader' : 'learner';
    console.log(`${id} (${role}): median ${at(0.5)}, p90 ${at(0.9)}, of ${delays.length} records`);
  }
});
