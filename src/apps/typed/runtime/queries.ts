/**
 * Runs the user's query handlers in a typed state machine. A query sees a read-only view of the state, and its answer
 * must not depend on the clock or on randomness. This file also describes the machine to clients, and checks the
 * pending timers in the dry run of a deploy.
 */

import { MAX_RESULT_BYTES } from '../../../core/limits.ts';
import { type Call, type CallOutcome, type MachineDescription, OUTCOME } from '../format/calls.ts';
import type { Handler } from '../format/definition.ts';
import { DEFAULT_REVISION, type Revisions } from '../format/revisions.ts';
import { decodeValue } from '../values/index.ts';
import { timerHandler, unknownName } from './commands.ts';
import { refusalCount, withoutClockOrRandomness } from './determinism.ts';
import { validatedWhole } from './dropped-fields.ts';
import { checkShardKey, outcomeOf, outcomeOfThrown, returned, validated } from './outcomes.ts';
import type { Parts } from './parts.ts';
import type { ConfiguredDefinition } from './settings.ts';

/**
 * The maximum size of a query's answer. It leaves 1024 bytes for the rest of the reply: the answer's status and length,
 * and the answer's hash if the client watches the query (../format/watch.ts).
 */
const MAX_ANSWER_BYTES = MAX_RESULT_BYTES - 1024;

/** A query gets the small objects of a large container frozen (../values/records.ts), and V8's error gives no reason. */
const FROZEN_HINT = '; a query can change neither the state nor built-in objects: change a copy, or use a command';

/**
 * Options for the check that a query's answer does not depend on the clock or on randomness. The check may run the
 * query several times, and compares the answers with `isSame`. `isLogged` is false because an answer does not become
 * replicated state.
 */
const ANSWERS = {
  isSame: (one: CallOutcome, other: CallOutcome) =>
    one.status === other.status && Buffer.compare(one.value, other.value) === 0,
  isLogged: false,
};

export function answerQuery(definition: ConfiguredDefinition, parts: Parts, call: Call): CallOutcome {
  try {
    return withoutClockOrRandomness('a query', () => runQuery(definition, parts, call), ANSWERS);
  } catch (error) {
    return outcomeOfThrown(error, call.name, MAX_ANSWER_BYTES);
  }
}

function runQuery(definition: ConfiguredDefinition, { store, placement }: Parts, { name, input }: Call): CallOutcome {
  const { queries, context } = definition;
  const outcomeOfError = (error: unknown): CallOutcome => outcomeOfThrown(error, name, MAX_ANSWER_BYTES, FROZEN_HINT);
  try {
    const handler = queries[name];
    if (handler === undefined) throw unknownName('query', name, queries);
    const checked = validatedWhole(handler, name, input);
    checkShardKey(definition, placement, name, checked);
    return store.view((state) => {
      try {
        return returned(handler.run(state as never, checked as never, context as never), MAX_ANSWER_BYTES);
      } catch (error) {
        return outcomeOfError(error);
      }
    });
  } catch (error) {
    return outcomeOfError(error);
  }
}

/** Throws if `definition` could not run one of the pending timers. The dry run of a deploy calls this. */
export function checkTimers(definition: ConfiguredDefinition, { timers }: Parts): void {
  for (const { command, input } of timers.pending()) {
    try {
      checkInput(timerHandler(definition, command), command, input);
    } catch (error) {
      const remedy =
        'keep its handler and schema until such timers have fired, or remove the failed ones with `timers drop`';
      throw new Error(`a pending timer could not run (${(error as Error).message}); ${remedy}`);
    }
  }
}

/**
 * Throws if a timer's input does not match the handler's schema.
 *
 * A schema may use the clock or randomness, but only while a log entry is being applied, as when the timer fires. This
 * check runs outside any entry, so such a use throws and increases `refusalCount()`. That error says nothing about the
 * input, so the input is accepted.
 */
function checkInput(handler: Handler, name: string, input: Uint8Array): void {
  const refusals = refusalCount();
  try {
    validated(handler, name, decodeValue(input));
  } catch (error) {
    if (refusalCount() === refusals) throw error;
  }
}

export function describe(
  { name, version, commands, queries, shardKeys }: ConfiguredDefinition,
  { runtime, codes }: Parts,
  revisions: Revisions,
): CallOutcome {
  const declared = [...revisions].filter(([, revision]) => revision !== DEFAULT_REVISION);
  const description: MachineDescription = {
    name,
    version,
    runtime,
    codes: codes.ids,
    commands: Object.keys(commands),
    queries: Object.keys(queries),
    ...(shardKeys !== null && { shardKeys }),
    ...(declared.length > 0 && { revisions: new Map(declared) }),
  };
  return outcomeOf(OUTCOME.returned, description);
}
