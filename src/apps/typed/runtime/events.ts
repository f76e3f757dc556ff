/**
 * Collects the events that the running command emits. If its handler returns, `commit` appends them to their named
 * logs. If the handler throws, `discard` drops them. Everything that could reject an event is checked in `emit`, so
 * that `commit` cannot fail.
 */

import { types } from 'node:util';
import { MAX_ENTRY_BYTES } from '../../../core/limits.ts';
import type { EntryContext } from '../../../node/machine/contract.ts';
import { isJson } from '../../logs/format/json.ts';
import { NAME } from '../../logs/format/operations.ts';
import type { LogTable } from '../../logs/state/table.ts';
import type { EventSchemas } from '../format/definition.ts';
import type { TraceContexts } from '../telemetry/trace-contexts.ts';
import { chained } from '../values/hash.ts';
import { jsonOf } from '../values/json.ts';
import { simpleJsonOf } from '../values/simple-json.ts';
import { SmallMap } from '../values/small-map.ts';
import { describeIssues, issuesOf, verdictOf } from './outcomes.ts';

const MAX_BYTES_PER_COMMAND = 4 * MAX_ENTRY_BYTES;
const MAX_EVENTS_PER_COMMAND = 65_536;

/** The events that the running command has emitted to one log. */
interface Pending {
  readonly records: Uint8Array[];
  /** Whether all records are JSON, and none was emitted as bytes. */
  isJson: boolean;
}

export class Events {
  /**
   * A checksum of all events ever emitted. The content of named logs is not hashed, so workers compare this checksum
   * to detect that they have emitted different events.
   */
  checksum = 0;
  readonly #table: LogTable;
  readonly #traces: TraceContexts;
  readonly #schemas: EventSchemas | null;
  /**
   * The error message if the machine declares a log that is already used for something else; otherwise null. This field
   * is not part of the replicated state.
   */
  #conflict: string | null = null;
  readonly #pending = new SmallMap<string, Pending>();
  #bytes = 0;
  #count = 0;

  constructor(table: LogTable, schemas: EventSchemas | null, traces: TraceContexts) {
    this.#traces = traces;
    this.#table = table;
    this.#schemas = schemas;
    this.declare();
  }

