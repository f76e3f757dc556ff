/**
 * Converts our metrics into the form that prom-client, the Prometheus library, renders. The servers keep their own
 * counts, so the library's counter and histogram classes are not used. Its registry only gets finished values, at the
 * time of a scrape.
 */
import type { Durations } from '../../base/durations.ts';
import type { MetricSample } from '../../net/status/services.ts';

type Labels = Readonly<Record<string, string>>;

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

/** Returns `metrics` with `labels` added to every sample. */
export const withLabels = (labels: Labels, metrics: readonly Metric[]): readonly Metric[] =>
  metrics.map((metric) => ({
    ...metric,
    samples: metric.samples.map((sample) => ({ ...sample, labels: { ...labels, ...sample.labels } })),
  }));

/**
 * Merges lists of metrics into one metric per name, with the samples of all lists. The caller must label the samples so
 * that no two lists have the same labels.
 *
 * If two metrics in the same list share a name, only the first is kept. Users' services can define such duplicates, and
 * Prometheus would reject the whole scrape because of them.
 */
export function merged(...sources: readonly (readonly Metric[])[]): readonly Metric[] {
  const byName = new Map<string, Metric>();
  for (const source of sources)
    for (const metric of source) {
      const first = byName.get(metric.name) ?? { ...metric, samples: [] };
      if (first.type === metric.type && source.find(({ name }) => name === metric.name) === metric)
        byName.set(metric.name, { ...first, samples: [...first.samples, ...metric.samples] });
    }
  return [...byName.values()];
}

/**
 * Wraps a metric in an object that a prom-client registry accepts. A registry does not check the class of a metric, so
 * this object also works with an application's own copy of the library.
 */
export function collectorOf({ name, type, help }: Metric, samples: () => Promise<Metric['samples']>) {
  return {
    name,
    type,
    help,
    async get() {
      // Use `this.name`, because a registry in the OpenMetrics format renames counters by assigning to that field.
      return { name: this.name, type, help, aggregator: 'sum', values: await samples() };
    },
    reset(): void {},
  };
}
