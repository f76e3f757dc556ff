/** Keeps one heavy load up, to show what a disk does when its burst credit or its cache is spent. */

import { mean, median } from '../../../base/statistics.ts';
import type { Hardware } from '../../load/hardware.ts';
import { type Answer, rangeOf } from '../answer.ts';
import { limitOf } from '../limit.ts';
import { isKeptUp, settingOf } from '../report.ts';
import type { Plan, Step } from '../run.ts';
import { commonLimit } from './highest-rate.ts';

/** The load is evaluated in so many parts. */
const PARTS = 30;
/** Less of a drop is the usual drift of a shared host. */
const DROP = 0.7;
/** A slow end that is shorter may be a snapshot or a stall. */
const SHORTEST = { seconds: 3, share: 0.05 };

/** The position from which on the values stay clearly lower, by the best fit of two levels; null if there is none. */
export function dropIn(values: readonly number[]): number | null {
  const { length } = values;
  const overall = mean(values);
  const latest = length - Math.max(SHORTEST.seconds, SHORTEST.share * length);
  let best = { at: 0, fit: 0 };
  for (let at = 1, excess = 0; at <= latest; at += 1) {
    excess += values[at - 1]! - overall;
    const fit = excess / Math.sqrt(at * (length - at));
    if (at >= SHORTEST.seconds && fit > best.fit) best = { at, fit };
  }
  const bound = DROP * (median(values.slice(0, best.at)) ?? 0);
  const after = values.slice(best.at);
  // A throttle may let bursts pass, so means count. The last one tells a drop from a dip.
  return [after, after.slice(-Math.ceil(after.length / 4))].every((part) => mean(part) < bound) ? best.at : null;
}

export const sustain =
  (step: Step): Plan =>
  async ({ run, system, measure, note, signal }) => {
    const each = Math.ceil(step.seconds / PARTS);
    note(`bench: ${settingOf(step)}, for ${step.seconds} s`);
    for (let done = 0; done === 0 || (done < step.seconds && !signal.aborted); done += each)
      await measure({ ...step, seconds: Math.min(each, step.seconds - done), warmupSeconds: 0 });
    if (!signal.aborted) note('bench: disks and links alone, again');
    const seconds = run.steps.flatMap((part) => part.result.perSecond.map((second) => ({ ...second, part })));
    const dropSecond = dropIn(seconds.map(({ acknowledged }) => acknowledged));
    // A disk that is now too full to be measured must not cost the report.
    run.sustained = { dropSecond, hardware: signal.aborted ? null : await system.hardware().catch(() => null) };
    const answers = (when: string, during: typeof seconds, hardware: Hardware | null): Answer[] => {
      const parts = [...new Set(during.map(({ part }) => part))].filter((part) => !isKeptUp(part));
      const limits = hardware === null ? [] : parts.map((it) => limitOf(it, hardware));
      const limit = limits.length > 0 ? commonLimit(limits) : null;
      // The report shows the threads of one part, which must be the one that the limit quotes.
      const { time } = parts.find((_, at) => limits[at] === limit) ?? during[during.length >> 1]?.part ?? run.steps[0]!;
      const answer = (what: string, unit: Answer['unit'], value: number, all: readonly number[]) => {
        const name = `${what} ${when}: ${settingOf(step)}`;
        return { name, unit, value, range: rangeOf(value, all), time, limit: null };
      };
      const bytes = during.map(({ acknowledged }) => acknowledged * step.valueBytes);
      const p99s = during.flatMap(({ p99Micros }) => p99Micros || []);
      return [
        { ...answer('Written', 'bytes/s', mean(bytes) || 0, bytes), limit },
        answer('Usual p99', 'µs', median(p99s) ?? 0, p99s),
      ];
    };
    const middle = dropSecond ?? seconds.length >> 1;
    run.answers.push(
      ...answers('at first', seconds.slice(0, middle), run.hardware),
      // Without a step, the load has not met the slower disk that a probe may find right after it.
      ...answers('in the end', seconds.slice(middle), dropSecond === null ? run.hardware : run.sustained.hardware),
    );
  };
