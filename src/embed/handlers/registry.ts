/** Publishes the metrics of embedded nodes in an application's prom-client registry, for `node.registerMetrics()`. */
import type { Metric } from '../../net/status/histogram.ts';
import { collectorOf, merged } from '../../ops/admin/exposition.ts';
import type { MetricsRegistry } from './options.ts';

/** Fetches the metrics of one node. Never rejects. */
type Source = () => Promise<readonly Metric[]>;

const registrations = new WeakMap<MetricsRegistry, Registration>();

/** The metrics of all nodes in one registry. A registry accepts each name only once, so the nodes share collectors. */
export class Registration {
  readonly #registry: MetricsRegistry;
  readonly #sources = new Set<Source>();
  readonly #collectors = new Map<string, object>();
  #scrape: Promise<readonly Metric[]> | null = null;

  private constructor(registry: MetricsRegistry) {
    this.#registry = registry;
  }

  static in(registry: MetricsRegistry): Registration {
    if (!registrations.has(registry)) registrations.set(registry, new Registration(registry));
    return registrations.get(registry)!;
  }

  async add(source: Source): Promise<void> {
    this.#sources.add(source);
    await this.#collect();
  }

  remove(source: Source): void {
    this.#sources.delete(source);
    if (this.#sources.size > 0) return;
    for (const [name, collector] of this.#collectors)
      if (this.#registry.getSingleMetric(name) === collector) this.#registry.removeSingleMetric(name);
    this.#collectors.clear();
  }

  /**
   * Fetches the metrics of all nodes, and registers a collector for each name that is new. During a scrape, this method
   * runs after the registry has already listed its collectors. So a new name appears only in the next scrape.
   */
  async #collect(): Promise<readonly Metric[]> {
    const metrics = merged(...(await Promise.all(Array.from(this.#sources, (source) => source()))));
    if (this.#sources.size === 0) return [];
    for (const metric of metrics) {
      if (this.#registry.getSingleMetric(metric.name) !== undefined) continue;
      const collector = collectorOf(metric, () => this.#samplesOf(metric.name));
      this.#collectors.set(metric.name, collector);
      this.#registry.registerMetric(collector as never);
    }
    return metrics;
  }

  /**
   * Returns the samples of one metric. A scrape calls this concurrently for all metrics, and the calls share one
   * request to each node.
   */
  async #samplesOf(wanted: string): Promise<Metric['samples']> {
    this.#scrape ??= this.#collect().finally(() => (this.#scrape = null));
    return (await this.#scrape).find(({ name }) => name === wanted)?.samples ?? [];
  }
}
