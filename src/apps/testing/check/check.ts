/**
 * `checkMachine`: property-based testing of a state machine's determinism. This is the main file of the folder.
 *
 * The check looks for a sequence of steps, such as commands and restarts, after which two workers would differ.
 * sequence.ts draws random steps, with inputs from the user or from the machine's schemas (from-schema.ts). A separate
 * thread (checker-thread.ts, thread.ts) runs each sequence on several instances of the machine (instance.ts), and
 * compares the instances (compare.ts). A failing sequence is shortened as far as possible before it is reported.
 *
 * The check also fails if a command or query has never returned a result, because its code was then not tested
 * (coverage.ts).
 */

import { ANYTHING, integer, optionsCheck, rule } from '../../../base/options.ts';
import { asCommonJs } from '../../../node/machine/bundle.ts';
import type { InputOf, Machine, SettingsOf } from '../../typed/format/definition.ts';
import { releaseOf } from '../../typed/release/release.ts';
import { CheckerThread, loadSequences } from './checker-thread.ts';
import { Coverage } from './coverage.ts';
import type { Sequence } from './sequence.ts';
import type { CheckFailure, Counterexample, Step } from './steps.ts';

/** A list of example inputs, or a fast-check generator (arbitrary). An empty list skips the command or query. */
export type Inputs<Input> = readonly Input[] | Record<'generate', (...unused: never[]) => Record<'value', Input>>;

/** Inputs by the name of their command or query. For a byte-level state machine, inputs are bytes or UTF-8 strings. */
export type InputsOf<Of extends Machine, Section extends 'commands' | 'queries'> =
  | { readonly [Name in keyof Of['definition'][Section]]?: Inputs<InputOf<Of['definition'][Section][Name]>> }
  | (Machine extends Of ? Inputs<Uint8Array | string> : never);

/** Options of `checkMachine`. */
export interface CheckOptions<Of extends Machine = Machine> {
  /**
   * Inputs of commands. Use only a few distinct values, so that commands often touch the same keys.
   * @defaultValue drawn from each schema, if its library offers Standard JSON Schema
   */
  readonly commands?: InputsOf<Of, 'commands'>;
  /**
   * Inputs of queries.
   * @defaultValue drawn from each schema, if its library offers Standard JSON Schema
   */
  readonly queries?: InputsOf<Of, 'queries'>;
  /**
   * The commands and queries that may end without a result in every call, such as `['commands.confirm']`. Any other
   * command or query that is always refused, invalid or failing makes the check fail, because its code was not tested.
   * List a name only if no input can get through, as when it needs a random id that another command has returned.
   * @defaultValue none
   */
  readonly allowUntested?: readonly (
    | `commands.${keyof Of['definition']['commands'] & string}`
    | `queries.${keyof Of['definition']['queries'] & string}`
    | (Machine extends Of ? 'queries' : never)
  )[];
  /**
   * The same seed gives the same steps.
   * @defaultValue 1
   */
  readonly seed?: number;
  /**
   * Number of sequences. Each starts from the initial state.
   * @defaultValue 10
   */
  readonly runs?: number;
  /**
   * Length of a sequence.
   * @defaultValue 100
   */
  readonly steps?: number;
  /**
   * The settings of the state machine, as for `startNode`.
   * @defaultValue `{}`
   */
  readonly settings?: SettingsOf<Of>;
}

/** How the calls of one command or query have ended. */
export interface CallCounts {
  /** The number of calls that returned a result. */
  readonly returned: number;
  /** The number of calls that threw a `Refusal`. */
  readonly refused: number;
  /** The number of calls whose input did not match the schema. */
  readonly invalid: number;
  /** The number of calls that threw any other error. */
  readonly failed: number;
}

/** The result of a successful check: what the check has covered. */
export interface CheckReport {
  /** Counts by `commands.NAME` and `queries.NAME`; for a byte-level state machine, by `commands` and `queries`. */
  readonly calls: Readonly<Record<string, CallCounts>>;
  /** The names in `allowUntested` that have indeed returned no result in any call. */
  readonly untested: readonly string[];
  /** Whether snapshots were tested. False for a byte-level state machine without `snapshot`. */
  readonly snapshots: boolean;
}

const HEADLINES: Readonly<Record<CheckFailure, string>> = {
  nondeterministic: 'the state machine is not deterministic',
  'module-state':
    'the state machine is not deterministic: it keeps data outside its state, such as in a variable of its module',
  'query-changes-state': 'the state machine is not deterministic: a query changes the state',
  snapshot: 'the state machine is not restored correctly from its snapshot',
  'failed-timer': 'a timer of the state machine throws',
  untested: 'the state machine was not fully tested',
};

