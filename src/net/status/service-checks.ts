/**
 * Checks what services report. A hook of a user's service may return anything, and so may a peer that sends its status. Neither
 * may break `status`, `check` or the dashboard, so what is malformed is refused or left out here.
 */

import { type Alarm, boundedAlarm, MAX_ALARMS } from '../../base/alarms/alarms.ts';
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
import type { ServiceMetric, ServiceStatus, ServicesStatus, StatusTable, StatusTile } from './services.ts';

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
  stats: OBJECT,
  lines: listOf(STRING),
  tiles: listOf(shaped<StatusTile>({ label: STRING, value: STRING, note: STRING, health: HEALTH })),
  tables: listOf(shaped<StatusTable>({ title: STRING, head: STRINGS, rows: required(listOf(ROW)) })),
};
const METRIC_NAME = required(matching('a name of letters, digits and _', /^[a-z_]\w*$/i));
const LABELS = rule('strings by names of letters, digits and _', (labels) =>
  Object.entries(labels as object).every(([name, value]) => METRIC_NAME.accepts(name) && STRING.accepts(value)),
);
const SAMPLES = required(listOf(shaped({ labels: LABELS, value: required(NUMBER) })));

/** What the hooks of a service may return. An unknown field of a status is refused: it is likely a value that belongs in `stats`. */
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
