/** Answers the queries of a typed state machine, from its state alone. */
import { MAX_RESULT_BYTES } from '../../../service.ts';
import { type Call, type CallOutcome, type MachineDescription, OUTCOME } from '../format/calls.ts';
import type { CheckedDefinition, Handler } from '../format/definition.ts';
import { decodeValue } from '../values/index.ts';
import { refusalCount } from './ambient.ts';
import { timerHandler, unknownName } from './commands.ts';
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

/**
 * Asked of new code before it is deployed. Throws if the state lacks a field that this code begins with, which is what a
 * forgotten migration leaves. Only the top level can be judged: below it, keys are data as often as they are fields.
 */
export function checkFields({ state: initial, version }: CheckedDefinition, { store }: Parts): void {
  const fresh = initial() as object;
  if (Array.isArray(fresh)) return;
  const fields = Object.entries(fresh).flatMap(([field, value]) => (value === undefined ? [] : [field]));
  const missing = store.view((state) => fields.filter((field) => !Object.hasOwn(state as object, field)));
  if (missing.length === 0) return;
  const inMigration = version === 1 ? '' : `, or return it from migrations.${version} if that has not run yet`;
  throw new Error(
    `the state lacks ${missing.join(', ')}, which \`state()\` gives only to a new cluster; ` +
      `add it in a migration to \`version: ${version + 1}\`${inMigration}`,
  );
}

/** Asked of new code before it is deployed. Throws if a pending timer could not run. */
export function checkTimers(definition: CheckedDefinition, { timers }: Parts): void {
  for (const { command, input } of timers.pending()) {
    try {
      checkInput(timerHandler(definition, command), command, input);
    } catch (error) {
      const remedy = 'keep its handler and schema until such timers have fired';
      throw new Error(`a pending timer could not run (${(error as Error).message}); ${remedy}`);
    }
  }
}

/** Throws if the input does not match its schema, unless the schema needs the clock or chance of an entry. */
function checkInput(handler: Handler, name: string, input: Uint8Array): void {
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
