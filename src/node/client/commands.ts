/** Validates commands, queries and membership changes in the caller's process, before they are queued for sending. */

import { types } from 'node:util';
import { isBytes } from '../../base/bytes.ts';
import { ScriptoriumError } from '../../base/errors.ts';
import { ANYTHING, optionsCheck } from '../../base/options.ts';
import { MAX_ENTRY_BYTES, MAX_OUT_OF_LINE_BYTES } from '../../core/limits.ts';
import type { MembershipChange } from '../../core/membership.ts';
import { whyNotMachine } from '../../core/shards.ts';
import { MAX_SECTION_BYTES } from '../../wire/batch/batch.ts';
import { ENTRY_HEADER_BYTES } from '../../wire/batch/entries.ts';
import { SESSION_HEADER_BYTES } from '../../wire/batch/session-header.ts';
import { decodeRequest, encodeRequest, MAX_QUERY_BYTES } from '../../wire/client-protocol.ts';

/** Throws BAD_OPTION if the command is not a Uint8Array, and TOO_LARGE if it exceeds the size limit. */
export function checkCommand(command: Uint8Array): void {
  checkBytes('a command', command);
  const { length } = command;
  if (length > MAX_ENTRY_BYTES)
    throw new ScriptoriumError('TOO_LARGE', `a command has ${length} bytes; the limit is ${MAX_ENTRY_BYTES}; split it`);
}

/** Throws BAD_OPTION if the value is empty or is not a Uint8Array, and TOO_LARGE if it exceeds the size limit. */
export function checkOutOfLineValue(value: unknown): asserts value is Uint8Array {
  checkBytes('an out-of-line value', value);
  const { length } = value as Uint8Array;
  if (length === 0) throw new ScriptoriumError('BAD_OPTION', 'an out-of-line value must have at least one byte');
  if (length > MAX_OUT_OF_LINE_BYTES)
    throw new ScriptoriumError(
      'TOO_LARGE',
      `an out-of-line value has ${length} bytes; the limit is ${MAX_OUT_OF_LINE_BYTES}; split it`,
    );
}

/** Checks the commands of a call and returns their encoded size in bytes. Throws BAD_OPTION or TOO_LARGE. */
export function checkCommands(commands: readonly Uint8Array[]): number {
  if (!Array.isArray(commands) || commands.length === 0)
    throw new ScriptoriumError('BAD_OPTION', 'a batch must be an array of at least one command');
  let bytes = SESSION_HEADER_BYTES;
  for (const command of commands) {
    checkCommand(command);
    bytes += ENTRY_HEADER_BYTES + command.length;
  }
  if (bytes > MAX_SECTION_BYTES) {
    throw new ScriptoriumError(
      'TOO_LARGE',
      `a batch takes ${bytes} bytes; the limit is ${MAX_SECTION_BYTES}; split it`,
    );
  }
  return bytes;
}

/** Throws TOO_LARGE for an oversized query. A query larger than a frame would make the worker close the link. */
export function checkQuery(query: Uint8Array): void {
  checkBytes('a query', query);
  const { length } = query;
  if (length > MAX_QUERY_BYTES)
    throw new ScriptoriumError('TOO_LARGE', `a query has ${length} bytes; the limit is ${MAX_QUERY_BYTES}`);
}

const checkChangeNames = optionsCheck({
  kind: ANYTHING,
  scribeId: ANYTHING,
  member: ANYTHING,
  quorums: ANYTHING,
  archive: ANYTHING,
  name: ANYTHING,
  shards: ANYTHING,
  firstShard: ANYTHING,
  quotaBytes: ANYTHING,
});

/** Throws BAD_OPTION for a malformed membership change. The leader would close the link on receiving such a change. */
export function checkChange(change: MembershipChange): void {
  try {
    checkChangeNames(change, 'change');
    const why = change.kind === 'createMachine' ? whyNotMachine(change) : null;
    if (why !== null) throw new RangeError(why);
    decodeRequest(encodeRequest({ kind: 'changeMembers', request: 1, change }));
  } catch (cause) {
    const rule =
      'a change must be { kind: add | remove | replace | quorums | archive } with the scribeId, member, quorums or archive that its kind needs, or a change of a named machine';
    throw new ScriptoriumError('BAD_OPTION', `${rule}: ${(cause as Error).message}`, { cause });
  }
}

/** Throws BAD_OPTION if the value is not a Uint8Array. Without this check, a string would be stored as zeros. */
export function checkBytes(what: string, value: unknown): void {
  if (isBytes(value)) return;
  if (types.isUint8Array(value)) throw new ScriptoriumError('BAD_OPTION', `the buffer of ${what} is detached`);
  throw new ScriptoriumError(
    'BAD_OPTION',
    `${what} must be a Uint8Array, such as Buffer.from(text); got ${kindOf(value)}`,
  );
}

const kindOf = (value: unknown): string => (value === null ? 'null' : `a value of type ${typeof value}`);
