/** Times code that runs in this process, with tinybench. All times are in milliseconds. */
import { Bench, type FnOptions } from 'tinybench';

/** Returns a benchmark that runs `work` exactly `runs` times. Callers warm up by themselves, because their work has effects. */
function benchOf(runs: number, work: () => unknown, options: FnOptions): Bench {
  return new Bench({ time: 0, iterations: runs, warmup: false, retainSamples: true, throws: true }).add(
    '',
    work,
    options,
  );
}

function timesOf({ tasks: [task] }: Bench): readonly number[] {
  const result = task!.result;
  if (!('latency' in result)) throw new Error(`the measurement has ended as ${result.state}`);
  return result.latency.samples!;
}

/** Calls `work` `runs` times, and returns the time of each call in ascending order. */
export function timeCalls(runs: number, work: () => unknown): readonly number[] {
  const bench = benchOf(runs, () => void work(), { async: false });
  bench.runSync();
  return timesOf(bench);
}

/** Like `timeCalls`, but awaits each call. `prepare` runs before each call, and is not timed. */
export async function timeAwaitedCalls(
  runs: number,
  work: () => unknown,
  prepare = (): void => {},
): Promise<readonly number[]> {
  const bench = benchOf(runs, async () => void (await work()), { async: true, beforeEach: prepare });
  await bench.run();
  return timesOf(bench);
}

/** Times one call of `work`, and returns its result too. */
export function timed<Result>(work: () => Result): { millis: number; result: Result } {
  let result: Result;
  const [millis] = timeCalls(1, () => (result = work()));
  return { millis: millis!, result: result! };
}

export const sumOf = (times: readonly number[]): number => times.reduce((sum, time) => sum + time, 0);
export const meanMicros = (times: readonly number[]): number => (1000 * sumOf(times)) / times.length;
