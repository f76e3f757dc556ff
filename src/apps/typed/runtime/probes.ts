/** The state machine's side of the trial of a deploy. Only copies of the state are asked; see format/probes.ts. */
import { Entry } from '../../../service.ts';
import { type CallOutcome, OUTCOME } from '../format/calls.ts';
import type { CheckedDefinition, Handler } from '../format/definition.ts';
import { fewOfEach, type Probe } from '../format/probes.ts';
import { Refusal } from '../format/refusal.ts';
import { decodeValue } from '../values/index.ts';
import { within } from './ambient.ts';
import { Census } from './census.ts';
import { Commands, timerHandler } from './commands.ts';
import { outcomeOf } from './outcomes.ts';
import type { Parts } from './parts.ts';
import { answerQuery } from './queries.ts';

const MAX_TIMER_BYTES = 4096;
const MAX_TIMERS = 256;

/** Probes for the next few pending timers of each name. */
export function timerProbes({ timers }: Parts): CallOutcome {
  const small = timers.pending().filter(({ input }) => input.length <= MAX_TIMER_BYTES);
  const probes = fewOfEach(small, ({ command }) => command)
    .slice(0, MAX_TIMERS)
    .map(({ command, input, dueMillis }): Probe => ({ of: 'timer', name: command, input, nowMillis: dueMillis }));
  return outcomeOf(OUTCOME.returned, probes);
}

/** NaN in the result or the state counts as a failure: it is what arithmetic on a missing field gives in place of an error. */
export function answerProbe(definition: CheckedDefinition, parts: Parts, probe: Probe): CallOutcome {
  const { of, name, input } = probe;
  const outcome =
    of === 'query' ? answerQuery(definition, parts, { name, key: '', input }) : runAndUndo(definition, parts, probe);
  if (outcome.status !== OUTCOME.returned) return outcome;
  const result = decodeValue(outcome.value);
  const { invalid } = new Census(result, 'result');
  return invalid === null
    ? outcomeOf(OUTCOME.returned, result != null)
    : outcomeOf(OUTCOME.failed, `${name}: ${invalid}`);
}

/** A command that refuses changes nothing, so the transaction ends with a refusal. */
function runAndUndo(definition: CheckedDefinition, parts: Parts, { of, name, input, nowMillis }: Probe): CallOutcome {
  const handler = of === 'timer' ? timerHandler(definition, name) : definition.commands[name];
  if (handler === undefined) return outcomeOf(OUTCOME.unknown, name);
  let outcome: CallOutcome | undefined;
  const run: Handler['run'] = (...given) => {
    const result = handler.run(...given);
    return of === 'timer' && !(result instanceof Promise) ? undefined : result;
  };
  const transact = (change: (state: unknown) => CallOutcome): never => {
    outcome = parts.store.rehearse(change);
    throw new Refusal('PROBED');
  };
  const rehearsing: Parts = Object.create(parts, { store: { value: { transact } } });
  const commands = Object.assign(Object.create(null), definition.commands, { [name]: { ...handler, run } });
  const entry = new Entry(0, 0, nowMillis);
  const [ended] = within(entry, () =>
    new Commands({ ...definition, commands }, rehearsing).call([{ name, key: '', input }], entry),
  );
  return outcome ?? (ended as CallOutcome);
}