  /** Creates the logs that the machine declares. A second call changes nothing, so it is safe after every restore. */
  declare(): void {
    for (const [name, schema] of Object.entries(this.#schemas ?? {})) {
      this.#conflict ??= this.#conflictOf(name, schema !== 'bytes');
      this.#table.declare(name, schema !== 'bytes');
    }
  }

  /** Throws if the code declares a log that is already used for something else. The dry run of a deploy calls this. */
  checkLogs(): void {
    if (this.#conflict !== null) throw new Error(this.#conflict);
  }

  #conflictOf(name: string, wantsJson: boolean): string | null {
    const { id, isOwned, isClosed, fence, records } = this.#table.at(name);
    const isUsed = records.nextIndex > 1;
    if (!isOwned && this.#table.groups.keepLettersIn(name))
      return `events.${name}: a consumer group keeps its dead letters in that log; choose another name`;
    if (!isOwned && (isUsed || isClosed || fence !== 0))
      return `events.${name}: a client has written, closed or acquired that log; delete it, or choose another name`;
    if (isUsed && this.#table.streams.isJson(id) !== wantsJson)
      return `events.${name}: that log holds ${wantsJson ? 'bytes' : 'JSON'}; choose another name`;
    return null;
  }

  /**
   * True if the running command must be refused until the next flush, because memory has no room for its events. The
   * leader's backpressure does not protect that memory: it measures only commands, and a small command can emit large
   * events.
   */
  get mustWait(): boolean {
    return this.#count > 0 && !this.#table.ledger.admitsCopies;
  }

  emit(log: string, given: unknown, nowMillis: number): void {
    const schema = this.#schemaOf(log);
    const event = schema === null ? given : checked(log, schema, given);
    const isBytes = schema === null ? areBytes(event) : schema === 'bytes';
    const record = isBytes ? Uint8Array.from(event as Uint8Array) : (simpleJsonOf(event) ?? Buffer.from(jsonOf(event)));
    if (record.length > MAX_ENTRY_BYTES) throw new RangeError(`emit: an event has at most ${MAX_ENTRY_BYTES} bytes`);
    if (this.#bytes + record.length > MAX_BYTES_PER_COMMAND || this.#count === MAX_EVENTS_PER_COMMAND)
      throw new RangeError(
        `emit: a command has at most ${MAX_EVENTS_PER_COMMAND} events of ${MAX_BYTES_PER_COMMAND} bytes in all`,
      );
    const reason = this.#whyRejected(log, isBytes ? record : null, nowMillis);
    if (reason !== null) throw new Error(`emit: the log ${log} ${reason}`);
    const pending = this.#pending.get(log);
    if (pending === undefined) this.#pending.set(log, { records: [record], isJson: !isBytes });
    else {
      pending.records.push(record);
      pending.isJson &&= !isBytes;
    }
    this.#bytes += record.length;
    this.#count++;
  }

  commit(entry: EntryContext): void {
    if (this.#count === 0) return;
    this.#pending.forEach(({ records, isJson }, log) => {
      this.#table.emit(log, records, isJson, entry);
      this.#traces.emitted(log, records.length);
      for (const record of records) this.checksum = chained(this.checksum, record);
    });
    this.discard();
  }

  discard(): void {
    if (this.#count === 0) return;
    this.#pending.clear();
    this.#bytes = 0;
    this.#count = 0;
  }

  /**
   * Returns the schema of a log, or null if the machine has no `events` and so may emit to any log. Throws if the name
   * is invalid, or if `events` does not list the log.
   */
  #schemaOf(log: string): EventSchemas[string] | null {
    const schema = typeof log === 'string' ? this.#schemas?.[log] : undefined;
    if (schema !== undefined) return schema;
    if (typeof log !== 'string' || !NAME.test(log))
      throw new TypeError('emit: the name of a log must be 1 to 200 ASCII characters without spaces');
    if (this.#schemas === null) return null;
    throw new TypeError(
      `emit: \`events\` declares no log ${log}; it has ${Object.keys(this.#schemas).join(', ') || 'none'}`,
    );
  }

  #whyRejected(name: string, bytes: Uint8Array | null, nowMillis: number): string | null {
    const { streams, groups } = this.#table;
    const log = this.#table.at(name);
    if (!log.isOwned && groups.keepLettersIn(name)) return 'takes only the dead letters of a group; emit to another';
    if (log.id === 0 || streams.isExpired(log.id, nowMillis))
      return this.#table.admits(this.#pending.size + 1) ? null : 'cannot be made: there are too many logs';
    if (log.isClosed) return 'is closed; delete it, or emit to another';
    if (log.fence !== 0) return 'was acquired by a writer; delete it, or emit to another';
    return bytes !== null && streams.isJson(log.id) && !isJson(bytes) ? 'holds JSON, and these bytes are none' : null;
  }
}

const areBytes = (value: unknown): boolean => types.isUint8Array(value) || value instanceof Uint8Array;

/**
 * Validates an event against its schema, and returns the value to store. A mismatch is a bug in the machine and not
 * the client's fault, so this throws a TypeError instead of INVALID_INPUT.
 */
function checked(log: string, schema: EventSchemas[string], event: unknown): unknown {
  if (schema === 'bytes') {
    if (areBytes(event)) return event;
    throw new TypeError(`emit: the log ${log} is declared as 'bytes', and this event is no Uint8Array`);
  }
  const result = verdictOf(schema, `events.${log}`, event);
  if (result.issues === undefined) return result.value;
  throw new TypeError(`emit: the event does not match events.${log}: ${describeIssues(issuesOf(result.issues))}`);
}
