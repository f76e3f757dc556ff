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

export class SystemSampler {
  readonly seconds: SystemSample[] = [];
  readonly #pids: readonly number[];
  readonly #delays = monitorEventLoopDelay({ resolution: RESOLUTION_MILLIS });
  #readCpu: ReturnType<typeof startCpuMeter>;

  constructor(pids: readonly number[]) {
    this.#pids = pids;
    this.#readCpu = startCpuMeter(pids);
  }

  secondEnds(): void {
    this.seconds.push({
      ...this.#readCpu(),
      blockedMicros: Math.max(0, Math.round(this.#delays.max / 1000) - RESOLUTION_MILLIS * 1000),
    });
    this.secondBegins();
  }

  [Symbol.dispose](): void {
    this.#delays.disable();
  }

  secondBegins(): void {
    this.#delays.enable();
    this.#readCpu = startCpuMeter(this.#pids);
    this.#delays.reset();
  }
}
