/**
 * Loads a state machine for `checkMachine`, runs steps on one instance of it, and reports what each step did. A step is
 * one action of a test, such as a command, a query or an advance of the clock (steps.ts).
 */

import { compileFunction } from 'node:vm';
import { factoryArgumentOf } from '../../../base/machine-settings.ts';
import { HOST_REQUIRE } from '../../../node/machine/code.ts';
import type { StateMachine } from '../../../node/machine/contract.ts';
import { Entry } from '../../../node/machine/entry.ts';
import { exportedMachine, NO_MACHINE_EXPORTED } from '../../../node/machine/programs/exported-machine.ts';
import { loadProgram } from '../../../node/machine/programs/load.ts';
import { textOf } from '../../../node/machine/result-writer.ts';
import { MACHINE_RUNTIME } from '../../typed/runtime/bundle.ts';
import { refusalCount } from '../../typed/runtime/determinism.ts';
import { FIRE_TIMERS } from '../../typed/timers/format.ts';
import type { TimerTable } from '../../typed/timers/table.ts';
import { UnstorableValue } from '../../typed/values/index.ts';
import { START_MILLIS } from './host.ts';
import { observe } from './observe.ts';
import type { CheckFailure, Outcome, Setup, Step } from './steps.ts';

/** What can be seen of a state machine after one step. */
export interface Observation {
  /** How the call ended, or null if the step is neither a command nor a query. */
  readonly outcome: Outcome | null;
  /** The complete answer, for comparing. The text in `outcome` is for people, and may be shortened. */
  readonly answer: string;
  readonly digest: string | undefined;
}

/** A fault that one instance reveals without being compared with another, such as reading the host's clock. */
export class Misuse extends Error {
  readonly kind: CheckFailure;

  constructor(kind: CheckFailure, message: string) {
    super(message);
    this.kind = kind;
  }
}

/**
 * The errors that a typed machine's state throws when the user's code misuses it. They are matched by their messages,
 * because an outcome has only the message of an error.
 */
const REFUSED_CHANGES: readonly (readonly [RegExp, CheckFailure])[] = [
  [/cannot be changed here, where the state is only read/, 'query-changes-state'],
  [/was kept from a command or query that has ended/, 'module-state'],
];

export class Instance {
  #machine: StateMachine;
  #nowMillis = START_MILLIS;

  constructor(module: Module) {
    this.#machine = module();
  }

  get digest(): string | undefined {
    return this.#machine.digest?.();
  }

  get #isTyped(): boolean {
    return this.#machine.requiredServices?.includes('timers') === true;
  }

  /** The statistics of the state machine's timers. Undefined until a typed machine has set a timer. */
  get #timers(): TimerTable['stats'] | undefined {
    return this.#isTyped ? (this.#machine.report?.().timers as TimerTable['stats'] | undefined) : undefined;
  }

  /** Runs one step. Throws a `Misuse` if the state machine breaks a rule of determinism, or if a timer fails. */
  run(step: Step): Omit<Observation, 'digest'> {
    // Read counters before and after the step. They reveal a misuse even if the machine's code caught the error.
    // `refusalCount` counts calls that are forbidden as nondeterministic, such as reading the host's clock.
    const refusals = refusalCount();
    const unstorable = UnstorableValue.count;
    const failedTimers = this.#timers?.failed ?? 0;
    const seen = this.#run(step);
    const timers = this.#timers;
    const ofTimer = (timers?.failed ?? 0) === failedTimers ? '' : `the timer ${timers?.lastFailure}`;
    const errors = [ofTimer, seen.outcome?.ending === 'failed' ? seen.outcome.text : ''].filter(Boolean).join('; ');
    if (refusalCount() > refusals)
      throw new Misuse(
        'nondeterministic',
        errors || "the state machine uses its host's clock or randomness, and catches the resulting error",
      );
    if (UnstorableValue.count > unstorable && errors !== '') throw new Misuse('snapshot', errors);
    for (const [pattern, kind] of REFUSED_CHANGES) if (pattern.test(errors)) throw new Misuse(kind, errors);
    if (ofTimer !== '') throw new Misuse('failed-timer', ofTimer);
    return seen;
  }

  /**
   * Takes a snapshot, and restores it into a new state machine that the factory `module` creates. Later steps run on
   * the new machine. Throws `Misuse` on failure.
   */
  moveTo(module: Module): void {
    if (this.#machine.snapshot === undefined) return;
    try {
      // Copy each piece of the snapshot, because a machine may reuse its memory for the next piece.
      const pieces = Array.from(this.#machine.snapshot(), (piece) => new Uint8Array(piece));
      this.#machine = module();
      if (this.#machine.restore === undefined) throw new Error('it has `snapshot`, but no `restore`');
      this.#machine.restore(pieces.values());
    } catch (error) {
      throw new Misuse('snapshot', `taking or restoring the snapshot throws ${textOf(error)}`);
    }
  }

  #run(step: Step): Omit<Observation, 'digest'> {
    const machine = this.#machine;
    const entryAt = (index: number): Entry => new Entry(index, 1, this.#nowMillis);
    if (step.kind === 'command') return this.#call(step.bytes, (bytes) => machine.apply(bytes, entryAt(step.index)));
    if (step.kind === 'query') return this.#call(step.bytes, (bytes) => machine.read(bytes));
    if (step.kind === 'advance') {
      this.#nowMillis += step.millis;
      if (this.#isTyped) machine.apply(Uint8Array.of(FIRE_TIMERS), entryAt(step.index));
    }
    return { outcome: null, answer: '' };
  }

  #call(bytes: Uint8Array, call: (bytes: Uint8Array) => Uint8Array | undefined): Omit<Observation, 'digest'> {
    return observe(this.#isTyped, () => call(new Uint8Array(bytes)));
  }
}

/** A loaded module, as a factory. All state machines from one factory share the module's top-level variables. */
type Module = () => StateMachine;
export type Loader = () => Promise<Module>;

/** Returns a loader that loads the module as a worker does. Each load has its own top-level variables. */
export const exactLoader =
  ({ bundle, home }: Setup): Loader =>
  async () =>
    moduleOf(await loadProgram(bundle, home), bundle.settings);

/**
 * Returns a loader that compiles the module only once, as a function, and calls that function for each load. By
 * contrast, `exactLoader` compiles an ECMAScript module for each load. That is slower, and Node.js never frees modules.
 *
 * Before using this loader, load the module once with `exactLoader`, which sets up globals that the module needs.
 */
export function quickLoader(setup: Setup): Loader {
  if (setup.commonJs === null) return exactLoader(setup);
  const run = compileFunction(`'use strict'; { ${setup.commonJs} }`, ['module', 'require']);
  const { text } = setup.bundle;
  const isTyped = text.endsWith(MACHINE_RUNTIME.seal(''));
  return async () => {
    const module = { exports: {} };
    const evaluate = async () => run(module, Reflect.get(globalThis, HOST_REQUIRE));
    await (isTyped ? MACHINE_RUNTIME.load(text, evaluate) : evaluate());
    return moduleOf(exportedMachine(module.exports), setup.bundle.settings);
  };
}

function moduleOf(factory: unknown, settings: string | undefined): Module {
  if (typeof factory !== 'function') throw new TypeError(`its module cannot be loaded: ${NO_MACHINE_EXPORTED}`);
  return Object.assign(() => factory(factoryArgumentOf(settings)), factory);
}
