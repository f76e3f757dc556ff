/**
 * The status and metrics that services report. Each service describes itself as plain data in its worker's status. The
 * commands `status` and `check`, the dashboard and `/metrics` can then show the service without having its code.
 */

import type { Severity } from '../../base/alarms/alarms.ts';

/** The severity of the worst alarm, or `good` if there is no alarm. */
export type Health = 'good' | Severity;

/**
 * One tile of the dashboard and of `scriptorium top`, shown above the tables. For example: label `Mail`, value `12`,
 * note `waiting to be sent`.
 */
export interface StatusTile {
  /** What is measured. */
  readonly label: string;
  /** The value, formatted for people. */
  readonly value: string;
  /** A few words beside the value. */
  readonly note: string;
  /** Decides the tile's colour. */
  readonly health: Health;
}

/** A table on the dashboard and in `top`. */
export interface StatusTable {
  /** Shown above the table. */
  readonly title: string;
  /** The heading of each column. */
  readonly head: readonly string[];
  /** The rows. `why` explains what is wrong with a row, and is empty for a healthy row. */
  readonly rows: readonly { readonly health: Health; readonly cells: readonly string[]; readonly why: string }[];
}

/**
 * What a service reports, as plain JSON. Every worker runs the service, but the tools show only the leader's lines,
 * tiles and tables. Report problems through `worker.alarms`, not here.
 */
export interface ServiceStatus {
  /**
   * Statistics for programs. They appear in `status --json` and `/status`, and `statsOf` reads them from a status. Of
   * these statistics, a bug report includes only the numbers and booleans.
   */
  readonly stats?: object;
  /**
   * What `scriptorium status` prints.
   * @defaultValue one line with the name of the service and those fields of `stats` that are not objects or arrays
   */
  readonly lines?: readonly string[];
  /** Tiles for the dashboard and for `scriptorium top`. */
  readonly tiles?: readonly StatusTile[];
  /** Tables for the dashboard and for `top`. */
  readonly tables?: readonly StatusTable[];
}

/** One time series of a metric, with its current value. */
export interface MetricSample {
  /** The labels that distinguish this series from the other series of its metric. */
  readonly labels?: Readonly<Record<string, string>>;
  /** The current value, in the unit that the metric's name ends with. */
  readonly value: number;
}

/** A metric for Prometheus. Create it with `gauge` or `counter`. */
export interface ServiceMetric {
  /**
   * The metric's name. Like the names of labels, it may contain only letters, digits and `_`. If another metric already
   * has this name, this metric is left out.
   */
  readonly name: string;
  /** A counter only grows while its process runs. A gauge may also fall. */
  readonly type: 'gauge' | 'counter';
  /** A sentence that says what the metric measures. */
  readonly help: string;
  /** One sample for each combination of labels. */
  readonly samples: readonly MetricSample[];
}

/**
 * Returns a metric whose value may rise and fall. `value` is a number or a list of samples with labels. Pass an empty
 * list if the value is not known now.
 * @example const metrics = () => [gauge('mail_waiting', 'Mails that are not sent yet.', 12)];
 */
export function gauge(name: string, help: string, value: number | readonly MetricSample[]): ServiceMetric {
  return { name, type: 'gauge', help, samples: typeof value === 'number' ? [{ value }] : value };
}

/**
 * Returns a metric whose value only rises until the service restarts. `value` is a number or a list of samples with
 * labels.
 * @example const metrics = () => [counter('mail_sent_total', 'Mails that were sent.', 340)];
 */
export function counter(name: string, help: string, value: number | readonly MetricSample[]): ServiceMetric {
  return { ...gauge(name, help, value), type: 'counter' };
}

/** The part of a worker's status that comes from its services. */
export interface ServicesStatus {
  /** The status of each service, by its name. */
  readonly services: Readonly<Record<string, ServiceStatus>>;
}

/**
 * The services whose statistics are top-level fields of a worker's status, and not under `services`. The tools of
 * release 0.3.0 expect them at the top level, so they must not move.
 */
export const TOP_LEVEL_STATS: readonly string[] = ['logs', 'timers', 'archive'];

/** Returns the fields that services add to their worker's status, given the name and status of each service. */
export function servicesStatus(statuses: Iterable<readonly [string, ServiceStatus]>): ServicesStatus {
  const services: Record<string, ServiceStatus> = {};
  const topLevel: Record<string, object> = {};
  for (const [name, status] of statuses) {
    const { stats, ...rest } = status;
    const isTopLevel = stats !== undefined && TOP_LEVEL_STATS.includes(name);
    if (isTopLevel) topLevel[name] = stats;
    services[name] = isTopLevel ? rest : status;
  }
  return { ...topLevel, services };
}

/**
 * Returns the statistics that the service `name` reports in a worker's status, or undefined if it reports none. The
 * type `Stats` is not checked at run time.
 * @example const count = statsOf<{ count: number }>(worker.status(), 'logs')?.count;
 */
export function statsOf<Stats>(status: ServicesStatus | null | undefined, name: string): Stats | undefined {
  const stats = TOP_LEVEL_STATS.includes(name) ? Reflect.get(status ?? {}, name) : status?.services?.[name]?.stats;
  return (stats ?? undefined) as Stats | undefined;
}
