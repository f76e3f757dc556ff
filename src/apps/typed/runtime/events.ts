/** The events of the command that runs. All that could refuse one is checked when it is emitted, so that `commit` cannot fail. */

import { ok as assert } from 'node:assert';
import { types } from 'node:util';
import { crc32 } from 'node:zlib';
import { type EntryContext, MAX_ENTRY_BYTES } from '../../../service.ts';
import { isJson } from '../../logs/format/json.ts';
import { NAME, OPERATION, STATUS } from '../../logs/format/operations.ts';
import type { LogTable } from '../../logs/state/table.ts';

const MAX_BYTES_PER_COMMAND = 4 * MAX_ENTRY_BYTES;
const MAX_EVENTS_PER_COMMAND = 65_536;

interface Pending {
  readonly records: Uint8Array[];
  /** Whether all of them were given as values. */
  isJson: boolean;
}

export class Events {
  /** Of all events ever. The named logs have no digest, so this is what shows that workers emit alike. */
  checksum = 0;
  readonly #table: LogTable;
  readonly #pending = new Map<string, Pending>();
  #bytes = 0;
  #count = 0;

  constructor(table: LogTable) {
    this.#table = table;
  }

  /** The leader's throttle sees the size of a command, not that of its events. So they have the bound of other copies. */
  get mustWait(): boolean {
    return this.#count > 0 && !this.#table.ledger.admitsCopies;
  }

  emit(log: string, event: unknown, nowMillis: number): void {
    if (typeof log !== 'string' || !NAME.test(log))
      throw new TypeError('emit: the name of a log must be 1 to 200 ASCII characters without spaces');
    const isBytes = types.isUint8Array(event) || event instanceof Uint8Array;
    const record = isBytes ? Uint8Array.from(event) : Buffer.from(jsonOf(event));
    if (record.length > MAX_ENTRY_BYTES) throw new RangeError(`emit: an event has at most ${MAX_ENTRY_BYTES} bytes`);
    if (this.#bytes + record.length > MAX_BYTES_PER_COMMAND || this.#count === MAX_EVENTS_PER_COMMAND)
      throw new RangeError(
        `emit: a command has at most ${MAX_EVENTS_PER_COMMAND} events of ${MAX_BYTES_PER_COMMAND} bytes in all`,
      );
    const objection = this.#objection(log, isBytes ? record : null, nowMillis);
    if (objection !== null) throw new Error(`emit: the log ${log} ${objection}`);
    const pending = this.#pending.get(log) ?? { records: [], isJson: true };
    this.#pending.set(log, pending);
    pending.records.push(record);
    pending.isJson &&= !isBytes;
    this.#bytes += record.length;
    this.#count++;
  }

  commit(entry: EntryContext): void {
    if (this.#count === 0) return;
    for (const [log, { records, isJson }] of this.#pending) {
      const { status, value } = this.#table.apply(
        { kind: OPERATION.append, log, fence: 0, at: 0, cursor: null, records },
        entry,
      );
      assert(status === STATUS.done, 'a log takes the events that were checked');
      if (isJson && value === 1) this.#table.streams.declareJson(log);
      for (const record of records) this.checksum = crc32(record, this.checksum);
    }
    this.discard();
  }

  discard(): void {
    if (this.#count === 0) return;
    this.#pending.clear();
    this.#bytes = 0;
    this.#count = 0;
  }

  #objection(name: string, bytes: Uint8Array | null, nowMillis: number): string | null {
    const { streams } = this.#table;
    const log = this.#table.at(name);
    if (log.id === 0 || streams.isExpired(log.id, nowMillis))
      return this.#table.admits(this.#pending.size + 1) ? null : 'cannot be made: there are too many logs';
    if (log.isClosed) return 'is closed; delete it, or emit to another';
    if (log.fence !== 0) return 'was acquired by a writer; delete it, or emit to another';
    return bytes !== null && streams.isJson(log.id) && !isJson(bytes) ? 'holds JSON, and these bytes are none' : null;
  }
}

function jsonOf(event: unknown): string {
  const json: string | undefined = JSON.stringify(event, withoutLoss);
  if (json === undefined) throw new TypeError('emit: the event is undefined');
  return json;
}

/** `JSON.stringify` would write a Map as `{}` and NaN as `null`. */
function withoutLoss(key: string, value: unknown): unknown {
  const kind = lostKindOf(value);
  if (kind === null) return value;
  throw new TypeError(`emit: JSON cannot hold ${kind}${key === '' ? '' : ` (at "${key}")`}; convert it, or emit bytes`);
}

function lostKindOf(value: unknown): string | null {
  if (typeof value === 'number') return Number.isFinite(value) ? null : String(value);
  if (['bigint', 'function', 'symbol'].includes(typeof value)) return `a ${typeof value}`;
  if (typeof value !== 'object' || value === null || Array.isArray(value)) return null;
  const lost = [Map, Set, Uint8Array, ArrayBuffer, Error, RegExp, Promise].find((type) => value instanceof type);
  return lost === undefined ? null : `a value of type ${lost.name}`;
}