/** The error with which `checkMachine` rejects when it finds a fault. Its message includes the steps and the seed. */
export class MachineCheckError extends Error {
  /** Always `MachineCheckError`. */
  override readonly name = 'MachineCheckError';
  /** Which check has failed. */
  readonly kind: CheckFailure;
  /** The shortest sequence of steps that was found to show the fault, starting from the initial state. */
  readonly steps: readonly string[];
  /** Pass it as the option `seed` to repeat the run. */
  readonly seed: number;

  /** @internal */
  constructor(kind: CheckFailure, detail: string, steps: readonly string[], seed: number) {
    const lines = steps.map((step, position) => `  ${position + 1}. ${step}`);
    super([`${HEADLINES[kind]} (seed ${seed})`, ...lines, detail].join('\n'));
    this.kind = kind;
    this.steps = steps;
    this.seed = seed;
  }
}

const checkOptions = optionsCheck<CheckOptions>({
  commands: ANYTHING,
  queries: ANYTHING,
  allowUntested: rule(
    "a list of names, such as ['commands.confirm']",
    (names) => Array.isArray(names) && names.every((name) => typeof name === 'string'),
  ),
  seed: integer(0),
  runs: integer(1),
  steps: integer(1, 100_000),
  settings: ANYTHING,
});

/**
 * Runs random commands, queries and timers on independent instances of a state machine, without a cluster. The
 * instances differ as workers do: in clock and randomness, in the queries that they get, and in their snapshots and
 * restarts. The package fast-check must be installed: it generates the steps, and shortens a failing sequence.
 * @param machine - The result of `defineMachine`, or the URL of any state machine's module.
 * @example
 *   const claims = [{ seat: 'A1', user: 'ann' }];
 *   await checkMachine(seats, { commands: { hold: claims, buy: claims } });
 * @throws A `MachineCheckError` if the instances diverge, or if a command or query has never returned a result.
 * BAD_OPTION for a wrong option, or if fast-check is missing. STATE_MACHINE_FAILED if the module cannot be loaded, or a
 * sequence takes more than a minute.
 */
export async function checkMachine<Of extends Machine = Machine>(
  machine: Of | URL,
  options: CheckOptions<NoInfer<Of>> = {},
): Promise<CheckReport> {
  checkOptions(options);
  const { seed = 1, runs = 10, steps: length = 100, settings } = options;
  const { sourcesOf, drawSequences, stepsOf } = await loadSequences();
  const { module, bundle } = await releaseOf(machine, settings);
  const checker = new CheckerThread({ bundle, commonJs: await asCommonJs(bundle), home: module.href });
  try {
    const sources = sourcesOf(await checker.description, options);
    const coverage = new Coverage(sources, options.allowUntested ?? []);
    for (const sequence of drawSequences(sources, length, runs, seed)) {
      const steps = stepsOf(sequence);
      const { counterexample, outcomes } = await checker.run({ steps, isExact: false });
      if (counterexample !== null) throw await shortest(checker, sequence, counterexample, seed);
      for (const [position, step] of steps.entries()) {
        const outcome = outcomes[position];
        if ('name' in step && outcome) coverage.add(step.name, step.text, outcome);
      }
    }
    const gap = coverage.gap();
    if (gap !== null) throw new MachineCheckError('untested', gap, [], seed);
    return { calls: coverage.calls, untested: coverage.untested, snapshots: sources.canSnapshot };
  } finally {
    await checker.close();
  }
}

/** Shrinks a failing sequence, and returns the error that reports the shortest version with the same kind of fault. */
async function shortest(
  checker: CheckerThread,
  all: Sequence,
  first: Counterexample,
  seed: number,
): Promise<MachineCheckError> {
  const { shrink } = await loadSequences();
  let last = first;
  const fails = async (steps: readonly Step[], isExact = false): Promise<boolean> => {
    const { counterexample } = await checker.run({ steps, isExact, only: first.kind });
    if (counterexample?.kind === first.kind) last = counterexample;
    return counterexample === last;
  };
  const steps = await shrink(all.slice(0, first.position + 1), fails);
  // For speed, the runs so far have loaded the machine's module with a shortcut (`quickLoader` in instance.ts). Run the
  // shortest sequence once more, and load the module as a worker does, so that errors point to the user's code.
  await fails(steps, true);
  const texts = steps.slice(0, last.position + 1).map(({ text }) => text);
  return new MachineCheckError(last.kind, last.detail, texts, seed);
}
