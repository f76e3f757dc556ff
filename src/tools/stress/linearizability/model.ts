/**
 * The reference model for the linearizability checker: what each action does to one key, without any concurrency. It
 * follows the documentation of the commands and shares no code with the real store, so the two cannot share a bug.
 */
import { type Action, REFUSED, type Result } from './history.ts';

/** The value of a key; `undefined` when it is absent. */
export type Value = string | undefined;

export interface Step {
  readonly value: Value;
  readonly result: Result;
}

const INTEGER = /^(0|-?[1-9][0-9]*)$/;

function increment(value: Value, by: number): Step {
  const current = value ?? '0';
  if (!INTEGER.test(current)) return { value, result: REFUSED };
  const sum = Number(current) + by;
  return { value: String(sum), result: sum };
}

/** Applies `action` to `value`. Returns the new value, and the result that the caller should receive. */
export function perform(value: Value, action: Action): Step {
  switch (action.kind) {
    case 'get':
      return { value, result: value ?? null };
    case 'set':
      return { value: action.value, result: null };
    case 'increment':
      return increment(value, action.by);
    case 'append': {
      const joined = (value ?? '') + action.text;
      return { value: joined, result: joined.length };
    }
    case 'compareAndSet':
      return value === action.expected ? { value: action.value, result: true } : { value, result: false };
    case 'delete':
      return { value: undefined, result: value !== undefined };
    case 'take':
      return { value: undefined, result: value ?? null };
  }
}
