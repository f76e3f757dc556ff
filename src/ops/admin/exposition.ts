/**
 * Converts our metrics into the form that prom-client, the Prometheus library, renders. The servers keep their own
 * counts, so the library's counter and histogram classes are not used. Its registry only gets finished values, at the
 * time of a scrape.
 */
import type { Labels, Metric } from '../../net/status/histogram.ts';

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
