/** The metrics of nodes in an application's registry of prom-client. */
import { collectorOf, type Metric, merged } from '../../ops/admin/exposition.ts';
import type { MetricsRegistry } from './options.ts';

/** The metrics of one node. Never rejects. */
type Source = () => Promise<readonly Metric[]>;

const registrations = new WeakMap<MetricsRegistry, Registration>();

/** A registry takes each name once, so all nodes of a process share its metrics. */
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

  /** A registry lists its metrics before it asks for their values, so one that is found during a scrape is in the next. */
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

  /** A scrape asks for all metrics at once, and they share one question to each node. */
  async #samplesOf(wanted: string): Promise<Metric['samples']> {
    this.#scrape ??= this.#collect().finally(() => (this.#scrape = null));
    return (await this.#scrape).find(({ name }) => name === wanted)?.samples ?? [];
  }
}
