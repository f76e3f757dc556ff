/** A Redis command of the key-value store. Every worker executes the same log, so commands must be deterministic. */
import type { Databases } from './databases.ts';
import type { SearchBudget } from './search-budget.ts';
import type { Store } from './store.ts';

export interface CommandContext {
  readonly databases: Databases;
  /** The database that the client has selected. */
  readonly store: Store;
  /** Current time in milliseconds, used to decide whether a key has expired. */
  readonly clock: number;
  /** Index of the log entry that contains the command; 0 if the command is not in the log. */
  readonly index: number;
  /** Commands that look through many keys must count their steps. */
  readonly steps: SearchBudget;
}

export interface Command {
  /** Name of the command in lower case. */
  readonly name: string;
  /** Number of words in a request, including the command's name. A negative number is a minimum: -3 means 3 or more. */
  readonly arity: number;
  readonly kind: 'read' | 'write';
  /** True if the command may need more memory. The server refuses the command when the memory limit is reached. */
  readonly grows?: true;
  /** Which words of a request are keys: first position, last position (-1: the last word) and step. All 0: no keys. */
  readonly keys: readonly [first: number, last: number, step: number];
  /** Execute the command and return the Redis reply. The caller has checked the number of words. */
  run(words: readonly string[], context: CommandContext): string;
}

export const NO_KEYS = [0, 0, 0] as const;
export const ONE_KEY = [1, 1, 1] as const;
export const ALL_KEYS = [1, -1, 1] as const;
export const EVERY_OTHER_KEY = [1, -1, 2] as const;

export const hasArity = (arity: number, words: number): boolean => (arity >= 0 ? words === arity : words >= -arity);

export function longestKey({ keys }: Command, words: readonly string[]): number {
  const [first, last, step] = keys;
  if (first === 0) return 0;
  const end = last < 0 ? words.length + last : last;
  let longest = 0;
  for (let position = first; position <= end; position += step)
    longest = Math.max(longest, (words[position] as string).length);
  return longest;
}
