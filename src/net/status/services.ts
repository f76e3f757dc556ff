/**
 * The status that services report. Each describes itself on its worker, so that `status`, `check`, the dashboard
 * and `/metrics` show it without having its code. This file also checks those parts, and the alarms, in the status of a peer.
 */

import { type Alarm, boundedAlarm, MAX_ALARMS, type Severity } from '../../base/alarms/alarms.ts';
import {
  checkArgument,
  integer,
  matching,
  NUMBER,
  nested,
  OBJECT,
  oneOf,
  optionsCheck,
  type Rule,
  type Rules,
  required,
  rule,
} from '../../base/options.ts';

/** The severity of the worst alarm, or `good` without any. */
export type Health = 'good' | Severity;

/** One figure at the top of the dashboard and of `top`, such as `Mail`, `12`, `waiting to be sent`. */
export interface StatusTile {
  /** What is measured. */
  readonly label: string;
  /** The figure, formatted for people. */
  readonly value: string;
  /** A few words beside the figure. */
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
  /** For programs: `status --json` and `/status` have them, and `figuresOf` finds them there. Bug reports keep only numbers and booleans. */
  readonly figures?: object;
  /**
   * What `scriptorium status` prints.
   * @defaultValue one line with the name of the service, and those of its figures that are no objects or arrays
   */
  readonly lines?: readonly string[];
  /** Figures for the top of the dashboard and of `top`. */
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
 * @throws Never.
 */
export function gauge(name: string, help: string, value: number | readonly MetricSample[]): ServiceMetric {
  return { name, type: 'gauge', help, samples: typeof value === 'number' ? [{ value }] : value };
}

/**
 * A metric whose value only rises, until the service starts again. `value`: a number, or samples with labels.
 * @example const metrics = () => [counter('mail_sent_total', 'Mails that were sent.', 340)];
 * @throws Never.
 */
export function counter(name: string, help: string, value: number | readonly MetricSample[]): ServiceMetric {
  return { ...gauge(name, help, value), type: 'counter' };
}

/** The part of a worker's status that comes from its services. */
export interface ServicesStatus {
  /** By name of the service. Absent in the status of a worker of an earlier version. */
  readonly services?: Readonly<Record<string, ServiceStatus>>;
}

/** A status may only gain fields, and the protocol has the figures of these services as fields of the status itself. */
export const TOP_LEVEL_FIGURES: readonly string[] = ['logs', 'timers', 'archive'];

/** The fields that these statuses, each with the name of its service, add to that of their worker. */
export function servicesStatus(statuses: Iterable<readonly [string, ServiceStatus]>): ServicesStatus {
  const services: Record<string, ServiceStatus> = {};
  const topLevel: Record<string, object> = {};
  for (const [name, status] of statuses) {
    const { figures, ...rest } = status;
    const isTopLevel = figures !== undefined && TOP_LEVEL_FIGURES.includes(name);
    if (isTopLevel) topLevel[name] = figures;
    services[name] = isTopLevel ? rest : status;
  }
  return { ...topLevel, services };
}

/**
 * The figures that the service `name` reports in the status of a worker; undefined if it reports none. Their type is not checked.
 * @example const count = figuresOf<{ count: number }>(worker.status(), 'logs')?.count;
 * @throws Never.
 */
export function figuresOf<Figures>(status: ServicesStatus | null | undefined, name: string): Figures | undefined {
  const figures = TOP_LEVEL_FIGURES.includes(name)
    ? Reflect.get(status ?? {}, name)
    : status?.services?.[name]?.figures;
  return (figures ?? undefined) as Figures | undefined;
}

/** Fields without a rule pass, since a peer may be of a later version. */
const shaped = <Shape>(rules: Rules<Shape>): Rule => ({
  ...OBJECT,
  inner(given, path) {
    for (const [name, wanted] of Object.entries<Rule>(rules)) {
      const value: unknown = Reflect.get(given as object, name);
      if (value !== undefined || wanted.isRequired) checkArgument(`${path}.${name}`, value, wanted);
    }
  },
});
const listOf = (each: Rule): Rule => ({
  ...rule('an array', Array.isArray),
  inner(list, path) {
    for (const item of list as unknown[]) checkArgument(`${path}[]`, item, each);
  },
});
const STRING = required(rule('a string', (value) => typeof value === 'string'));
const STRINGS = required(listOf(STRING));
const HEALTH = required(oneOf('good', 'warning', 'bad'));
/** The last moment that a `Date` can hold. */
const MAX_DATE_MILLIS = 8.64e15;
const SINCE = integer(0, MAX_DATE_MILLIS);
const ALARM = shaped<Omit<Alarm, 'server' | 'state'>>({
  code: STRING,
  severity: required(oneOf('warning', 'bad')),
  subject: STRING,
  message: STRING,
  detail: { ...STRING, isRequired: false },
  costs: STRING,
  remedy: STRING,
  sinceMillis: required(rule('a time or null', (value) => value === null || SINCE.accepts(value))),
});
const ROW = shaped({ health: HEALTH, cells: STRINGS, why: STRING });
const STATUS_FIELDS: Rules<ServiceStatus> = {
  figures: OBJECT,
  lines: listOf(STRING),
  tiles: listOf(shaped<StatusTile>({ label: STRING, value: STRING, note: STRING, health: HEALTH })),
  tables: listOf(shaped<StatusTable>({ title: STRING, head: STRINGS, rows: required(listOf(ROW)) })),
};
const METRIC_NAME = required(matching('a name of letters, digits and _', /^[a-z_]\w*$/i));
const LABELS = rule('strings by names of letters, digits and _', (labels) =>
  Object.entries(labels as object).every(([name, value]) => METRIC_NAME.accepts(name) && STRING.accepts(value)),
);
const SAMPLES = required(listOf(shaped({ labels: LABELS, value: required(NUMBER) })));

/** What the hooks of a service may return. An unknown field of a status is refused: it is likely a misplaced figure. */
export const OWN_STATUS = nested(optionsCheck(STATUS_FIELDS));
export const METRICS = listOf(
  shaped<ServiceMetric>({
    name: METRIC_NAME,
    type: required(oneOf('gauge', 'counter')),
    help: STRING,
    samples: SAMPLES,
  }),
);

/** A peer may send anything, so what is malformed is left out. */
function fits(value: unknown, shape: Rule): boolean {
  try {
    checkArgument('status', value, shape);
    return true;
  } catch {
    return false;
  }
}

/** The services in the status of a peer, with their names. */
export const servicesOf = ({ services }: ServicesStatus): readonly (readonly [string, ServiceStatus])[] =>
  Object.entries(services ?? {}).filter(([, status]) => fits(status, shaped(STATUS_FIELDS)));

/** A worker's status has its own list and that of its certificates. */
const MAX_ALARMS_OF_PEER = 2 * MAX_ALARMS;

/** The well-formed alarms in the status of a peer, bounded in number and length. A status without the field has none. */
export function alarmsOf({ alarms }: { readonly alarms?: unknown }): readonly Alarm[] {
  if (!Array.isArray(alarms)) return [];
  return alarms
    .slice(0, MAX_ALARMS_OF_PEER)
    .filter((alarm): alarm is Alarm => fits(alarm, ALARM))
    .map(boundedAlarm);
}
