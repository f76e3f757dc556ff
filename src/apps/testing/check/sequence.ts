/**
 * Draws random sequences of steps for `checkMachine`, and shrinks a failing sequence. A step is a command, a query, an
 * advance of the clock, or a restart.
 *
 * This file is imported on demand, because it needs fast-check, an optional peer dependency. An "arbitrary" is
 * fast-check's generator of random values.
 */
import { types } from 'node:util';
import { ScriptoriumError } from '../../../base/errors.ts';
import { nearest } from '../../../base/options.ts';
import { textOf as textOfError } from '../../../node/machine/result-writer.ts';
import { encodeCalls, TYPED_COMMAND, TYPED_QUERY } from '../../typed/format/calls.ts';
import { encodeValue } from '../../typed/values/index.ts';
import { type Arbitrary, fc } from './fast-check.ts';
import { arbitraryOf } from './from-schema.ts';
import { show } from './show.ts';
import type { Description, InputSchemas, Step } from './steps.ts';

type Section = 'commands' | 'queries';

/** The inputs of one command or query, and how to encode an input for the machine and print it for a report. */
interface Source {
  readonly name: string;
  readonly inputs: Arbitrary<unknown>;
  bytesOf(input: unknown): Uint8Array;
  textOf(input: unknown): string;
}

/** A drawn step. It keeps the arbitrary of its input, so that the input can be shrunk later. */
interface Drawn {
  readonly inputs: Arbitrary<unknown>;
  readonly input: unknown;
  stepWith(input: unknown, index: number): Step;
}

/**
 * Drawn steps with log indexes. A step keeps its index when shrinking removes other steps, because the numbers that a
 * handler gets from `context.random()` depend on the index.
 */
export type Sequence = readonly (Drawn & { readonly index: number })[];

export type Sources = Readonly<Record<Section, readonly Source[]>> & { readonly canSnapshot: boolean };

const DAY_MILLIS = 86_400_000;
const ADVANCES_MILLIS = [1, 1, 10, 1000, 1000, 60_000, 3_600_000, DAY_MILLIS, 400 * DAY_MILLIS];
const WEIGHTS = { restart: 2, advance: 10, query: 25, command: 63 };
/**
 * Maximum number of attempts in each of the two stages of `shrink`. Attempts are slow, because each loads the state
 * machine's module several times.
 */
const MAX_SHRINKS = 400;

/** Returns a source for each command and query. Throws BAD_OPTION if inputs are missing, or are for an unknown name. */
export function sourcesOf({ typed, canSnapshot }: Description, given: Partial<Record<Section, unknown>>): Sources {
  const of = (section: Section): Source[] =>
    typed === null ? byteSources(section, given[section]) : typedSources(section, typed[section], given[section]);
  const sources = { commands: of('commands'), queries: of('queries'), canSnapshot };
  if (sources.commands.length === 0)
    throw badOption('commands', 'there are none to run; give a list of examples or a fast-check arbitrary');
  return sources;
}

/**
 * Returns an endless supply of inputs for each command, for load generators. A caller gets an input with
 * `inputOf(round)`, where `round` is a counter. Throws BAD_OPTION.
 *
 * @param given The user's inputs, like the option `commands` of `checkMachine`. Two more forms are allowed:
 *   - In place of a command's inputs, a function that returns the input for a round.
 *   - For a byte-level state machine, inputs that are grouped under names, as if it had several commands.
 * @param count How many inputs are drawn for each command. They are then used in a cycle.
 * @returns One item for each command. The commands that are listed in `given` come last, in the order of `given`.
 */
