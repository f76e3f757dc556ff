/**
 * Keeps two cores busy without crowding them. Tests of real servers often wait, so two files at a time would leave
 * processors idle. But more files at a time would delay the servers' timers. So there are three kinds of slot, each of
 * which runs one file after another:
 *
 * - Two main slots take any file.
 * - The idle slot has the lowest priority, and takes only files that never wait. It gets the time that the others leave.
 * - The spare slot takes a file whenever half a core has been idle for two seconds.
 */
import { spawnSync } from 'node:child_process';
import { cpus } from 'node:os';
import { setTimeout as pause } from 'node:timers/promises';
import { onlyComputes, startOrderOf } from './tiers.ts';

const LOWEST_PRIORITY = ['chrt', '--idle', '0'] as const;
const SAMPLE_MILLIS = 2000;

const idleMillis = (): number => cpus().reduce((sum, { times }) => sum + times.idle, 0);

function canLowerPriority(): boolean {
  const [command, ...args] = LOWEST_PRIORITY;
  return spawnSync(command, [...args, 'true']).status === 0;
}

/**
 * Calls `run` once for each file. Its second argument is the command that must precede Node.js in that slot.
 * @param ownsHost - Whether the run has the host to itself. If not, it gets no idle slot, which might never get any time.
 */
export async function runInSlots(
  files: readonly string[],
  ownsHost: boolean,
  run: (file: string, prefix: readonly string[]) => Promise<void>,
): Promise<void> {
  const sorted = files.toSorted((left, right) => startOrderOf(left) - startOrderOf(right));
  const computing = sorted.filter(onlyComputes);
  const others = sorted.filter((file) => !onlyComputes(file));

  async function runSlot(queues: readonly string[][], prefix: readonly string[] = []): Promise<void> {
    for (const queue of queues) while (queue.length > 0) await run(queue.shift()!, prefix);
  }

  async function runSpareSlot(): Promise<void> {
    while (others.length > 0) {
      const before = idleMillis();
      await pause(SAMPLE_MILLIS);
      if (idleMillis() - before > SAMPLE_MILLIS / 2) await runSlot([others.splice(0, 1)]);
    }
  }

  const hasIdleSlot = ownsHost && canLowerPriority();
  await Promise.all([
    hasIdleSlot && runSlot([computing], LOWEST_PRIORITY),
    runSlot([others, computing]),
    // In the end, the second main slot leaves its core to the idle slot. Otherwise the idle slot's last file would wait
    // for all other files, and then run alone.
    runSlot(hasIdleSlot ? [others] : [others, computing]),
    runSpareSlot(),
  ]);
}
