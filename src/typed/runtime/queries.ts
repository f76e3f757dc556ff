/** Answers the queries of a typed state machine, from its state alone. */
import { MAX_RESULT_BYTES } from '../../core/limits.ts';
import { refusalCount } from '../../machine/programs/ambient.ts';
import { type Call, type CallOutcome, type MachineDescription, OUTCOME } from '../format/calls.ts';
import type { CheckedDefinition, Handler } from '../format/definition.ts';
import { decodeValue } from '../values/index.ts';
import { unknownName } from './commands.ts';
import { outcomeOf, outcomeOfThrown, returned, validated } from './outcomes.ts';
import type { Parts } from './parts.ts';

/** Leaves space for what is put around an answer. */
const MAX_ANSWER_BYTES = MAX_RESULT_BYTES - 1024;
const ENOUGH_CHECK_BYTES = MAX_RESULT_BYTES / 2;
const PASSED = outcomeOf(OUTCOME.returned, undefined);

export function answerQuery({ queries }: CheckedDefinition, { store }: Parts, { name, input }: Call): CallOutcome {
  const outcomeOfError = (error: unknown): CallOutcome => outcomeOfThrown(error, name, MAX_ANSWER_BYTES);
  try {
    const handler = queries[name];
    if (handler === undefined) throw unknownName('query', name, queries);
    const checked = validated(handler, name, decodeValue(input));
    return store.view((state) => {
      try {
        return returned(handler.run(state as never, checked as never, undefined as never), MAX_ANSWER_BYTES);
      } catch (error) {
        return outcomeOfError(error);
      }
    });
  } catch (error) {
    return outcomeOfError(error);
  }
}

/** Keeps bad calls out of the log. What cannot be judged here passes, since `apply` checks again. */
export function checkCalls({ commands }: CheckedDefinition, { keys }: Parts, calls: readonly Call[]): CallOutcome[] {
  let bytes = 0;
  return calls.map(({ name, key, input }) => {
    // A repeated call gets its first outcome, even if the code has changed since.
    if (bytes > ENOUGH_CHECK_BYTES || keys.has(key)) return PASSED;
    try {
      const handler = commands[name];
      if (handler === undefined) throw unknownName('command', name, commands);
      checkInput(handler, name, input);
      return PASSED;
    } catch (error) {
      const outcome = outcomeOfThrown(error, name, ENOUGH_CHECK_BYTES / 2);
      bytes += outcome.value.length;
      return outcome;
    }
  });
}

/** Throws like `validated`, unless the schema needs the clock or chance of an entry. */
export function checkInput(handler: Handler, name: string, input: Uint8Array): void {
  const refusals = refusalCount();
  try {
    validated(handler, name, decodeValue(input));
  } catch (error) {
    if (refusalCount() === refusals) throw error;
  }
}

export function describe({ name, version, commands, queries }: CheckedDefinition): CallOutcome {
  const description: MachineDescription = {
    name,
    version,
    commands: Object.keys(commands),
    queries: Object.keys(queries),
  };
  return outcomeOf(OUTCOME.returned, description);
}