export function commandInputs(typed: Description['typed'], given: object | undefined, count: number, seed: number) {
  const hasNames =
    typeof given === 'object' && !Array.isArray(given) && !(given && 'shrink' in given && 'generate' in given);
  const byName = new Map<string, unknown>(
    Object.entries(given === undefined || hasNames ? { ...given } : { apply: given }),
  );
  const examples = [...byName].map(
    ([name, inputs]) => [name, typeof inputs === 'function' ? [undefined] : inputs] as const,
  );
  const sources =
    typed === null
      ? examples.flatMap(([name, inputs]) =>
          byteSources('commands', inputs).map((source) => ({ ...source, name: `commands.${name}` })),
        )
      : typedSources('commands', typed.commands, hasNames ? Object.fromEntries(examples) : given);
  const seeds = sample(fc.integer(), sources.length, seed);
  const commands = sources.map(({ name: path, inputs, bytesOf, textOf }, position) => {
    const name = path.slice('commands.'.length);
    const own = byName.get(name);
    const drawn = sample(inputs, count, seeds[position]!);
    const inputOf = (round: number): unknown => {
      try {
        return typeof own === 'function' ? own(round) : drawn[round % count];
      } catch (error) {
        throw badOption(path, `round ${round} throws ${textOfError(error)}`);
      }
    };
    bytesOf(inputOf(0)); // encode one input now, so that a mistake shows before a cluster is started
    return { name, inputOf, bytesOf, textOf };
  });
  const order = [...byName.keys()];
  return commands.sort((one, other) => order.indexOf(one.name) - order.indexOf(other.name));
}

const drawing = <Input>(inputs: Arbitrary<Input>, stepWith: (input: Input, index: number) => Step): Arbitrary<Drawn> =>
  inputs.map((input) => ({ inputs, input, stepWith }));

const RESTART = drawing(fc.constant(null), () => ({ kind: 'restart', text: 'restart from a snapshot' }));

const advance = (...choices: number[]): Arbitrary<Drawn> =>
  drawing(fc.constantFrom(...choices), (millis, index) => ({
    kind: 'advance',
    millis,
    index,
    text: `clock.advance(${millis})`,
  }));

/**
 * Encodes a call. The bytes are copied, because they may be a view of Node's shared Buffer pool. Posting such a view to
 * the thread that runs the steps would copy the whole pool.
 */
const callOf = ({ name, bytesOf, textOf }: Source, input: unknown) => ({
  name,
  bytes: new Uint8Array(bytesOf(input)),
  text: textOf(input),
});

const command = (source: Source): Arbitrary<Drawn> =>
  drawing(source.inputs, (input, index) => ({ kind: 'command', index, ...callOf(source, input) }));

const query = (source: Source, isForAll: boolean): Arbitrary<Drawn> =>
  drawing(source.inputs, (input) => ({ kind: 'query', isForAll, ...callOf(source, input) }));

function sequences({ commands, queries, canSnapshot }: Sources, length: number): Arbitrary<Sequence> {
  const restarts = canSnapshot ? [RESTART] : [];
  const asked = queries.map((source) => query(source, true));
  const among = (weight: number, all: Arbitrary<Drawn>[]) =>
    all.length > 0 ? [{ weight, arbitrary: fc.oneof(...all) }] : [];
  const step = fc.oneof(
    ...among(WEIGHTS.command, commands.map(command)),
    ...among(WEIGHTS.query, [...asked, ...queries.map((source) => query(source, false))]),
    ...among(WEIGHTS.advance, [advance(...ADVANCES_MILLIS)]),
    ...among(WEIGHTS.restart, restarts),
  );
  const half = fc.array(step, { minLength: Math.ceil(length / 2), maxLength: Math.ceil(length / 2) });
  // If the machine can take snapshots, every sequence has a restart in the middle. At its end, a sequence runs each
  // query once, and then advances the clock by ten years to fire the pending timers.
  return fc
    .tuple(half, fc.tuple(...restarts), half, fc.tuple(...asked, advance(3660 * DAY_MILLIS)))
    .map((parts) => parts.flat().map((drawn, position) => ({ ...drawn, index: position + 1 })));
}

/**
 * Yields `runs` sequences. Each sequence but the first uses a random subset of the commands, because commands that undo
 * each other can hide a fault. For example, a list rarely grows long if a sequence has both `push` and `clear`.
 */
export function* drawSequences(sources: Sources, length: number, runs: number, seed: number): Generator<Sequence> {
  const { commands } = sources;
  const partial = fc
    .subarray([...commands], { minLength: Math.ceil(commands.length / 2) })
    .chain((some) => sequences({ ...sources, commands: some }, length));
  for (const [run, own] of sample(fc.integer(), runs, seed).entries())
    yield* sample(run === 0 ? sequences(sources, length) : partial, 1, own);
}

const sample = <Value>(values: Arbitrary<Value>, numRuns: number, seed: number): Value[] =>
  fc.sample(values, { numRuns, seed, unbiased: true });

