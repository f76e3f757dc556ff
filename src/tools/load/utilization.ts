/** Computes how much processor time and disk bandwidth a load used, from counters read before and after the load. */

import type { Usage } from '../../net/rpc/probes.ts';
import { stagesBetween } from '../../node/worker/health/stages.ts';
import type { Hardware } from './hardware.ts';

/** The cumulative resource counters of one process at one moment. */
export interface Reading {
  readonly id: string;
  readonly host: string;
  /** A process has several roles if the load generator shares it with the leader or with an embedded log. */
  readonly roles: readonly ('load' | 'leader' | 'scribe')[];
  readonly usage: Usage;
}

/** The fractions of the time, from 0 to 1, that a thread spent running and waiting for a processor. */
export interface ThreadUse {
  readonly name: string;
  readonly running: number;
  readonly waiting: number;
}

export interface Utilization extends Omit<Reading, 'usage'> {
  /**
   * The use of the processors on which this process may run, as fractions from 0 to 1. `stolen` is the time that the
   * hypervisor took. `busy` is the time used by any program, not only by this process, and includes `stolen`.
   */
  readonly processors: { readonly busy: number; readonly stolen: number };
  /** The threads of the process, the busiest first. Threads that slept the whole time are left out. */
  readonly threads: readonly ThreadUse[];
  /** For each stage of a write, such as `queue` or `fsync`, a summary of the durations that this process measured. */
  readonly stages: ReturnType<typeof stagesBetween>;
  /** The fraction of the time during which a leader delayed writes so that a snapshot could keep up. */
  readonly throttled: number;
  /** The bytes written to the disk, and the number of syncs, per second. */
  readonly written: { readonly bytes: number; readonly syncs: number };
}

const share = (part: number, whole: number): number => Math.round(100 * Math.min(1, part / (whole || 1))) / 100;

/**
 * Returns the utilization of each process between two readings. A process is left out if either reading is missing, if
 * it was restarted in between, or if it is a leader that did not lead the whole time.
 */
export const utilizationBetween = (before: readonly Reading[], after: readonly Reading[]): Utilization[] =>
  after.flatMap(({ usage: now, ...who }) => {
    const old = before.find(({ id, roles }) => id === who.id && roles[0] === who.roles[0])?.usage;
    if (old === undefined || now.nowMillis <= old.nowMillis || now.threads[0]?.id !== old.threads[0]?.id) return [];
    if (who.roles.includes('leader') && now.leadingTerm !== (old.leadingTerm ?? null)) return [];
    const millis = now.nowMillis - old.nowMillis;
    const threads = now.threads.map(({ id, name, runMillis, waitMillis }) => {
      const { runMillis: ran = 0, waitMillis: waited = 0 } = old.threads.find((thread) => thread.id === id) ?? {};
      // Linux adds a wait for a processor to `waitMillis` only when the wait ends. So `waitMillis - waited` may include
      // time from before the first reading. Cap it at the time in which the thread was not running.
      const waiting = Math.max(0, Math.min(waitMillis - waited, millis - (runMillis - ran)));
      return { name, running: share(runMillis - ran, millis), waiting: share(waiting, millis) };
    });
    const spent = (time: keyof Usage['processors']): number => now.processors[time] - old.processors[time];
    const total = spent('totalMillis');
    const written = (what: 'bytes' | 'syncs'): number =>
      Math.round((1000 * ((now.written?.[what] ?? 0) - (old.written?.[what] ?? 0))) / millis);
    return {
      ...who,
      processors: { busy: share(spent('busyMillis'), total), stolen: share(spent('stolenMillis'), total) },
      threads: threads.filter((it) => it.running + it.waiting > 0).sort((left, right) => right.running - left.running),
      throttled: share((now.throttledMillis ?? 0) - (old.throttledMillis ?? 0), millis),
      stages: stagesBetween(old.stages, now.stages),
      written: { bytes: written('bytes'), syncs: written('syncs') },
    };
  });

/**
 * Returns a warning for each server whose utilization is missing from at least one of `loads`. Without a warning, a
 * failed server could be mistaken for a slow cluster or a throttled disk. If the leader's utilization is missing, only
 * the warning about the leader is returned.
 */
export function absencesIn({ leader, scribes }: Hardware, loads: readonly (readonly Utilization[])[]): string[] {
  const isAway = (role: string, id: string): boolean =>
    loads.some((load) => !load.some((it) => it.id === id && it.roles[0] === role));
  if (leader === null) return [];
  if (isAway('leader', leader.id))
    return [
      `${leader.id} on ${leader.host} was not seen to lead all the time, so the measurements may include an election and one more hop. Measure again.`,
    ];
  return scribes.flatMap(({ id }) => (isAway('scribe', id) ? `Scribe ${id} did not answer all the time.` : []));
}
