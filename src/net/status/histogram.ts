/** Turns recorded durations into the samples of a Prometheus histogram. */
import type { Durations } from '../../base/durations.ts';
import type { MetricSample } from './services.ts';

export type Labels = Readonly<Record<string, string>>;

/** A metric with its current values. It is plain data, so that it can be sent between threads. */
export interface Metric {
  readonly name: string;
  readonly type: 'gauge' | 'counter' | 'histogram';
  /** What the metric measures, in a sentence. A test checks that docs/reference/metrics.md has the same text. */
  readonly help: string;
  /** Only the samples of a histogram have a `metricName`: `name` with the suffix `_bucket`, `_sum` or `_count`. */
  readonly samples: readonly (MetricSample & { readonly metricName?: string })[];
}

/** The buckets of every histogram end at powers of two: 64 µs, 128 µs and so on up to 16.8 s. */
const BUCKET_MICROS = Array.from({ length: 19 }, (_, power) => 64 * 2 ** power);
const MICROS = 1_000_000;

/** Builds a Prometheus histogram, in seconds, from recorded durations. */
export function histogram(
  name: string,
  help: string,
  series: readonly { labels?: Labels; value: Durations }[],
): Metric {
  const samples = series.flatMap(({ labels = {}, value: durations }) => {
    const part = (suffix: string, value: number, bound: Labels = {}) => ({
      metricName: `${name}_${suffix}`,
      labels: { ...labels, ...bound },
      value,
    });
    return [
      ...BUCKET_MICROS.map((end) => part('bucket', durations.below(end), { le: String(end / MICROS) })),
      part('bucket', durations.count, { le: '+Inf' }),
      part('sum', durations.sumMicros / MICROS),
      part('count', durations.count),
    ];
  });
  return { name, type: 'histogram', help, samples };
}
