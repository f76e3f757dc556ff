/** The logs of a typed state machine's events, as its client sees them. */
import type { LogService } from '../../../node/client/log-service.ts';
import { asJson } from '../../logs/client/decoder.ts';
import type { NamedLog } from '../../logs/client/named-log.ts';
import { NamedLogs } from '../../logs/client/named-logs.ts';
import { isTakenLogName } from '../format/calls.ts';
import type { EventSchemas, StoredEventOf } from '../format/definition.ts';

/** A value after its way through JSON: a `Date` has become its text. */
export type AsJson<Value> = Value extends string | number | boolean | null | undefined
  ? Value
  : Value extends { toJSON(): infer Json }
    ? Json
    : Value extends object
      ? { [Key in keyof Value]: AsJson<Value[Key]> }
      : Value;

/** A log that only the machine writes. Its records and messages have the event as their `value`. */
export type EventLog<Event> = Omit<NamedLog<Event>, 'append' | 'appendBatch' | 'acquire' | 'delete'>;

/** The logs that are declared with a schema, by their names. */
export type EventLogs<Events extends EventSchemas> = {
  readonly [Name in keyof Events as Events[Name] extends 'bytes'
    ? never
    : string extends Name
      ? never
      : Name]: EventLog<AsJson<StoredEventOf<Events[Name]>>>;
};

/** The client knows the machine's type only, so every name that is not taken stands for a log of JSON. */
export const logsWithEvents = (service: LogService): NamedLogs =>
  new Proxy(new NamedLogs(service), {
    get(logs, name) {
      if (typeof name === 'string' && !(name in logs) && !isTakenLogName(name)) return logs.log(name, asJson);
      const member: unknown = Reflect.get(logs, name);
      // Private fields cannot be reached through a proxy.
      return typeof member === 'function' && name !== 'constructor' ? member.bind(logs) : member;
    },
  });
