/**
 * The status that services report. Each describes itself on its worker, so that `status`, `check`, the dashboard
 * and `/metrics` show it without having its code.
 */

import type { Severity } from '../../base/alarms/alarms.ts';

/** The severity of the worst alarm, or `good` without any. */
export type Health = 'good' | Severity;

/** One value at the top of the dashboard and of `top`, such as `Mail`, `12`, `waiting to be sent`. */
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
  /** `why`: more about what is wrong with the row, or the empty string. */
  readonly rows: readonly { readonly health: Health; readonly cells: readonly string[]; readonly why: string }[];
}

/** What a service reports, as plain JSON. The texts of the leader are shown. What is wrong belongs in `worker.alarms`. */
export interface ServiceStatus {
  /** For programs: `status --json` and `/status` have them, and `statsOf` finds them there. Bug reports keep only numbers and booleans. */
  readonly stats?: object;
  /**
   * What `scriptorium status` prints.
   * @defaultValue one line with the name of the service, and those of its statistics that are no objects or arrays
   */
  readonly lines?: readonly string[];
  /** Values for the top of the dashboard and of `top`. */
  readonly tiles?: readonly StatusTile[];
  /** Tables for the dashboard and for `top`. */
  readonly tables?: readonly StatusTable[];
}

/** One time series of a metric, with its value now. */
export interface MetricSample {
  /** What tells this series from the others of its metric. */
  readonly labels?: Readonly<Record<string, string>>;
  /** In the unit that the metric's name ends with. */
  readonly value: number;
}

/** A metric for Prometheus. `gauge` and `counter` make one. */
export interface ServiceMetric {
  /** Letters, digits and `_`, as are the names of labels. A metric whose name another one has is left out. */
  readonly name: string;
  /** A counter only grows while its process runs. A gauge may also fall. */
  readonly type: 'gauge' | 'counter';
  /** What it measures, in a sentence. */
  readonly help: string;
  /** One for each set of labels. */
  readonly samples: readonly MetricSample[];
}

/**
 * A metric whose value may rise and fall. `value`: a number, or samples with labels; none if it is not known now.
 * @example const metrics = () => [gauge('mail_waiting', 'Mails that are not sent yet.', 12)];
 */
export function gauge(name: string, help: string, value: number | readonly MetricSample[]): ServiceMetric {
  return { name, type: 'gauge', help, samples: typeof value === 'number' ? [{ value }] : value };
}

/**
 * A metric whose value only rises, until the service starts again. `value`: a number, or samples with labels.
 * @example const metrics = () => [counter('mail_sent_total', 'Mails that were sent.', 340)];
 */
export function counter(name: string, help: string, value: number | readonly MetricSample[]): ServiceMetric {
  return { ...gauge(name, help, value), type: 'counter' };
}

/** The part of a worker's status that comes from its services. */
export interface ServicesStatus {
  /** By name of the service. Absent in the status of a worker of an earlier version. */
  readonly services?: Readonly<Record<string, ServiceStatus>>;
}

/** A status may only gain fields, and the protocol has the statistics of these services as fields of the status itself. */
export const TOP_LEVEL_STATS: readonly string[] = ['logs', 'timers', 'archive'];

/** The fields that these statuses, each with the name of its service, add to that of their worker. */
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
 * The statistics that the service `name` reports in the status of a worker; undefined if it reports none. Their type is not checked.
 * @example const count = statsOf<{ count: number }>(worker.status(), 'logs')?.count;
 */
export function statsOf<Stats>(status: ServicesStatus | null | undefined, name: string): Stats | undefined {
  const stats = TOP_LEVEL_STATS.includes(name) ? Reflect.get(status ?? {}, name) : status?.services?.[name]?.stats;
  return (stats ?? undefined) as Stats | undefined;
}
