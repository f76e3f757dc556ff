/** Which module runs a state machine, and which orders in the log to replace it are obeyed. Every worker decides alike. */
import { isNamingCommand, type MachineCode, type Swap } from '../core/types.ts';
import { ScriptoriumError } from '../errors.ts';
import { isSameCode, namingCommand } from './code.ts';

export class RunningCode {
  /** The module that the worker was started with. */
  readonly first: MachineCode;
  #now: MachineCode;
  #isLogged = false;
  #isNamed = false;
  /** Name of the state machine, for people. */
  readonly name: string;

  constructor(first: MachineCode, name = first.file) {
    this.first = first;
    this.#now = first;
    this.name = name;
  }

  /** Whether the log says which state machine it is for. */
  get isNamed(): boolean {
    return this.#isNamed || this.#isLogged;
  }

  get now(): MachineCode {
    return this.#now;
  }

  /** The module that runs now if the log names it, otherwise null. */
  get logged(): MachineCode | null {
    return this.#isLogged ? this.#now : null;
  }

  /**
   * Returns false for an order in the entry `index` that all workers ignore, because another order came first. Throws
   * CODE_MISSING if the log before was written for another module than this worker has.
   */
  obeys(command: Swap, index: number): boolean {
    const { from } = command;
    if (isNamingCommand(command)) {
      // A second leader may have written a name before it knew of the first one. It says nothing.
      const wasNamed = this.isNamed;
      this.#isNamed = true;
      if (wasNamed || from.file === namingCommand(this.name).from.file) return false;
      const message = `the log is for the state machine "${from.file}", and this worker runs "${this.name}"`;
      throw new ScriptoriumError(
        'CODE_MISSING',
        `${message}; start it with the right option machine (--machine or --engine)`,
      );
    }
    if (isSameCode(this.#now, from)) return true;
    if (this.#isLogged) return false;
    const written = `up to entry ${index}, the log was written for ${from.file} with the SHA-256 ${from.hash}…`;
    throw new ScriptoriumError('CODE_MISSING', `${written}; start this worker with that module`);
  }

  /** The order was obeyed: this module runs now. */
  replaced(by: MachineCode): void {
    this.#now = by;
    this.#isLogged = true;
  }
}
