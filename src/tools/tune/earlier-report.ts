/** Reads the report of an earlier measurement, so that a new one can go on from it. */
import { ScriptoriumError } from '../../errors.ts';
import { isRecord, parseReport } from '../bench/report-file.ts';
import type { Point } from './load-choice.ts';
import { TUNE_SCHEMA, type TuneReport } from './tune.ts';

const LATENCIES = ['p50', 'p90', 'p99', 'p999', 'p9999', 'max'];

const isPositive = (value: unknown): boolean => typeof value === 'number' && value > 0;

function isPoint(point: unknown): point is Point {
  if (!isRecord(point)) return false;
  const { outstanding, batch, throughput, latencyMicros: latencies } = point;
  return (
    isRecord(latencies) &&
    [outstanding, batch, throughput, ...LATENCIES.map((name) => latencies[name])].every(isPositive)
  );
}

/** Throws BAD_OPTION if `text` is no report, or one of another kind of measurement than `now`. */
export function earlierPoints(text: string, now: Pick<TuneReport, 'subject' | 'valueBytes'>): readonly Point[] {
  const report = parseReport(text, TUNE_SCHEMA);
  if (report === null || !Array.isArray(report.points) || !report.points.every(isPoint))
    throw new ScriptoriumError('BAD_OPTION', '--resume needs a file that `tune --json` has written');
  if (report.subject !== now.subject || report.valueBytes !== now.valueBytes)
    throw new ScriptoriumError(
      'BAD_OPTION',
      '--resume needs the same --journal and --value-bytes as the earlier measurement',
    );
  return report.points;
}
