/**
 * Samples processor use and event loop delays in each second of a load, so that a report can explain a slow second.
 * Sampling runs in the load generator's process, so it must be very cheap.
 */

import { monitorEventLoopDelay } from 'node:perf_hooks';
import { startCpuMeter } from '../load/noise.ts';

export interface SystemSample {
  /** The CPU time that the load generator and the servers on this machine used. */
  readonly cpuSeconds: number;
  /** The share of the processors' time that other programs used, from 0 to 1. */
  readonly othersShare: number;
  /** The longest time for which the load generator's event loop was blocked. */
  readonly blockedMicros: number;
}

/** The monitor's timer interval. The delays that it measures include this interval, so `take` subtracts it. */
const RESOLUTION_MILLIS = 10;

export function startSampler(pids: readonly number[]): Disposable & { take(): SystemSample } {
  const delays = monitorEventLoopDelay({ resolution: RESOLUTION_MILLIS });
  delays.enable();
  let readCpu = startCpuMeter(pids);
  return {
    /** Returns a sample that covers the time since the previous sample. */
    take() {
      const blockedMicros = Math.max(0, Math.round(delays.max / 1000) - RESOLUTION_MILLIS * 1000);
      const sample = { ...readCpu(), blockedMicros };
      readCpu = startCpuMeter(pids);
      delays.reset();
      return sample;
    },
    [Symbol.dispose]: () => void delays.disable(),
  };
}
