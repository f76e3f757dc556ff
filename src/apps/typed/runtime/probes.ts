/**
 * Answers dry-run probes inside the state machine. A probe is a query that runs one handler and undoes its changes. The
 * dry run of a deploy sends probes to copies of the old and the new machine, never to the live machine.
 * format/probes.ts chooses which probes to send.
 */
import { Entry } from '../../../node/machine/entry.ts';
import { type CallOutcome, OUTCOME } from '../format/calls.ts';
import { fewOfEach, type Probe } from '../format/probes.ts';
import { decodeValue } from '../values/index.ts';
import { Commands, timerHandler } from './commands.ts';
import { within } from './determinism.ts';
import { FieldInventory } from './field-inventory.ts';
import { outcomeOf } from './outcomes.ts';
import type { Parts } from './parts.ts';
import { answerQuery } from './queries.ts';
import type { ConfiguredDefinition } from './settings.ts';

const MAX_TIMER_BYTES = 4096;
const MAX_TIMERS = 256;

/** Returns probes that run pending timers: for each timer handler, the few timers that fire next. */
export function timerProbes({ timers }: Parts): CallOutcome {
  const small = timers.pending().filter(({ input }) => input.length <= MAX_TIMER_BYTES);
  const probes = fewOfEach(small, ({ command }) => command)
    .slice(0, MAX_TIMERS)
    .map(({ command, input, dueMillis }): Probe => ({ of: 'timer', name: command, input, nowMillis: dueMillis }));
  return outcomeOf(OUTCOME.returned, probes);
}

/**
 * Runs a probe, and returns its outcome. The outcome does not contain the handler's result. If the probe succeeds, the
 * outcome's value is a boolean, which is false if the result was null or undefined.
 *
 * The probe fails if the handler returns NaN or stores NaN in the state. NaN is often the only sign that the code uses
 * a missing field, because arithmetic on `undefined` does not throw.
 */
export function answerProbe(definition: ConfiguredDefinition, parts: Parts, probe: Probe): CallOutcome {
  const { of, name, input } = probe;
  const outcome =
    of === 'query' ? answerQuery(definition, parts, { name, key: '', input }) : runAndUndo(definition, parts, probe);
  if (outcome.status !== OUTCOME.returned) return outcome;
  const result = decodeValue(outcome.value);
  const { invalid } = new FieldInventory(result, 'result');
  return invalid === null
    ? outcomeOf(OUTCOME.returned, result != null)
    : outcomeOf(OUTCOME.failed, `${name}: ${invalid}`);
}

function runAndUndo(
  definition: ConfiguredDefinition,
  parts: Parts,
  { of, name, input, nowMillis }: Probe,
): CallOutcome {
  const handler = of === 'timer' ? timerHandler(definition, name) : definition.commands[name];
  if (handler === undefined) return outcomeOf(OUTCOME.unknown, name);
  const entry = new Entry(0, 0, nowMillis);
  return within(entry, () =>
    new Commands(definition, parts).rehearse(handler, { name, key: '', input }, entry, of === 'timer'),
  );
}
