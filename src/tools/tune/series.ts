/** Measures one load again and again in short windows, and keeps the medians. */

import { median } from '../../base/median.ts';
import { failedCalls } from '../bench/report.ts';
import type { Latencies } from '../load/latencies.ts';
import type { Recorded } from '../load/recorder.ts';
import { spread } from './figures.ts';
import type { Point } from './load-choice.ts';
import type { Load, Setting } from './subject.ts';

interface Window {
  readonly recorded: Recorded;
  /** Part of the processors' time that other programs used meanwhile. */
  readonly othersShare: number;
}

export class Series {
  readonly load: Load;
  /** Null: the defaults. */
  readonly setting: Setting | null;
  readonly #windows: Window[] = [];

  constructor(load: Load, setting: Setting | null = null) {
    this.load = load;
    this.setting = setting;
  }

  add(recorded: Recorded, othersShare: number): void {
    this.#windows.push({ recorded, othersShare });
  }

  /** Of all windows, in their order. */
  get throughputs(): readonly number[] {
    return this.#windows.map(({ recorded }) => recorded.throughput);
  }

  /** Of all windows, so that it shows every disturbance. 0 without any. */
  get spread(): number {
    return spread(this.throughputs);
  }

  /** Null without a window in which calls were answered and none failed: a load with errors is no result. */
  get point(): Point | null {
    const counting = this.#counting;
    if (counting.length === 0) return null;
    const middle = (percentile: keyof Latencies): number =>
      median(counting.map(({ latencyMicros }) => latencyMicros[percentile]))!;
    return {
      ...this.load,
      throughput: median(counting.map(({ throughput }) => throughput))!,
      latencyMicros: {
        p50: middle('p50'),
        p90: middle('p90'),
        p99: middle('p99'),
        p999: middle('p999'),
        p9999: middle('p9999'),
        max: middle('max'),
      },
    };
  }

  /** The half of the good windows in which other programs disturbed least. */
  get #counting(): readonly Recorded[] {
    const good = this.#windows.filter(({ recorded }) => recorded.acknowledged > 0 && failedCalls(recorded) === 0);
    return good
      .toSorted((left, right) => left.othersShare - right.othersShare)
      .slice(0, Math.ceil(good.length / 2))
      .map(({ recorded }) => recorded);
  }
}
