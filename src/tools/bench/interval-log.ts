/** Writes a run as a HdrHistogram interval log: one histogram for each second. Many tools merge and draw such logs. */
import { decodeFromCompressedBase64, HistogramLogWriter } from '../load/latencies.ts';
import { nameOf } from './findings.ts';
import type { BenchRun } from './run.ts';

/** Histograms hold microseconds; the log gives the longest of each second in milliseconds. */
const MICROS_PER_MILLI = 1000;

export function intervalLogOf({ steps }: BenchRun): string {
  let text = '';
  const writer = new HistogramLogWriter((line) => {
    text += line;
  });
  writer.outputLogFormatVersion();
  writer.outputComment('[Histograms are in microseconds, Interval_Max is in milliseconds]');
  const start = Date.parse(steps[0]?.environment.time ?? '');
  if (!Number.isNaN(start)) writer.outputStartTime(start);
  writer.outputLegend();
  for (const step of steps) {
    const { time } = step.environment;
    // A tag may hold neither spaces nor commas.
    const tag = nameOf(step, steps).replaceAll(/[ ,]+/g, '-');
    const begun = (Date.parse(time) - start) / 1000;
    for (const [second, { histogram: encoded }] of step.result.perSecond.entries()) {
      const histogram = decodeFromCompressedBase64(encoded);
      histogram.tag = tag;
      writer.outputIntervalHistogram(histogram, begun + second, begun + second + 1, MICROS_PER_MILLI);
    }
  }
  return text;
}
