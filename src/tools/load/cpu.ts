/** Reads the CPU time of processes from /proc, so that benchmarks can report what a load costs in processor time. */
import { existsSync, readdirSync, readFileSync } from 'node:fs';
import { sum } from '../../base/statistics.ts';

/** Clock ticks per second in /proc/PID/stat: 100 on every Linux that Node.js supports. */
const TICKS_PER_SECOND = 100;

/** Returns the parent of a process, its CPU seconds, and those of its ended children. All are 0 if it has ended. */
function statOf(pid: number): { parent: number; seconds: number; childSeconds: number } {
  try {
    const text = readFileSync(`/proc/${pid}/stat`, 'utf8');
    // The process name is in parentheses and may contain spaces, so count the fields after the last parenthesis.
    const fields = text.slice(text.lastIndexOf(')') + 2).split(' ');
    const secondsAt = (at: number): number => (Number(fields[at]) + Number(fields[at + 1])) / TICKS_PER_SECOND;
    return { parent: Number(fields[1]), seconds: secondsAt(11), childSeconds: secondsAt(13) };
  } catch {
    return { parent: 0, seconds: 0, childSeconds: 0 };
  }
}

export const totalCpuSeconds = (pids: readonly number[]): number => sum(pids.map((pid) => statOf(pid).seconds));

/** Returns the ids of this process and its descendants, and their CPU seconds, including those of ended descendants. */
export function processTree(): { pids: ReadonlySet<number>; seconds: number } {
  const ids = existsSync('/proc') ? readdirSync('/proc').map(Number).filter(Number.isInteger) : [];
  const all = ids.map((pid) => ({ pid, ...statOf(pid) }));
  const pids = new Set([process.pid]);
  // A loop over a set also visits the elements that are added meanwhile.
  for (const ancestor of pids) for (const { pid, parent } of all) if (parent === ancestor) pids.add(pid);
  return { pids, seconds: sum(all.filter(({ pid }) => pids.has(pid)).map((it) => it.seconds + it.childSeconds)) };
}
