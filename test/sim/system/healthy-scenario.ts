/**
 * A scenario without faults, in which no warning or alarm may appear. An operator who gets false alarms stops
 * listening.
 */
import { demand } from '../violation.ts';
import { ARCHIVE, start } from './archive-scenarios.ts';
import { LogWorkload } from './log-workload.ts';
import { PROGRESS } from './stage.ts';
import type { World } from './world.ts';

const KIBIBYTE = 1024;

export async function healthy(world: World): Promise<void> {
  const { cluster, random } = await start(
    world,
    (it) => {
      const flushing = { flushBytes: 64 * KIBIBYTE, flushMillis: 500 };
      it.workerOptions = { archive: ARCHIVE, machine: it.operator.load('logs.js').NAMED_LOGS, flushing };
    },
    2,
  );
  const workload = new LogWorkload(cluster, random.chance(0.5));
  await workload.write();
  await workload.demandWrites(300 * KIBIBYTE, PROGRESS);
  await cluster.workers[0]!.node!.takeSnapshot({ compact: true });
  await workload.demandWrites(100 * KIBIBYTE, PROGRESS);
  await workload.rest();
  await world.sleep(15_000);
  // Each alarm is logged when it begins, so the trace also shows alarms that have ended.
  const alarms = [...world.trace.filter((line) => / (warn|error): /.test(line)), ...(await cluster.alarms())];
  demand(alarms.length === 0, 'false-alarm', () => alarms.join('\n'));
}
