/**
 * Formats a benchmark run as an HdrHistogram interval log, with one latency histogram for each second of a load, and
 * one more for the calls that ended after the load. Many existing tools can merge and plot such logs.
 */
import { countsOf } from '../load/latencies.ts';
import type { BenchRun } from './run.ts';
import { nameOf } from './summary.ts';

/** The histograms hold microseconds, but the log's column of maximum latencies is in milliseconds. */
const MICROS_PER_MILLI = 1000;

export function intervalLogOf({ steps }: BenchRun): string {
  const lines = [
    '#[Histogram log format version 1.3]',
    '#[Histograms are in microseconds, Interval_Max is in milliseconds]',
  ];
  const start = Date.parse(steps[0]?.time ?? '');
  if (!Number.isNaN(start))
    lines.push(`#[StartTime: ${(start / 1000).toFixed(3)} (seconds since epoch), ${new Date(start)}]`);
  lines.push('"StartTimestamp","Interval_Length","Interval_Max","Interval_Compressed_Histogram"');
  for (const step of steps) {
    // The format allows neither spaces nor commas in a tag.
    const tag = nameOf(step, steps).replaceAll(/[ ,]+/g, '-');
    const begun = (Date.parse(step.time) - start) / 1000;
    const { perSecond, restHistogram = [] } = step.result;
    for (const [second, encoded] of perSecond
      .map(({ histogram }) => histogram)
      .concat(restHistogram)
      .entries()) {
      const maxMillis = (countsOf(encoded).at(-1)?.micros ?? 0) / MICROS_PER_MILLI;
      lines.push(`Tag=${tag},${(begun + second).toFixed(3)},1.000,${maxMillis.toFixed(3)},${encoded}`);
    }
  }
  return `${lines.join('\n')}\n`;
}
