/**
 * `npm run bench -- follow`: how long after its writer has the answer a follower of a quiet log has a record, at each of
 * five workers. The leader sends the log to three others; the last reads it from a scribe. Writer and follower share this
 * process and its clock, but no connection. A negative delay means that the follower was first.
 */
import { pause } from '../src/base/clock.ts';
import { Client } from '../src/client/client.ts';
import { NamedLogs } from '../src/logs/client/named-logs.ts';
import { Cluster } from '../src/tools/cluster/cluster.ts';

const WARM_UP = 100;
const SAMPLES = 100;
/** Long enough for every thread to fall asleep. */
const QUIET_MILLIS = 10;
const RECORD = Buffer.alloc(256);

async function delaysAt(id: string, address: string, writer: NamedLogs): Promise<number[]> {
  // A client leaves a worker only if that refuses it, and every worker serves reads.
  await using client = await Client.connect({ workers: [address], discover: false });
  const follow = new NamedLogs(client).log(address).follow();
  const log = writer.log(address);
  const delays: number[] = [];
  for (let round = 0; round < WARM_UP + SAMPLES; round++) {
    const received = follow.next().then(() => performance.now());
    if (round >= WARM_UP) await pause(QUIET_MILLIS);
    await log.append(RECORD);
    const answeredAt = performance.now();
    delays.push((await received) - answeredAt);
  }
  if ((await client.status()).workerId !== id) throw new Error(`the follower has left ${id}`);
  return delays.slice(WARM_UP).sort((one, other) => one - other);
}

await Cluster.with({ workers: 5, machine: 'scriptorium/logs' }, async (cluster) => {
  const leader = await cluster.leader();
  await using client = await Client.connect({ workers: [leader.address] });
  const writer = new NamedLogs(client);
  for (const { id, address } of cluster.workers) {
    const delays = await delaysAt(id, address, writer);
    const at = (share: number): string => `${delays[Math.floor(share * SAMPLES)]?.toFixed(2)} ms`;
    console.log(`${id} (${id === leader.id ? 'leader' : 'learner'}): median ${at(0.5)}, p90 ${at(0.9)}`);
  }
});
