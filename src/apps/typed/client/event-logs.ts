/** Gives a client typed access to the named logs to which a state machine emits its events: `client.logs.orders`. */
import type { LogService } from '../../../node/client/log-service.ts';
import { asJson } from '../../logs/client/decoder.ts';
import type { NamedLog } from '../../logs/client/named-log.ts';
import { NamedLogs } from '../../logs/client/named-logs.ts';
import { isTakenLogName } from '../format/calls.ts';
import type { EventSchemas, StoredEventOf } from '../format/definition.ts';

/** The type of a value after `JSON.stringify` and `JSON.parse`. For example, a `Date` becomes a string. */
export type AsJson<Value> = Value extends string | number | boolean | null | undefined
  ? Value
  : Value extends { toJSON(): infer Json }
    ? Json
    : Value extends object
      ? { [Key in keyof Value]: AsJson<Value[Key]> }
      : Value;

/** A log of events, each in the `value` of a record. Only the state machine writes to the log. */
export type EventLog<Event> = Omit<NamedLog<Event>, 'append' | 'appendBatch' | 'acquire' | 'delete'>;

/** One `EventLog` for each log that the machine's `events` declares with a schema, by the name of the log. */
export type EventLogs<Events extends EventSchemas> = {
  readonly [Name in keyof Events as Events[Name] extends 'bytes'
    ? never
    : string extends Name
      ? never
      : Name]: EventLog<AsJson<StoredEventOf<Events[Name]>>>;
};

/**
 * Returns a `NamedLogs` on which `logs.orders` opens the log "orders" and decodes its records as JSON. At run time the
 * client does not know which logs the machine declares. So a proxy treats every property name as the name of a log,
 * except for reserved names and the members of `NamedLogs`.
 */
export const logsWithEvents = (service: LogService): NamedLogs =>
  new Proxy(new NamedLogs(service), {
    get(logs, name) {
      if (typeof name === 'string' && !(name in logs) && !isTakenLogName(name)) return logs.log(name, asJson);
      const member: unknown = Reflect.get(logs, name);
      // Methods are bound to the real object, because its private fields cannot be reached through the proxy.
      return typeof member === 'function' && name !== 'constructor' ? member.bind(logs) : member;
    },
  });
