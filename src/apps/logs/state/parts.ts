/**
 * Joins the parts of an operation that is longer than a command. The stock producer of Durable Streams sends a batch when it
 * has passed a mebibyte, and stores nothing more after a refusal.
 */
import { ByteReader, MAX_ENTRY_BYTES } from '../../../service.ts';
import {
  type AppendToStream,
  type CreateStream,
  isStreamKind,
  type Part,
  readStreamOperation,
} from '../format/streams.ts';

const MAX_OPERATION_BYTES = 4 * MAX_ENTRY_BYTES;
const NOTHING = new Uint8Array(0);

export class Parts {
  /** What has come of the operation. It is all the state. */
  received: Uint8Array = NOTHING;

  add({ log, total, offset, bytes }: Part): CreateStream | AppendToStream | 'incomplete' | 'bad' {
    const before = offset === 0 ? NOTHING : this.received;
    this.received = NOTHING;
    if (offset !== before.length || offset + bytes.length > total || total > MAX_OPERATION_BYTES) return 'bad';
    const joined = Buffer.concat([before, bytes]);
    if (joined.length === total) return decode(joined, log) ?? 'bad';
    this.received = joined;
    return 'incomplete';
  }
}

function decode(bytes: Uint8Array, log: string): CreateStream | AppendToStream | null {
  try {
    const reader = new ByteReader(bytes);
    const kind = reader.u8();
    if (!isStreamKind(kind)) return null;
    const operation = readStreamOperation(kind, reader);
    reader.end();
    if (operation.log !== log || !('records' in operation)) return null;
    return operation.records.every(({ length }) => length <= MAX_ENTRY_BYTES) ? operation : null;
  } catch {
    return null;
  }
}
