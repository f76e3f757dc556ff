/**
 * The plan of `bench --sustain`. It runs one heavy load for a long time, to show whether the throughput drops when a
 * disk's burst credit or write cache is exhausted. It reports the results before and after the drop separately.
 */

import { mean, median, sum } from '../../../base/statistics.ts';
import type { Hardware } from '../../load/hardware.ts';
import { dropIn } from '../../load/series.ts';
import { type Answer, rangeOf } from '../answer.ts';
import { limitOf } from '../limit.ts';
import { isKeptUp, settingOf } from '../report.ts';
import type { Plan, Step } from '../run.ts';
import { commonLimit } from './highest-rate.ts';

/** The load is measured in this many consecutive parts. Each part gets its own bottleneck analysis. */
const PARTS = 30;

export const sustain =
  (step: Step): Plan =>
  async ({ run, system, measure, begin, signal }) => {
    const each = Math.ceil(step.seconds / PARTS);
    begin(`a load of ${step.seconds} s`);
    for (let done = 0; done === 0 || (done < step.seconds && !signal.aborted); done += each)
      await measure({ ...step, seconds: Math.min(each, step.seconds - done), warmupSeconds: 0 });
    if (!signal.aborted) begin('the idle disks and links, again');
    const seconds = run.steps.flatMap((part) => part.result.perSecond.map((second) => ({ ...second, part })));
    const dropSecond = dropIn(seconds.map(({ acknowledged }) => acknowledged));
    // Measuring the hardware again may fail, for example on a full disk. The report must survive that.
    run.sustained = { dropSecond, hardware: signal.aborted ? null : await system.hardware().catch(() => null) };
    const answers = (when: string, during: typeof seconds, hardware: Hardware | null): Answer[] => {
      const parts = [...new Set(during.map(({ part }) => part))].filter((part) => !isKeptUp(part));
      const limits = hardware === null ? [] : parts.map((it) => limitOf(it, hardware));
      const limit = limits.length > 0 ? commonLimit(limits) : null;
      // An answer refers to one part of the run by that part's start time. Prefer the part that shows the bottleneck.
      const { time } = parts.find((_, at) => limits[at] === limit) ?? during[during.length >> 1]?.part ?? run.steps[0]!;
      const answer = (what: string, unit: Answer['unit'], value: number, all: readonly number[]) => {
        const name = `${what} ${when}: ${settingOf(step)}`;
        return { name, unit, value, range: rangeOf(value, all), time, limit: null };
      };
      const bytes = during.map(({ acknowledged }) => acknowledged * step.blockSize);
      const p99s = during.flatMap(({ p99Micros }) => p99Micros || []);
      return [
        { ...answer('Written', 'bytes/s', mean(bytes) || 0, bytes), limit },
        { ...answer('Usual p99', 'µs', median(p99s) ?? 0, p99s), samples: sum(bytes) / step.blockSize / step.batch },
      ];
    };
    const middle = dropSecond ?? seconds.length >> 1;
    run.answers.push(
      ...answers('at first', seconds.slice(0, middle), run.hardware),
      // The hardware was measured before and after the run. Without a drop, the disk kept its speed for the whole load,
      // so the first measurement also applies to the end. The second one is used only if there was a drop.
      ...answers('in the end', seconds.slice(middle), dropSecond === null ? run.hardware : run.sustained.hardware),
    );
  };