export const stepsOf = (sequence: Sequence): Step[] =>
  sequence.map(({ stepWith, input, index }) => stepWith(input, index));

/** Shrinks a failing sequence: first removes steps, and then simplifies the inputs of the remaining steps. */
export async function shrink(failing: Sequence, fails: (steps: readonly Step[]) => Promise<boolean>): Promise<Step[]> {
  const short = await smallest(fc.subarray([...failing]), [...failing], (some) => fails(stepsOf(some)));
  const simpler = short.map(({ inputs, input }) =>
    inputs.canShrinkWithoutContext(input) ? inputs : fc.constant(input),
  );
  const stepsWith = (inputs: unknown[]): Step[] => short.map(({ stepWith, index }, at) => stepWith(inputs[at], index));
  const drawn = short.map(({ input }) => input);
  return stepsWith(await smallest(fc.tuple(...simpler), drawn, (inputs) => fails(stepsWith(inputs))));
}

async function smallest<Value>(
  values: Arbitrary<Value>,
  failing: Value,
  fails: (value: Value) => Promise<boolean>,
): Promise<Value> {
  // An attempt that throws counts as passing, because it shows a different fault than the fault being shrunk.
  const passes = async (value: Value): Promise<boolean> =>
    !(await Promise.resolve(value)
      .then(fails)
      .catch(() => false));
  const property = fc.asyncProperty(fc.limitShrink(values, MAX_SHRINKS), passes);
  const { counterexample } = await fc.check(property, { examples: [[failing]], numRuns: 1, seed: 0 });
  return counterexample?.[0] ?? failing;
}

function byteSources(section: Section, given: unknown): Source[] {
  const inputs = given === undefined ? null : inputsOf(section, given);
  if (inputs === null) return [];
  const bytesOf = (value: unknown): Uint8Array => {
    if (typeof value !== 'string' && !types.isUint8Array(value))
      throw badOption(section, `${show(value)} is not allowed; a byte-level state machine takes bytes or a string`);
    return typeof value === 'string' ? Buffer.from(value) : value;
  };
  const textOf = (value: unknown) =>
    `${section === 'commands' ? 'apply' : 'read'}(${show(new Uint8Array(bytesOf(value)))})`;
  return [{ name: section, inputs, bytesOf, textOf }];
}

function typedSources(section: Section, schemas: InputSchemas, given: unknown = {}): Source[] {
  if (typeof given !== 'object' || given === null || Array.isArray(given))
    throw badOption(section, 'must be an object that maps each name to its inputs');
  const byName = new Map<string, unknown>(Object.entries(given));
  for (const name of byName.keys())
    if (!schemas.has(name))
      throw badOption(`${section}.${name}`, `the machine has no such name${nearest(name, [...schemas.keys()])}`);
  const kind = section === 'commands' ? TYPED_COMMAND.calls : TYPED_QUERY.query;
  return [...schemas].flatMap(([name, schema]) => {
    const path = `${section}.${name}`;
    let inputs: Arbitrary<unknown> | null;
    if (byName.get(name) !== undefined) inputs = inputsOf(path, byName.get(name));
    else if (schema !== 'unknown') inputs = schema === 'none' ? fc.constant(undefined) : arbitraryOf(schema);
    else throw badOption(path, 'its schema offers no JSON Schema to draw inputs from; give examples or an arbitrary');
    if (inputs === null) return [];
    const bytesOf = (value: unknown) => encodeCalls(kind, [{ name, key: '', input: encodeValue(value) }]);
    const textOf = (value: unknown) => `${path}(${value === undefined ? '' : show(value)})`;
    return [{ name: path, inputs, bytesOf, textOf }];
  });
}

/** Turns the user's examples or arbitrary into an arbitrary. Returns null for an empty list of examples. */
function inputsOf(path: string, given: unknown): Arbitrary<unknown> | null {
  if (Array.isArray(given)) return given.length === 0 ? null : fc.constantFrom(...given);
  // `instanceof` would fail for a test in CommonJS, which has its own copy of fast-check.
  if (typeof (given as Partial<Arbitrary<unknown>> | null)?.generate === 'function') return given as Arbitrary<unknown>;
  throw badOption(path, 'must be a list of examples or a fast-check arbitrary');
}

const badOption = (path: string, why: string): ScriptoriumError =>
  new ScriptoriumError('BAD_OPTION', `${path}: ${why}`);
