/** A state machine that keeps reminders until they are sent. Sending is I/O, so it is left to service.ts. */
import type { StateMachine } from 'scriptorium/machine';

export interface Reminder {
  readonly id: number;
  readonly text: string;
  readonly dueMillis: number;
}

export const encode = (value: unknown): Uint8Array => Buffer.from(JSON.stringify(value));
export const decode = (bytes: Uint8Array) => JSON.parse(Buffer.from(bytes).toString());

export default function reminders(): StateMachine {
  let pending: Reminder[] = [];
  return {
    name: 'reminders',
    requiredServices: ['reminders'],
    /** A command is `{ text, afterMillis }`, or `{ sent: id }`. */
    apply(command, { index, timestampMillis }) {
      const { text, afterMillis, sent } = decode(command);
      if (sent !== undefined) pending = pending.filter(({ id }) => id !== sent);
      else if (!Number.isFinite(afterMillis)) throw new Error('afterMillis must be a number');
      else pending.push({ id: index, text, dueMillis: timestampMillis + afterMillis });
      pending.sort((one, other) => one.dueMillis - other.dueMillis);
      return undefined;
    },
    read: () => encode(pending),
    report: () => ({ reminders: { count: pending.length, next: pending[0] } }),
    snapshot: () => pending.map(encode),
    restore(pieces) {
      pending = Array.from(pieces, decode);
    },
  };
}
