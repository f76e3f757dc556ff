/** Which code runs a state machine, and which orders in the log to replace it are obeyed. Every worker decides alike. */

import { ScriptoriumError } from '../../base/errors.ts';
import { ANY_HASH, isNamingCommand, type MachineCode, type Swap } from '../../core/types.ts';
import { describeCode, isSameCode } from './code.ts';

export class RunningCode {
  /** The code that the worker was started with. */
  readonly #own: MachineCode;
  #now: MachineCode;
  #isLogged = false;
  #isNamed = false;

  constructor(own: MachineCode) {
    this.#own = own;
    this.#now = own;
  }

  /** Whether the log says which state machine it is for. */
  get isNamed(): boolean {
    return this.#isNamed || this.#isLogged;
  }

  get now(): MachineCode {
    return this.#now;
  }

  /** The code that runs now if the log names it, otherwise null. */
  get logged(): MachineCode | null {
    return this.#isLogged ? this.#now : null;
  }

  /**
   * Returns false for an order in the entry `index` that changes no code, as when another order came first. Throws
   * CODE_MISSING if the log is for another state machine than this worker has.
   */
  obeys(swap: Swap, index: number): boolean {
    const { from, to } = swap;
    if (isNamingCommand(swap)) {
      // A second leader may have written a name before it knew of the first one. It says nothing.
      if (this.isNamed) return false;
      this.#checkName(to);
      this.#isNamed = to.hash === ANY_HASH;
      return !this.#isNamed;
    }
    if (isSameCode(this.#now, from)) return true;
    if (this.#isLogged) return false;
    const written = `up to entry ${index}, the log was written for ${describeCode(from)}`;
    throw new ScriptoriumError('CODE_MISSING', `${written}; start this worker with that module`);
  }

  /** The order was obeyed: this code runs now. */
  replaced(by: MachineCode): void {
    this.#now = by;
    this.#isLogged = true;
  }

  #checkName(logged: MachineCode): void {
    const { file } = this.#own;
    if ([logged, ...(logged.overrides ?? [])].some((code) => code.file === file)) return;
    const message = `the log is for the state machine "${logged.file}", and this worker runs "${file}"`;
    throw new ScriptoriumError(
      'CODE_MISSING',
      `${message}; give it the --machine or --engine with which the cluster began, or that name as \`machine.name\``,
    );
  }
}
