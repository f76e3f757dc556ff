/** Reads the CPU time of processes from /proc, so that benchmarks can report what a load costs in processor time. */
import { readFileSync } from 'node:fs';
import { sum } from '../../base/statistics.ts';
import { processorTimes } from '../../net/status/threads.ts';

/** Clock ticks per second in /proc/PID/stat: 100 on every Linux that Node.js supports. */
const TICKS_PER_SECOND = 100;

/** Returns the user and system CPU seconds of a process; 0 if the process has ended. */
function cpuSeconds(pid: number): number {
  try {
    const text = readFileSync(`/proc/${pid}/stat`, 'utf8');
    // The process name is in parentheses and may contain spaces, so count the fields after the last parenthesis.
    const fields = text.slice(text.lastIndexOf(')') + 2).split(' ');
    return (Number(fields[11]) + Number(fields[12])) / TICKS_PER_SECOND;
  } catch {
    return 0;
  }
}

export const totalCpuSeconds = (pids: readonly number[]): number => sum(pids.map(cpuSeconds));

/**
 * Starts measuring CPU use. The returned function reports two values for the time since this call: `cpuSeconds` is the
 * CPU time of the processes in `pids`, and `othersShare` is the share (0 to 1) of the processors' time that all other
 * programs used.
 */
export function startCpuMeter(pids: readonly number[]): () => { cpuSeconds: number; othersShare: number } {
  const before = processorTimes();
  const ownBefore = totalCpuSeconds(pids);
  return () => {
    const now = processorTimes();
    const own = totalCpuSeconds(pids) - ownBefore;
    const spent = (time: keyof typeof now): number => now[time] - before[time];
    const others = (spent('busyMillis') - spent('stolenMillis') - 1000 * own) / (spent('totalMillis') || 1);
    return { cpuSeconds: own, othersShare: Math.min(1, Math.max(0, others)) };
  };
}
