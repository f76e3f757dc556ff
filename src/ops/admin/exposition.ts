/**
 * Hands measurements to prom-client. The servers keep their own counts, so its counters and histograms are not used: a registry
 * gets finished values when it is scraped.
 */
import type { Durations } from '../../base/durations.ts';
import type { MetricSample } from '../../net/status/services.ts';

type Labels = Readonly<Record<string, string>>;

/** Plain data, so that it can pass between threads. */
export interface Metric {
  readonly name: string;
  readonly type: 'gauge' | 'counter' | 'histogram';
  /** What it measures, in a sentence. docs/reference/metrics.md has the same. */
  readonly help: string;
  /** `metricName`: that of the series, if it is a part of a histogram. */
  readonly samples: readonly (MetricSample & { readonly metricName?: string })[];
}

/** The buckets of every histogram end at powers of two: 64 µs, 128 µs and so on up to 16.8 s. */
const BUCKET_MICROS = Array.from({ length: 19 }, (_, power) => 64 * 2 ** power);
const MICROS = 1_000_000;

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

export const withLabels = (labels: Labels, metrics: readonly Metric[]): readonly Metric[] =>
  metrics.map((metric) => ({
    ...metric,
    samples: metric.samples.map((sample) => ({ ...sample, labels: { ...labels, ...sample.labels } })),
  }));

/**
 * One metric for each name, with the samples of all `sources`, which their labels must tell apart. Within a source only the first of
 * a name counts: Prometheus drops a whole scrape for a repeated one, and the metrics of services come from users' code.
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

/** What a registry of prom-client needs of a metric. It checks no class, so this fits every copy of the library. */
export function collectorOf({ name, type, help }: Metric, samples: () => Promise<Metric['samples']>) {
  return {
    name,
    type,
    help,
    async get() {
      // For OpenMetrics, the registry changes the name of a counter.
      return { name: this.name, type, help, aggregator: 'sum', values: await samples() };
    },
    reset(): void {},
  };
}
