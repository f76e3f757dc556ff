/** Notes in each second of a load what went on around it, so that a report can say why a second was slow. It must cost next to nothing. */

import { monitorEventLoopDelay } from 'node:perf_hooks';
import { startCpuMeter } from '../load/cpu.ts';

export interface SystemSample {
  /** CPU time of the load and of the servers on this machine. */
  readonly cpuSeconds: number;
  /** Part of the processors' time that other programs used, from 0 to 1. */
  readonly othersShare: number;
  /** The longest time in which the event loop of the load did not turn. */
  readonly blockedMicros: number;
}

const RESOLUTION_MILLIS = 10;

export function startSampler(pids: readonly number[]): Disposable & { take(): SystemSample } {
  const delays = monitorEventLoopDelay({ resolution: RESOLUTION_MILLIS });
  delays.enable();
  let readCpu = startCpuMeter(pids);
  return {
    /** Of the time since the last one. */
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
